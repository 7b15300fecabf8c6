"""Builds an image from packages, with nothing but the Docker API: no root on this machine, and no registry.

Debian's packages are installed in a container, whose file system becomes the image. Python's and conda-forge's are fetched by
this machine's own clients, which know its indexes, proxies and certificates.
"""

import contextlib
import io
import logging
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import IO, Any
from urllib.request import getproxies

import requests.certs
from docker.errors import APIError

from topologies.errors import Unreachable
from topologies.hosts import owned_objects
from topologies.hosts.container_description import ROOT, ContainerDescription, api_config
from topologies.hosts.images.debian_root import find_archive, without_logins, write_root
from topologies.hosts.images.image_recipes import KIND_LABEL, SUITE_PYTHON, Recipe
from topologies.spec.engine_versions import Release

SCRIPT = Path(__file__).with_name("image_build.sh")
REQUIREMENTS = Path(__file__).with_name("image_build_requirements.txt")
"""A link to the project's requirements.txt."""
PURPOSE, NO_STACK = "image-build", "-"
DPKG_CAPABILITIES = ("CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "SETGID", "SETUID", "SETFCAP", "AUDIT_WRITE")
MACHINES = {"amd64": ("x86_64", "linux-64"), "arm64": ("aarch64", "linux-aarch64")}
"""Docker's and Debian's name of an architecture -> pip's and conda's."""
SUITE_GLIBC = "2.41"
SERVER_UID = 999
"""That of the official images, so that either kind of image reads the volumes of the other."""
LAST_LINES = 4

log = logging.getLogger(__name__)


def find_micromamba() -> str | None:
    return shutil.which("micromamba") or shutil.which(os.environ.get("MAMBA_EXE", "micromamba"))


def build(client: Any, recipe: Recipe, base: str | None) -> str:
    """Build on the image `base`, or from nothing. Returns the id of the new image, which has no tag. Raises Unreachable."""
    architecture = client.version()["Arch"]
    if architecture not in MACHINES:
        raise Unreachable(f"images are built for {' and '.join(MACHINES)} only, and this Docker engine runs on {architecture}")
    owned_objects.remove_abandoned(client, PURPOSE, NO_STACK)
    with tempfile.TemporaryDirectory(prefix="redis-topologies-") as temporary:
        folder = Path(temporary)
        _write_apt_settings(folder, recipe.suite)
        shutil.copy(SCRIPT, folder)
        if recipe.libraries:
            _fetch_libraries(folder, recipe.libraries, MACHINES[architecture][0])
        if recipe.server and recipe.needs_conda:
            _fetch_server(folder, recipe.server, MACHINES[architecture][1])
        with contextlib.nullcontext(base) if base else _unpacked_debian(client, recipe.suite, architecture) as start:
            return _install(client, recipe, start, folder)


def _write_apt_settings(folder: Path, suite: str) -> None:
    """They stay out of the image: a mirror or proxy belongs to this machine, and its address may hold a password."""
    archive = find_archive()
    sources = [f"deb {archive.mirror} {suite} main\n"]
    if archive.security_mirror != "-":
        sources.append(f"deb {archive.security_mirror} {suite}-security main\n")
    (folder / "sources.list").write_text("".join(sources))
    shutil.copy(os.environ.get("REQUESTS_CA_BUNDLE") or requests.certs.where(), folder / "ca.crt")  # type: ignore[attr-defined]
    proxies = getproxies()
    settings = {
        "Dir::Etc::SourceList": "/build/sources.list",
        "Dir::Etc::SourceParts": "/dev/null",
        "Acquire::https::CAInfo": "/build/ca.crt",
        "APT::Install-Recommends": "false",
        "APT::Sandbox::User": "root",
        "DPkg::Options::": "--force-unsafe-io",
        **{f"Acquire::{scheme}::Proxy": proxies[scheme] for scheme in ("http", "https") if scheme in proxies},
    }
    (folder / "apt.conf").write_text("".join(f'{name} "{value}";\n' for name, value in settings.items()) + archive.settings)


def locked(requirements: str, names: Iterable[str]) -> str:
    """The entries of a requirements file for some packages, with their hashes. Pure."""
    entries = re.split(r"^(?=[a-zA-Z])", requirements, flags=re.MULTILINE)
    return "".join(entry for entry in entries if entry.partition("==")[0] in names)


def _fetch_libraries(folder: Path, names: Sequence[str], machine: str) -> None:
    (folder / "requirements.txt").write_text(locked(REQUIREMENTS.read_text(encoding="utf-8"), names), encoding="utf-8")
    platforms = (f"--platform={name}_{machine}" for name in ("manylinux_2_28", "manylinux_2_17", "manylinux2014"))
    command = [
        sys.executable, "-m", "pip", "install", "--disable-pip-version-check", "--no-input", "--no-deps", "--no-compile",
        "--no-user", "--only-binary=:all:", "--require-hashes", f"--python-version={SUITE_PYTHON}", "--implementation=cp",
        *platforms, f"--target={folder / 'libraries'}", f"--requirement={folder / 'requirements.txt'}",
    ]  # fmt: skip
    _run("pip", command, {})


def _fetch_server(folder: Path, server: Release, platform: str) -> None:
    command = [
        find_micromamba() or "micromamba", "create", "--yes", f"--prefix={folder / 'conda'}", "--always-copy",
        "--relocate-prefix=/opt/conda", f"--platform={platform}", "--override-channels", "--channel=conda-forge",
        f"{server.name}-server={server.version}",
    ]  # fmt: skip
    _run("micromamba", command, {"CONDA_OVERRIDE_GLIBC": SUITE_GLIBC})


def _run(program: str, command: Sequence[str], environment: Mapping[str, str]) -> None:
    done = subprocess.run(
        command, env={**os.environ, **environment}, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", check=False
    )
    _require_success(program, done.returncode, done.stdout + done.stderr)


def _require_success(step: str, code: int, output: str) -> None:
    output = without_logins(output)
    log.debug("%s exited with code %s:\n%s", step, code, output)
    if code:
        lines = [line.strip() for line in output.splitlines() if line.strip()]
        raise Unreachable(f"{step} failed: {' '.join(lines[-LAST_LINES:])}")


@contextlib.contextmanager
def _unpacked_debian(client: Any, suite: str, architecture: str) -> Iterator[str]:
    with tempfile.TemporaryFile() as file:
        write_root(file, suite, architecture)
        image = _import(client, file, [])
    try:
        yield image
    finally:
        with contextlib.suppress(APIError):  # it stays without a tag, for `docker image prune`
            client.api.remove_image(image)


def _install(client: Any, recipe: Recipe, base: str, folder: Path) -> str:
    server = (recipe.server.name, recipe.server.version) if recipe.server else ("", "")
    description = ContainerDescription(
        image=base,
        command=["sh", f"/build/{SCRIPT.name}", *server, str(SERVER_UID), *recipe.packages],
        labels=owned_objects.labels(PURPOSE, NO_STACK),
        user=ROOT,
        capabilities=DPKG_CAPABILITIES,
        writable_image=True,
        network="host",  # a mirror, proxy or name server may be on this machine's loopback or VPN
        memory_mib=None,
        environment={"TMPDIR": "/var/tmp"},  # noqa: S108 - packages run scripts from there, and /tmp does not allow that
    )
    container = client.containers.get(client.api.create_container_from_config(api_config(description))["Id"])
    with contextlib.ExitStack() as cleanup, tempfile.TemporaryFile() as file:
        cleanup.callback(container.remove, force=True, v=True)
        container.put_archive("/", _as_archive(folder))
        container.start()
        code = container.wait()["StatusCode"]
        _require_success("installing Debian's packages", code, container.logs().decode(errors="replace"))
        file.writelines(client.api.export(container.id))
        if recipe.server:
            give_data_folder_to_server(file)
        return _import(client, file, _settings(recipe))


def give_data_folder_to_server(file: IO[bytes]) -> None:
    """Change the entry of /data in an archive: a new volume takes its owner. In the container, a tmpfs has covered the folder."""
    file.seek(0)
    with tarfile.open(fileobj=file) as archive:
        found = next(entry for entry in archive if os.path.normpath(entry.name) == "data")
    owned = tarfile.TarInfo(found.name)
    owned.type, owned.mode, owned.uid, owned.gid = tarfile.DIRTYPE, 0o750, SERVER_UID, SERVER_UID
    file.seek(found.offset_data - tarfile.BLOCKSIZE)
    file.write(owned.tobuf(tarfile.USTAR_FORMAT))


def _as_archive(folder: Path) -> bytes:
    def public(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        """Whatever this user's id and umask are."""
        entry.uid = entry.gid = 0
        entry.mode = 0o755 if entry.mode & 0o100 else 0o644
        return entry

    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        archive.add(folder, "build", filter=public)
    return content.getvalue()


def _settings(recipe: Recipe) -> list[str]:
    common = [f"LABEL {KIND_LABEL}={recipe.kind}", "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]
    if server := recipe.server:
        return [*common, f"USER {server.name}", "WORKDIR /data", f'CMD ["{server.name}-server"]']
    return [*common, 'CMD ["python3"]' if recipe.libraries else 'CMD ["sh"]']


def _import(client: Any, file: IO[bytes], settings: list[str]) -> str:
    file.seek(0)
    answer = client.api.import_image_from_data(file, changes=settings)
    if not (found := re.search(r"sha256:[0-9a-f]{64}", answer)):
        raise Unreachable(f"the Docker engine did not import it: {answer.strip()}")
    return found[0]
