"""Lets a command clean up after its terminal was closed."""

import os
import stat
from contextlib import suppress
from pathlib import Path

STANDARD_STREAMS = (0, 1, 2)


def leave_terminal() -> None:
    """Point the standard streams that are a terminal at /dev/null. Files and pipes stay as they are.

    Every write to a closed terminal fails, so the first progress line of a cleanup would end that cleanup.
    """
    with Path(os.devnull).open("r+b", 0) as nowhere:
        for stream in STANDARD_STREAMS:
            with suppress(OSError):  # the stream is closed
                if stat.S_ISCHR(os.fstat(stream).st_mode):  # `isatty` is false once the terminal has hung up
                    os.dup2(nowhere.fileno(), stream)
