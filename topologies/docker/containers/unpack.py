"""Unpacks a tar archive from a container into a folder of this machine.

Unlike the extraction filters of the standard library, it creates no links.
"""

import os
import shutil
import tarfile
from pathlib import Path, PurePosixPath


def unpack_files(archive: tarfile.TarFile, folder: Path) -> None:
    """Write the archive's folders and regular files, with the files' times. Raises TarError for any other entry or place."""
    for entry in archive:
        name = PurePosixPath(entry.name)
        if name.is_absolute() or ".." in name.parts:
            raise tarfile.ExtractError(f"{entry.name} is outside the folder")
        target = folder / name
        if entry.isdir():
            target.mkdir(parents=True, exist_ok=True)
        elif (entry.isreg() or entry.islnk()) and (content := archive.extractfile(entry)):
            target.parent.mkdir(parents=True, exist_ok=True)
            with target.open("wb") as file:
                shutil.copyfileobj(content, file)
            os.utime(target, (entry.mtime, entry.mtime))
        else:
            raise tarfile.ExtractError(f"{entry.name} is not a regular file")
