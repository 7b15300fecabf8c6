"""Checks that this machine can run stacks, and suggests a remedy for each problem. Read-only."""

import os
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any

from docker.errors import DockerException

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, run_container
from topologies.docker.engine.docker_cli import has_docker_command
from topologies.docker.engine.docker_client import address_of, docker_client, is_local
from topologies.docker.engine.http_proxy import has_proxy
from topologies.docker.engine.kernel_settings import OVERCOMMIT, kernel_hints
from topologies.docker.engine.location import is_engine_remote
from topologies.docker.engine.snap import SNAP_PROBLEM, is_snap
from topologies.docker.engine.tunnel import NoTunnel, tunnel_to
from topologies.docker.engine.virtual_machine import shares_this_machine
from topologies.docker.swarm.host_check import OLDEST_ENGINE
from topologies.errors import ToolkitError, Unreachable
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.spec.engine_candidates import BUILT_REPOSITORY, OFFICIAL_REPOSITORIES
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.pulumi_cli import install
from topologies.util.byte_sizes import format_bytes

PURPOSE = "doctor"
ANY_STACK = "stacks"
ANSWER_SECONDS = 15
NODE_IMAGES = tuple(f"{repository}:" for repository in (BUILT_REPOSITORY, *OFFICIAL_REPOSITORIES.values()))
NEEDED_BYTES, ADVISED_BYTES = 1024**3, 5 * 1024**3
"""Free disk space: for the images of a first stack; and for its data, rewrites and backups, too."""
READ_HOST = f"cat {OVERCOMMIT}; df -Pk / | tail -n 1"
NEED_THE_MACHINE = "the drills fill-disk and power-loss, migration sources and alert receivers that listen on 127.0.0.1 only"
LIMITS = {
    "name=userns": f"with userns-remap, these do not work: {NEED_THE_MACHINE}, `hosts check`, and a folder as backup.repository",
    "name=rootless": f"on a rootless engine, these do not work: {NEED_THE_MACHINE}, and `hosts` in a spec",
}
"""Known limitations, keyed by the entry of `SecurityOptions` in `docker info`."""


class Result(StrEnum):
    OK = "ok"
    NOTE = "note"
    """Advisory: stacks still run."""
    UNKNOWN = "unknown"
    FAILED = "failed"


@dataclass(frozen=True)
class MachineCheck:
    name: str
    result: Result
    text: str


@dataclass(frozen=True)
class HostResources:
    overcommit: str
    free_bytes: int


def check_machine(state_folder: Path) -> Iterator[MachineCheck]:
    """All checks; the first, `docker`, is whether the engine answers."""
    yield from _docker()
    yield from _pulumi()
    yield _state(state_folder)


# ---- Docker -----------------------------------------------------------------------------------------------------------------


def _docker() -> Iterator[MachineCheck]:
    try:
        client: Any = docker_client(LOCAL_HOST, ANSWER_SECONDS)
        info = client.info()
        images = sorted(tag for image in client.api.images() for tag in image.get("RepoTags") or ())
    except (Unreachable, DockerException) as error:
        yield MachineCheck("docker", Result.FAILED, str(error))
        yield from (MachineCheck(name, Result.UNKNOWN, "needs Docker") for name in ("images", "kernel", "disk"))
        return
    names = (tag.removeprefix("docker.io/").removeprefix("library/") for tag in images)
    own = [name for name in names if name.startswith((*NODE_IMAGES, CLIENT_IMAGE))]
    yield MachineCheck("docker", Result.OK, f"version {info['ServerVersion']} answers at {address_of()}")
    yield from (MachineCheck("docker setup", Result.FAILED, text) for text in _setup_problems(info))
    if not has_docker_command():
        yield MachineCheck("docker command", Result.NOTE, "is not on PATH; only `cli` and the commands for Compose need it")
    yield from _way_to_nodes(CLIENT_IMAGE in own)
    yield from judge_options(info)
    yield from judge_proxy(info, os.environ)
    yield judge_images(own)
    is_here = is_local(address_of()) and shares_this_machine(info)
    if not (is_here or own):
        text = "not checked yet: Docker runs in a virtual machine or elsewhere, and gets an image to look with at the first `up`"
        yield from (MachineCheck(name, Result.NOTE, text) for name in ("kernel", "disk"))
        return
    try:
        resources = _read_this_machine(info) if is_here else _read_host(client, own[0])
    except (ToolkitError, DockerException, OSError, ValueError) as error:
        yield from (MachineCheck(name, Result.UNKNOWN, str(error)) for name in ("kernel", "disk"))
    else:
        yield from judge_host(info, resources, is_vm=not (is_here or is_engine_remote()))


def _setup_problems(info: Mapping[str, Any]) -> Iterator[str]:
    is_docker = "BuildahVersion" not in info  # Podman counts its versions differently
    if is_docker and tuple(int(part) for part in info["ServerVersion"].split(".")[:2] if part.isdigit()) < OLDEST_ENGINE:
        yield f"the engine is too old; install Docker {'.'.join(map(str, OLDEST_ENGINE))} or newer"
    if is_snap(info):
        yield SNAP_PROBLEM


def _way_to_nodes(has_image: bool) -> Iterator[MachineCheck]:
    """Try the tunnel, if nodes need one. This must not build its image."""
    if not is_engine_remote():
        return
    way = "through a tunnel in the Docker API, because the engine has a loopback address of its own"
    if not has_image:
        yield MachineCheck("nodes", Result.NOTE, f"will be reached {way}; not tried yet, because it needs the image for drills")
        return
    try:
        with tunnel_to(ANY_STACK):
            yield MachineCheck("nodes", Result.OK, f"are reached {way}")
    except NoTunnel as error:
        yield MachineCheck("nodes", Result.FAILED, str(error))


def judge_options(info: Mapping[str, Any]) -> Iterator[MachineCheck]:
    """Note the features that the engine's security options rule out. Pure."""
    options = {option.partition(",")[0] for option in info.get("SecurityOptions") or ()}
    yield from (MachineCheck("docker options", Result.NOTE, text) for option, text in LIMITS.items() if option in options)


def judge_proxy(info: Mapping[str, Any], environment: Mapping[str, str]) -> Iterator[MachineCheck]:
    """Note the extra setup that an HTTP proxy in the environment needs. Pure."""
    if not has_proxy(environment):
        return
    yield MachineCheck("proxy", Result.NOTE, "only downloads take it; plain `pulumi` needs `export no_grpc_proxy=127.0.0.1`")
    if not (info.get("HttpsProxy") or (info.get("RegistryConfig") or {}).get("Mirrors")):
        text = "the Docker daemon has no proxy; if it cannot pull, set HTTPS_PROXY for it, or nodes get images without modules"
        yield MachineCheck("registry", Result.NOTE, text)


def judge_images(own: list[str]) -> MachineCheck:
    """Check for the node and client images among `own`, the toolkit's images on the engine. Pure."""
    nodes = [name.removeprefix(f"{BUILT_REPOSITORY}:") for name in own if name.startswith(NODE_IMAGES)]
    missing = [kind for kind, is_there in (("nodes", nodes), ("backups and drills", CLIENT_IMAGE in own)) if not is_there]
    if missing:
        text = f"none yet for {' or for '.join(missing)}; the first command that needs one downloads or builds it"
        return MachineCheck("images", Result.NOTE, text)
    return MachineCheck("images", Result.OK, f"{', '.join(nodes)}, and the image for backups and drills")


def _read_this_machine(info: Mapping[str, Any]) -> HostResources:
    root = Path(info["DockerRootDir"])
    visible = next(path for path in (root, *root.parents) if os.path.isdir(path))  # noqa: PTH112 - no error
    return HostResources(Path(OVERCOMMIT).read_text().strip(), shutil.disk_usage(visible).free)


def _read_host(client: Any, image: str) -> HostResources:
    """Read the overcommit setting and the free disk space from a container."""
    probe = ContainerDescription(image=image, command=["sh", "-c", READ_HOST], labels=owned_objects.labels(PURPOSE, ""))
    overcommit, *_, free_kib, _share, _mount = run_container(client, probe).decode().split()
    return HostResources(overcommit, int(free_kib) * 1024)


def judge_host(info: Mapping[str, Any], resources: HostResources, is_vm: bool = False) -> Iterator[MachineCheck]:
    """Check kernel and disk. Huge pages and the backlog limit need no check: servers and containers set their own. Pure."""
    hints = list(kernel_hints({OVERCOMMIT: resources.overcommit}, str(info.get("Name") or LOCAL_HOST), is_vm))
    if info.get("MemoryLimit") is False:
        hints.append("the kernel cannot limit the memory of containers; enable the cgroup memory controller")
    yield from (MachineCheck("kernel", Result.NOTE, hint) for hint in hints)
    if not hints:
        yield MachineCheck("kernel", Result.OK, "vm.overcommit_memory is 1, and memory limits work")
    free = f"{format_bytes(resources.free_bytes)} free for images and volumes"
    if resources.free_bytes >= ADVISED_BYTES:
        yield MachineCheck("disk", Result.OK, free)
    else:
        result = Result.NOTE if resources.free_bytes >= NEEDED_BYTES else Result.FAILED
        yield MachineCheck("disk", result, f"only {free}; `docker system df` shows what takes the space")


# ---- Pulumi -----------------------------------------------------------------------------------------------------------------


def _pulumi() -> Iterator[MachineCheck]:
    cli = install.find_pulumi()
    if cli:
        yield MachineCheck("pulumi", Result.OK, f"version {cli.version} at {cli.executable}")
    else:
        yield _missing("pulumi", install.why_no_pulumi(), install.cli_obstacle())
    provider = f"Pulumi's Docker provider {install.plugin_version()}"
    if install.has_plugin():
        yield MachineCheck("plugin", Result.OK, f"{provider} is installed")
    else:
        yield _missing("plugin", f"{provider} is not installed", install.plugin_obstacle())


def _missing(name: str, text: str, obstacle: str | None) -> MachineCheck:
    if obstacle:
        return MachineCheck(name, Result.FAILED, f"{text}, and {obstacle}")
    return MachineCheck(name, Result.NOTE, f"{text}; the first `up` installs what it needs")


def _state(folder: Path) -> MachineCheck:
    existing = next(path for path in (folder, *folder.parents) if os.path.exists(path))  # noqa: PTH110 - no error
    if existing.is_dir() and os.access(existing, os.W_OK | os.X_OK):
        return MachineCheck("state", Result.OK, f"{folder} is writable")
    return MachineCheck("state", Result.FAILED, f"{existing} is not writable; set XDG_STATE_HOME to a folder of your own")
