"""Gives the files of a local repository to the owner of its folder, who can then read and copy them.

restic runs as root, the only user who may read the repository password, and creates files that only root can read.
"""

import os
from contextlib import suppress
from pathlib import Path

from topologies.spec.fields.backup import ARCHIVE_FOLDER

LAYOUT = frozenset({"config", "data", "index", "keys", "locks", "snapshots", ARCHIVE_FOLDER})
"""The repository's top-level entries. Anything else in the folder is left alone."""


def give_to_owner(folder: Path) -> None:
    """Chown the current user's repository files, including those of killed jobs, to the folder's owner. Raises OSError."""
    owner, writer = folder.stat(), os.geteuid()
    if owner.st_uid == writer:
        return
    # Use descriptors and never follow symlinks: the owner can change the folder concurrently.
    for parent, folders, files, descriptor in os.fwalk(folder):
        if Path(parent) == folder:
            folders[:], files[:] = LAYOUT.intersection(folders), LAYOUT.intersection(files)
        for name in (*folders, *files):
            with suppress(FileNotFoundError):  # a lock or temporary file of another restic
                if os.stat(name, dir_fd=descriptor, follow_symlinks=False).st_uid == writer:
                    os.chown(name, owner.st_uid, owner.st_gid, dir_fd=descriptor, follow_symlinks=False)
