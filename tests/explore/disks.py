"""The files of data volumes, read and damaged in the Docker engine's own folder. That needs root, and takes milliseconds.

A helper container would take a second, in which a failover is over before a wiped node is back.
"""

import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

from tests.explore.history import Keys
from tests.live.harness import engine, process_mark

KEY = re.compile(rb"<\d+:\d+>")
SMALL_DISK = "redis-topologies-explore:"
"""The start of the name of a small disk or its image; the mark of its process follows."""
ROOM = "512m"


@cache
def _volumes() -> Path:
    return Path(engine().info()["DockerRootDir"]) / "volumes"


def folder_of(volume: str) -> Path:
    return _volumes() / volume / "_data"


def keys_in(folder: Path, *patterns: str) -> Keys:
    """The keys of the ledger that occur in these files, also those that a later command in them deletes."""
    found: set[bytes] = set()
    for file in (file for pattern in patterns for file in folder.glob(pattern)):
        try:
            found.update(KEY.findall(file.read_bytes()))
        except FileNotFoundError, IsADirectoryError:  # a running node replaces its files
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


def make_freezable(volumes: Iterable[str]) -> None:
    """Put ext4 on a loop device where Docker will create each of these volumes. The device ends with its mount."""
    for volume in volumes:
        folder_of(volume).mkdir(parents=True)
        with tempfile.NamedTemporaryFile(prefix=f"{SMALL_DISK}{process_mark(os.getpid())}@") as image:
            image.truncate(2**30)
            subprocess.run(["mkfs.ext4", "-q", "-O", "^has_journal", image.name], check=True)
            subprocess.run(["mount", "-o", "loop", image.name, folder_of(volume)], check=True)
        (folder_of(volume) / "lost+found").rmdir()


@contextlib.contextmanager
def frozen(volume: str) -> Iterator[None]:
    """Every write to a disk of `make_freezable` waits until the block ends."""
    if not (folder := folder_of(volume)).is_mount():  # a node that was added or recreated has an ordinary volume
        yield
        return
    subprocess.run(["fsfreeze", "--freeze", folder], check=True)
    try:
        yield
    finally:
        _thaw(folder)


def _thaw(folder: Path) -> None:
    subprocess.run(["fsfreeze", "--unfreeze", folder], check=False, capture_output=True)  # it fails for a disk that is not frozen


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
    if f" {(folder := folder_of(volume))} tmpfs " in Path("/proc/mounts").read_text():
        _resize(folder, ROOM)
        (folder / ".filler").unlink(missing_ok=True)


def release(prefix: str = "") -> None:
    """Unmount the small disks of the volumes with this prefix, or without one those whose process has ended."""
    for mark, folder in _small_disks():
        if folder.parent.name.startswith(prefix) if prefix else process_mark(int(mark.partition(":")[0])) != mark:
            _thaw(folder)
            subprocess.run(["umount", folder], check=True)
            if not engine().api.volumes(filters={"name": folder.parent.name})["Volumes"]:
                shutil.rmtree(folder.parent)


def _small_disks() -> Iterator[tuple[str, Path]]:
    for name, folder, *_ in map(str.split, Path("/proc/mounts").read_text().splitlines()):
        image = Path("/sys/block", Path(name).name, "loop/backing_file")
        source = Path(image.read_text()).name if name.startswith("/dev/loop") and image.exists() else name
        if source.startswith(SMALL_DISK):
            yield source.removeprefix(SMALL_DISK).partition("@")[0], Path(folder)


def _resize(folder: Path, size: str) -> None:
    subprocess.run(["mount", "-o", f"remount,size={size}", folder], check=True)
