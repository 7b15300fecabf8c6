"""The name of this process's user, also where it has none: CI jobs run their containers with arbitrary user ids."""

import getpass
import os


def user_name() -> str:
    try:
        return getpass.getuser()
    except OSError:
        return str(os.getuid())
