"""Creates and breaks test disks in a helper container. It is passed to `python3 -c`, so it uses only the standard library.

hold COUNT MEGABYTES   create so many disks, print their loop devices as JSON, and keep them until the container ends
cut                    cut the power of the disk at /data; print the size of every file before that
sizes                  print the size of every file
fill                   take every free block; print how many bytes were taken
free                   give the blocks back
"""

import fcntl
import json
import os
import signal
import struct
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

DATA = Path("/data")
IMAGES = Path("/disks")
FILLER = DATA / ".drill-filler"
LOOP_CONTROL = Path("/dev/loop-control")

LOOP_SET_FD, LOOP_SET_STATUS64, LOOP_CTL_GET_FREE = 0x4C00, 0x4C04, 0x4C82
LOOP_INFO = struct.Struct("=5Q4I64s64s32s2Q")
DETACH_WHEN_UNUSED = 4
"""LO_FLAGS_AUTOCLEAR. This process keeps the device in use, also while no node has it mounted."""
SHUTDOWN = (2 << 30) | (4 << 16) | (ord("X") << 8) | 125
"""EXT4_IOC_SHUTDOWN: _IOR('X', 125, __u32)."""
WITHOUT_JOURNAL = 2
"""EXT4_GOING_FLAGS_NOLOGFLUSH: not even the journal that is in memory reaches the disk, as in a power cut."""


def hold(count: str, megabytes: str) -> None:
    """Create loop disks and keep them open. The kernel removes them once this process has exited and they are unmounted."""
    os.mknod(LOOP_CONTROL, 0o20600, os.makedev(10, 237))
    control = os.open(LOOP_CONTROL, os.O_RDWR)
    devices = []
    for number in range(int(count)):
        image = IMAGES / f"{number}.img"
        with image.open("wb") as file:
            file.truncate(int(megabytes) << 20)
        options = ["-q", "-F", "-b", "4096", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard"]
        subprocess.run(["mkfs.ext4", *options, image], check=True)
        devices.append(_attach(image, control))
    print(json.dumps(devices), flush=True)
    signal.pause()


def _attach(image: Path, control: int) -> str:
    for _ in range(20):
        number = fcntl.ioctl(control, LOOP_CTL_GET_FREE)
        device = f"/dev/loop{number}"
        if not Path(device).exists():
            os.mknod(device, 0o60600, os.makedev(7, number))
        loop = os.open(device, os.O_RDWR)  # stays open
        try:
            fcntl.ioctl(loop, LOOP_SET_FD, os.open(image, os.O_RDWR))
        except OSError:
            os.close(loop)  # another process took this device
            continue
        fcntl.ioctl(loop, LOOP_SET_STATUS64, LOOP_INFO.pack(*[0] * 8, DETACH_WHEN_UNUSED, str(image).encode(), b"", b"", 0, 0))
        return device
    sys.exit("no loop device is free")


def sizes() -> None:
    files = {str(file.relative_to(DATA)): file for file in sorted(DATA.rglob("*"))}
    # `pinned` has hard links to the other files.
    found = {name: file.stat().st_size for name, file in files.items() if not name.startswith("pinned") and file.is_file()}
    print(json.dumps(found), flush=True)


def cut() -> None:
    """Simulate a power cut: unsynced data is lost, and every access fails until the disk is mounted again."""
    sizes()
    fcntl.ioctl(os.open(DATA, os.O_RDONLY), SHUTDOWN, struct.pack("I", WITHOUT_JOURNAL))


def fill() -> None:
    with FILLER.open("wb") as file:
        space = os.fstatvfs(file.fileno())
        chunk, taken = space.f_bsize * max(space.f_bavail, 1), 0
        while chunk >= space.f_bsize:
            try:
                os.posix_fallocate(file.fileno(), taken, chunk)
                taken += chunk
            except OSError:
                chunk = chunk // 2 // space.f_bsize * space.f_bsize
    print(json.dumps(taken))


def free() -> None:
    FILLER.unlink(missing_ok=True)


COMMANDS: dict[str, Callable[..., None]] = {"hold": hold, "cut": cut, "sizes": sizes, "fill": fill, "free": free}

if __name__ == "__main__":
    COMMANDS[sys.argv[1]](*sys.argv[2:])
