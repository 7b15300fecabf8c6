"""Builds an image from packages, with nothing but the Docker API: no root on this machine, and no registry.

Debian's packages are installed in a container, whose file system becomes the image. That container has no network: only this
machine is sure to reach its mirrors, proxy and VPN, so it downloads everything. apt still chooses the packages and checks their
signatures.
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
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import IO, Any
from urllib.parse import unquote

from docker.errors import APIError
from docker.models.containers import Container

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container_description import ROOT, ContainerDescription, api_config
from topologies.docker.images.debian_archive import DOWNLOADS_AT_ONCE, download, download_index, find_archive
from topologies.docker.images.debian_root import write_root
from topologies.docker.images.downloads import proxy_variables, without_logins
from topologies.docker.images.image_recipes import KIND_LABEL, SUITE_PYTHON, Recipe
from topologies.errors import Unreachable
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
"""The uid in the official images, so that built and official images can read each other's volumes."""
LAST_LINES = 4
APT_SETTINGS = {
    "Dir::Etc::SourceList": "/build/sources.list",
    "Dir::Etc::SourceParts": "/dev/null",
    "Acquire::By-Hash": "false",
    "Acquire::Languages": "none",
    "APT::Install-Recommends": "false",
    "APT::Sandbox::User": "root",
    "DPkg::Options::": "--force-unsafe-io",
}
NEEDS_PACKAGES = 75
"""The exit code of the script when it has printed lines like WANTED_PACKAGE."""
WANTED_PACKAGE = re.compile(r"^'copy:/build/([^/]+)/(\S+)' ", re.MULTILINE)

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
        shutil.copy(SCRIPT, folder)
        if recipe.packages:
            _prepare_apt(folder, recipe.suite, architecture)
        if recipe.libraries:
            _fetch_libraries(folder, recipe.libraries, MACHINES[architecture][0])
        if recipe.server and recipe.needs_conda:
            _fetch_server(folder, recipe.server, MACHINES[architecture][1])
        with contextlib.nullcontext(base) if base else _unpacked_debian(client, recipe.suite, architecture) as start:
            return _install(client, recipe, start, folder)


def _prepare_apt(folder: Path, suite: str, architecture: str) -> None:
    """Set up a local apt archive that holds only the indexes. Packages are added on demand."""
    archive, sources = find_archive(), []
    for name, mirror in archive.mirrors_of(suite).items():
        sources.append(f"deb copy:/build/{name} {name} main\n")
        for path, content in download_index(mirror, name, architecture).items():
            (folder / name / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / name / path).write_bytes(content)
    (folder / "sources.list").write_text("".join(sources))
    checks = {f"Acquire::{name}": value for name, value in archive.settings.items() if name.startswith("check-")}
    (folder / "apt.conf").write_text("".join(f'{name} "{value}";\n' for name, value in (APT_SETTINGS | checks).items()))


def _run_script(container: Container, suite: str) -> None:
    """Run the script, and again after each download of the packages that it asks for."""
    supplied: set[tuple[str, str]] = set()
    while True:
        container.start()
        code = container.wait()["StatusCode"]
        output = container.logs().decode(errors="replace")
        wanted = set(WANTED_PACKAGE.findall(output)) - supplied
        if code != NEEDS_PACKAGES or not wanted:
            _require_success("installing Debian's packages", code, output)
            return
        container.put_archive("/build", _download_packages(sorted(wanted), find_archive().mirrors_of(suite)))
        supplied |= wanted


def _download_packages(wanted: Sequence[tuple[str, str]], mirrors: Mapping[str, str]) -> bytes:
    """A tar archive of packages, each given as its suite and its URL-encoded path."""
    content = io.BytesIO()
    with ThreadPoolExecutor(DOWNLOADS_AT_ONCE) as pool, tarfile.open(fileobj=content, mode="w") as archive:
        packages = pool.map(download, (f"{mirrors[suite]}/{path}" for suite, path in wanted))
        for (suite, path), package in zip(wanted, packages, strict=True):
            entry = tarfile.TarInfo(f"{suite}/{unquote(path)}")
            entry.size = len(package)
            archive.addfile(entry, io.BytesIO(package))
    return content.getvalue()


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
    variables = {**os.environ, **proxy_variables(), **environment}
    done = subprocess.run(command, env=variables, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", check=False)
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
        memory_mib=None,
        environment={"TMPDIR": "/var/tmp"},  # noqa: S108 - packages run scripts from there, and /tmp does not allow that
    )
    container = client.containers.get(client.api.create_container_from_config(api_config(description))["Id"])
    with contextlib.ExitStack() as cleanup, tempfile.TemporaryFile() as file:
        cleanup.callback(container.remove, force=True, v=True)
        container.put_archive("/", _as_archive(folder))
        _run_script(container, recipe.suite)
        file.writelines(client.api.export(container.id))
        if recipe.server:
            give_data_folder_to_server(file)
        return _import(client, file, _settings(recipe))


def give_data_folder_to_server(file: IO[bytes]) -> None:
    """Make the server's uid own /data in an image archive, because new volumes inherit that owner.

    The build script cannot do it: a tmpfs hides the folder in its container.
    """
    file.seek(0)
    with tarfile.open(fileobj=file) as archive:
        found = next(entry for entry in archive if os.path.normpath(entry.name) == "data")
    owned = tarfile.TarInfo(found.name)
    owned.type, owned.mode, owned.uid, owned.gid = tarfile.DIRTYPE, 0o750, SERVER_UID, SERVER_UID
    file.seek(found.offset_data - tarfile.BLOCKSIZE)
    file.write(owned.tobuf(tarfile.USTAR_FORMAT))


def _as_archive(folder: Path) -> bytes:
    def public(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        """Make the entry root-owned and world-readable, regardless of the user's uid and umask."""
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
