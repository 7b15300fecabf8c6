"""Gives the files of a local repository to the owner of its folder, who can then read and copy them.

restic runs as root, because nobody else may read the repository's password, and it creates files that only it can read.
"""

import os
from contextlib import suppress
from pathlib import Path

from topologies.spec.fields.backup import ARCHIVE_FOLDER

LAYOUT = frozenset({"config", "data", "index", "keys", "locks", "snapshots", ARCHIVE_FOLDER})
"""What belongs to the repository. Anything else in the folder is left alone."""


def give_to_owner(folder: Path) -> None:
    """Hand over everything that this user has written, including the files of killed jobs. Raises OSError."""
    owner, writer = folder.stat(), os.geteuid()
    if owner.st_uid == writer:
        return
    # By descriptor, and never through a link: the owner can change the folder meanwhile.
    for parent, folders, files, descriptor in os.fwalk(folder):
        if Path(parent) == folder:
            folders[:], files[:] = LAYOUT.intersection(folders), LAYOUT.intersection(files)
        for name in (*folders, *files):
            with suppress(FileNotFoundError):  # a lock or temporary file of another restic
                if os.stat(name, dir_fd=descriptor, follow_symlinks=False).st_uid == writer:
                    os.chown(name, owner.st_uid, owner.st_gid, dir_fd=descriptor, follow_symlinks=False)
