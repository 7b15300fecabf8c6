"""The files of data volumes, read and damaged in the Docker engine's own folder. That needs root, and takes milliseconds.

A helper container would take a second, in which a failover is over before a wiped node is back.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

from tests.explore.history import Keys
from tests.live.harness import engine, process_mark

KEY = re.compile(rb"<\d+:\d+>")
SMALL_DISK = "redis-topologies-explore:"
"""The start of a small disk's name in the mount table; the mark of its process follows."""
ROOM = "512m"


@cache
def _volumes() -> Path:
    return Path(engine().info()["DockerRootDir"]) / "volumes"


def folder_of(volume: str) -> Path:
    return _volumes() / volume / "_data"


def keys_in(volume: str, *patterns: str) -> Keys:
    """The keys of the ledger that occur in these files, also those that a later command in them deletes."""
    found: set[bytes] = set()
    for file in (file for pattern in patterns for file in folder_of(volume).glob(pattern)):
        try:
            found.update(KEY.findall(file.read_bytes()))
        except (FileNotFoundError, IsADirectoryError):  # a running node replaces its files
            continue
    return frozenset(key.decode() for key in found)


def empty(volume: str) -> None:
    for entry in folder_of(volume).glob("*"):
        shutil.rmtree(entry) if entry.is_dir() and not entry.is_symlink() else entry.unlink()


def copy(source: Path, target: Path) -> None:
    """Copy with owners, times and hard links. A running node may remove a temporary file meanwhile, so there is a second try."""
    command = ["cp", "-a", "-T", source, target]
    if subprocess.run(command, check=False, capture_output=True).returncode:
        subprocess.run(command, check=True)


def make_small(volumes: Iterable[str]) -> None:
    """Put a file system whose size can be changed where Docker will create each of these volumes."""
    for volume in volumes:
        folder_of(volume).mkdir(parents=True)
        name = f"{SMALL_DISK}{process_mark(os.getpid())}"
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={ROOM},mode=755", name, folder_of(volume)], check=True)


def fill(volume: str) -> None:
    """Take all room of a small disk. Its size shrinks first, so that the filler stays small."""
    folder = folder_of(volume)
    if not folder.is_mount():  # a node that was added or recreated has an ordinary volume
        return
    _resize(folder, str(shutil.disk_usage(folder).used + 2**20))
    with (folder / ".filler").open("ab", buffering=0) as filler:
        while shutil.disk_usage(folder).free:
            filler.write(bytes(4096))


def free(volume: str) -> None:
    if (folder := folder_of(volume)).is_mount():
        _resize(folder, ROOM)
        (folder / ".filler").unlink(missing_ok=True)


def release(prefix: str = "") -> None:
    """Unmount the small disks of the volumes with this prefix, or without one those whose process has ended."""
    for mark, folder in _small_disks():
        if folder.parent.name.startswith(prefix) if prefix else process_mark(int(mark.partition(":")[0])) != mark:
            subprocess.run(["umount", folder], check=True)
            if not engine().api.volumes(filters={"name": folder.parent.name})["Volumes"]:
                shutil.rmtree(folder.parent)


def _small_disks() -> Iterator[tuple[str, Path]]:
    for name, folder, *_ in map(str.split, Path("/proc/mounts").read_text().splitlines()):
        if name.startswith(SMALL_DISK):
            yield name.removeprefix(SMALL_DISK), Path(folder)


def _resize(folder: Path, size: str) -> None:
    subprocess.run(["mount", "-o", f"remount,size={size}", folder], check=True)
