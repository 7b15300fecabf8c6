"""A minimal Debian root file system, made without root and without a registry: the first stage of debootstrap.

It holds the essential packages and apt, unpacked. `image_build.sh` lets dpkg install them properly, in a container.
"""

import hashlib
import io
import lzma
import os
import re
import tarfile
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import IO

from topologies.docker.images.debian_archive import DOWNLOADS_AT_ONCE, download, find_archive
from topologies.errors import Unreachable

PACKAGES_FOLDER = "bootstrap"
WANTED = ("apt", "mawk")
"""Installed in addition to the essential packages, which need an awk but do not name one."""
MERGED_FOLDERS = ("bin", "sbin", "lib", "lib64")

Package = Mapping[str, str]


def write_root(file: IO[bytes], suite: str, architecture: str) -> None:
    """Write the file system as a tar archive. Raises Unreachable."""
    # No keyring is at hand to check the index, so it comes over TLS unless the user has chosen a mirror.
    mirror = re.sub(r"^http(://deb\.debian\.org/)", r"https\1", find_archive().mirror).rstrip("/")
    index = lzma.decompress(download(f"{mirror}/dists/{suite}/main/binary-{architecture}/Packages.xz")).decode()
    packages = base_packages(index)
    written = {".", *MERGED_FOLDERS, *(f"usr/{folder}" for folder in MERGED_FOLDERS)}
    with ThreadPoolExecutor(DOWNLOADS_AT_ONCE) as pool, tarfile.open(fileobj=file, mode="w") as root:
        for folder in MERGED_FOLDERS:
            root.addfile(_entry(f"usr/{folder}", tarfile.DIRTYPE))
            root.addfile(_entry(folder, tarfile.SYMTYPE, target=f"usr/{folder}"))
        for package, content in zip(packages, pool.map(lambda found: _download_package(mirror, found), packages), strict=True):
            _unpack(content, root, written)
            root.addfile(_entry(f"{PACKAGES_FOLDER}/{package['Package']}.deb", size=len(content)), io.BytesIO(content))


def base_packages(index: str) -> list[Package]:
    """The essential packages of a `Packages` index, WANTED, and all that they depend on. Pure."""
    fields = re.compile(r"^(Package|Essential|Depends|Pre-Depends|Provides|Filename|SHA256): (.*)", re.MULTILINE)
    known = {found["Package"]: found for paragraph in index.split("\n\n") if (found := dict(fields.findall(paragraph)))}
    chosen: dict[str, Package] = {}
    provided: set[str] = set()
    needs = [[name] for name in (*WANTED, *(name for name, found in known.items() if found.get("Essential") == "yes"))]
    for alternatives in needs:  # grows while it is read
        if provided.isdisjoint(alternatives) and (name := next((name for name in alternatives if name in known), None)):
            chosen[name] = package = known[name]
            provided |= {name, *(names[0] for names in _relations(package, ["Provides"]))}
            needs += _relations(package, ["Pre-Depends", "Depends"])
    return list(chosen.values())


def _relations(package: Package, fields: Iterable[str]) -> Iterator[list[str]]:
    """Parse dependency fields: `a (>= 1)

    b:any, c` yields [a, b] and [c].
    """
    for relation in filter(None, ",".join(package.get(field, "") for field in fields).split(",")):
        yield [re.split(r"[ :(]", alternative.strip())[0] for alternative in relation.split("|")]


def _download_package(mirror: str, package: Package) -> bytes:
    content = download(f"{mirror}/{package['Filename']}")
    if hashlib.sha256(content).hexdigest() != package["SHA256"]:
        raise Unreachable(f"{package['Filename']} does not have the checksum that the Debian archive lists; try again later")
    return content


def _unpack(package: bytes, root: tarfile.TarFile, written: set[str]) -> None:
    """Add a package's files to `root`, skipping paths already written: Docker rejects an archive with duplicates."""
    with tarfile.open(fileobj=io.BytesIO(_data_member(package))) as files:
        for entry in files:
            if (path := os.path.normpath(entry.name)) not in written:
                written.add(path)
                root.addfile(entry, files.extractfile(entry) if entry.isreg() else None)


def _data_member(package: bytes) -> bytes:
    """The files of a .deb, which is an `ar` archive: 8 bytes, then members with a header of 60 bytes, padded to even sizes."""
    start = 8
    while True:
        name, size = package[start : start + 16], int(package[start + 48 : start + 58])
        if name.startswith(b"data.tar"):
            return package[start + 60 : start + 60 + size]
        start += 60 + size + size % 2


def _entry(name: str, kind: bytes = tarfile.REGTYPE, target: str = "", size: int = 0) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name)
    entry.type, entry.linkname, entry.size, entry.mode = kind, target, size, 0o755
    return entry
