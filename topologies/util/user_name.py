"""The name of this process's user, also where it has none: CI jobs run their containers with arbitrary user ids."""

import getpass
import os


def user_name() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # KeyError before Python 3.13
        return str(os.getuid())
