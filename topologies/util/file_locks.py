"""Takes a lock on a file without waiting. The lock ends when the file is closed."""

import fcntl
from typing import IO


def try_lock(file: IO[str] | int, *, shared: bool = False) -> bool:
    """Returns False if somebody else holds the lock."""
    try:
        fcntl.flock(file, (fcntl.LOCK_SH if shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
    except (BlockingIOError, PermissionError):  # some network file systems answer EACCES
        return False
    return True
