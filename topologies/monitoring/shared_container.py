"""Lets stacks join and leave the monitoring container, which all stacks of a Docker engine share.

The first stack that joins makes it, the last one that leaves removes it. Everything is found by our label, never by a name alone.
"""

import base64
import hashlib
import io
import json
import tarfile
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from http import HTTPStatus
from ipaddress import IPv4Network
from typing import Any

from docker.errors import APIError, NotFound

from topologies.docker.containers.container import DEFAULT_NETWORK, ContainerDescription, Mount, Port, create_container
from topologies.docker.containers.container_code import bootstrap, pack
from topologies.docker.engine.docker_client import address_of, docker_client, is_local
from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.docker.engine.host_network import listening
from topologies.errors import Busy, ToolkitError, Unreachable
from topologies.monitoring import image, networking, runbook
from topologies.monitoring.local_http import fetch
from topologies.monitoring.networking import Networking
from topologies.monitoring.notifications import find_container, read_state
from topologies.monitoring.receiver_check import require_valid_receivers
from topologies.paths import PACKAGE
from topologies.plan.nodes import LABEL_PREFIX
from topologies.remedies import Remedy
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.ports_and_subnets import MONITORING_OCTET
from topologies.util import one_hop
from topologies.util.waiting import Deadline, retry

AGENT = "topologies.monitoring.agent"
CODE = "code.b64"
PAGE = (*sorted((PACKAGE / "monitoring" / "page").iterdir()), PACKAGE / "drills" / "report" / "templates" / "report.css")
"""The live page looks like the report of a drill."""
NETWORKING_LABEL = f"{image.LABEL}-networking"
ONE_HOP_LABEL = f"{image.LABEL}-one-hop"
OWN_NETWORKS = (DEFAULT_NETWORK, "podman", "host")
CONTAINER = ContainerDescription(
    image=image.IMAGE,
    name=image.CONTAINER,
    command=["python3", "-c", bootstrap(AGENT, f"pathlib.Path('{image.HOME}/{CODE}').read_text()")],
    labels={image.LABEL: ""},
    user=f"{image.USER}:{image.USER}",
    mounts=[Mount(image.VOLUME, str(image.HOME), writable=True)],
    network=DEFAULT_NETWORK,
    ports=[Port(image.PROMETHEUS_PORT, image.PROMETHEUS_PORT, image.LOOPBACK)],
    memory_mib=512,
    tmp_mib=64,
    restart="unless-stopped",
)
START_SECONDS = 60.0
"""A busy machine needs half of it."""
POLL_SECONDS = 0.5
RACE_SECONDS = 20.0
RACE_STATUSES = (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT, HTTPStatus.FORBIDDEN)
"""The container is gone, is being replaced, or has joined a network meanwhile."""

Registrations = Mapping[str, Mapping[str, Any]]


def join(stack: str, registration: str) -> None:
    """Watch a stack, or watch it as it is now. Returns when Prometheus has its alerts."""
    content = json.loads(registration)
    require_valid_receivers(stack, content["receivers"], content.get("heartbeat"))

    def change(client: Any) -> None:
        container = find_container(client) or _create(client, describe([content], client.info()))
        _put(container, {f"{image.STACKS}/{stack}.json": registration.encode()})
        stacks = _forget_removed_stacks(client, container)
        container = _up_to_date(client, container, describe(stacks.values(), client.info()))
        _join_networks(client, container, stacks)
        if container.status != "running":
            _require_free_ports(container)
            _put(container, _release_files())
            container.start()
        _await_registration(container, stack, registration)

    _repeated(change)


def leave(stack: str) -> None:
    """Stop watching a stack. Without any stack left, the container and its volume are removed."""

    def change(client: Any) -> None:
        container = find_container(client)
        if container is None:
            return
        _put(container, {f"{image.STACKS}/{stack}.json": b""})
        if stacks := _forget_removed_stacks(client, container):
            _join_networks(client, container, stacks)
            return
        container.remove(force=True)
        volume = client.volumes.get(image.VOLUME)
        if image.LABEL in (volume.attrs.get("Labels") or {}):
            volume.remove()

    _repeated(change)


def watched_stacks() -> tuple[str, ...]:
    """The stacks that the container watches; none while it does not run."""
    container = find_container(docker_client(LOCAL_HOST))
    return tuple(_stacks(container)) if container is not None and container.status == "running" else ()


def is_watched(stack: str) -> bool:
    """Whether the container runs this release, knows the stack and is in its network."""
    client = docker_client(LOCAL_HOST)
    container = find_container(client)
    if container is None or container.status != "running" or container.labels[image.LABEL] != _release_digest():
        return False
    known = _stacks(container).get(stack)
    return known is not None and _needed_networks(client, container, {stack: known}).keys() <= _joined_networks(container).keys()


def page_directions() -> str:
    """Where people find the live page."""
    if is_local(address_of()):
        return image.PAGE_ADDRESS
    forward = f"{image.PROMETHEUS_PORT}:{image.LOOPBACK}:{image.PROMETHEUS_PORT}"
    return f"{image.PAGE_ADDRESS} on the machine of the Docker engine; from here: ssh -L {forward} THAT-MACHINE"


def ask(path: str) -> str:
    """An answer of Prometheus on this machine; empty while it does not answer."""
    try:
        return fetch((image.LOOPBACK, image.PROMETHEUS_PORT), path)
    except OSError:
        return ""


def _repeated(change: Callable[[Any], None]) -> None:
    """Carry out a change, again when that of another process came in between: others may join or leave at any moment."""
    client = docker_client(LOCAL_HOST)

    def attempt() -> None:
        try:
            change(client)
        except APIError as error:
            kind = Busy if error.status_code in RACE_STATUSES else ToolkitError
            raise kind(f"the monitoring container cannot be changed: {error.explanation or error}") from None

    retry("the monitoring container", attempt, RACE_SECONDS, POLL_SECONDS, on=Busy)


def describe(stacks: Iterable[Mapping[str, Any]], engine: Mapping[str, Any]) -> ContainerDescription:
    """The container of this release for these registrations, on an engine that is given by its `docker info`."""
    network = networking.choose(stacks, engine)
    labels = {image.LABEL: _release_digest(), NETWORKING_LABEL: network.value}
    found = replace(CONTAINER, labels=labels, environment={networking.VARIABLE: network.value})
    if network is Networking.HOST:
        return replace(found, network="host", ports=())
    if forwards_from_neighbours(engine):
        found = replace(found, labels={**labels, ONE_HOP_LABEL: "yes"}, environment={**found.environment, **one_hop.ENVIRONMENT})
    return replace(found, extra_hosts={networking.MACHINE: "host-gateway"}) if network is Networking.GATEWAY else found


def _create(client: Any, description: ContainerDescription) -> Any:
    volume = client.volumes.create(image.VOLUME, labels={image.LABEL: "data"})  # or the one that exists
    if image.LABEL not in (volume.attrs.get("Labels") or {}):
        raise ToolkitError(f"the volume {image.VOLUME} was not made by this project; remove it if its data is not needed")
    return create_container(client, description)


def _up_to_date(client: Any, container: Any, description: ContainerDescription) -> Any:
    """The container with this release and networking. Another one is replaced; its stacks and data are on the volume."""
    if description.labels.items() <= container.labels.items():
        return container
    container.stop()  # Alertmanager saves its silences and what it has sent
    container.remove(force=True)
    return _create(client, description)


def _stack_networks(client: Any) -> dict[str, Any]:
    """The networks of all stacks on the engine, by stack."""
    label = f"{LABEL_PREFIX}.stack"
    return {network["Labels"][label]: network for network in client.api.networks(filters={"label": label})}


def _needed_networks(client: Any, container: Any, stacks: Registrations) -> dict[str, Any]:
    """The networks that the container has to be in for `stacks`, by name."""
    if container.attrs["HostConfig"]["NetworkMode"] == "host":
        return {}
    networks = _stack_networks(client)
    near = (networks.get(stack) for stack, known in stacks.items() if not known.get(image.ELSEWHERE))
    return {network["Name"]: network for network in near if network}


def _joined_networks(container: Any) -> dict[str, str]:
    """The ids of the stacks' networks that it is in, by name. They are empty until it starts."""
    networks = container.attrs["NetworkSettings"]["Networks"] or {}
    return {name: settings.get("NetworkID", "") for name, settings in networks.items() if name not in OWN_NETWORKS}


def _join_networks(client: Any, container: Any, stacks: Registrations) -> None:
    """Be in the networks of `stacks` and in no other: the container cannot start with one that is gone."""
    needed, joined = _needed_networks(client, container, stacks), _joined_networks(container)
    kept = {name for name, network in needed.items() if joined.get(name) in ("", name, network["Id"])}
    for name in joined.keys() - kept:
        client.api.disconnect_container_from_network(container.id, name, force=True)
    for name in needed.keys() - kept:
        client.api.connect_container_to_network(container.id, name, ipv4_address=own_address(client.api.inspect_network(name)))


def own_address(network: Mapping[str, Any]) -> str | None:
    """Its address in a stack's network: Docker might choose that of a node that is down. None if an application has it. Pure."""
    address = str(IPv4Network(network["IPAM"]["Config"][0]["Subnet"])[MONITORING_OCTET])
    taken = (member["IPv4Address"].partition("/")[0] for member in (network.get("Containers") or {}).values())
    return None if address in taken else address


def _require_free_ports(container: Any) -> None:
    """Raises ToolkitError when another program listens where ours will."""
    if container.status not in ("created", "exited") or not is_local(address_of()):
        return
    ports: Iterable[int] = image.PORTS if container.labels[NETWORKING_LABEL] == Networking.HOST else [image.PROMETHEUS_PORT]
    if taken := listening(ports):
        raise ToolkitError(
            f"monitoring needs port {min(taken)} of this machine, and another program listens there; "
            f"`ss -ltnp` names it. End it, then run the same command again"
        )


def _release_files() -> dict[str, bytes]:
    """What a release puts on the volume: the agent's code, the live page and the runbook."""
    page = {f"{image.PAGE}/{file.name}": file.read_bytes() for file in PAGE}
    return {CODE: base64.b64encode(pack(AGENT)), **page, f"{image.PAGE}/{runbook.PAGE}": runbook.as_html().encode()}


def _release_digest() -> str:
    """Changes with everything that makes the container, so that `up` replaces an older one."""
    return hashlib.sha256(repr((CONTAINER, sorted(_release_files().items()))).encode()).hexdigest()[:16]


def _put(container: Any, files: Mapping[str, bytes]) -> None:
    """Write files below HOME, which only the container's user can read."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:

        def add(name: str, mode: int, content: bytes = b"", kind: bytes = tarfile.REGTYPE) -> None:
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode, entry.size, entry.mtime = kind, mode, len(content), time.time()
            entry.uid = entry.gid = image.USER
            archive.addfile(entry, io.BytesIO(content))

        for folder in image.FOLDERS:
            add(folder, 0o700, kind=tarfile.DIRTYPE)
        for name, content in files.items():
            add(name, 0o400, content)
    container.put_archive(str(image.HOME), buffer.getvalue())


def _stacks(container: Any) -> dict[str, dict[str, Any]]:
    """The stacks that are watched, and what the container knows of each."""
    try:
        chunks, _ = container.get_archive(f"{image.HOME}/{image.STACKS}")
    except NotFound:
        return {}
    with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as archive:
        files = {entry.name: file.read() for entry in archive if entry.size and (file := archive.extractfile(entry))}
    return {name.rpartition("/")[2].removesuffix(".json"): json.loads(content) for name, content in files.items()}


def _forget_removed_stacks(client: Any, container: Any) -> Registrations:
    """Forget stacks whose network is gone: they were removed without a chance to leave. Returns the others."""
    stacks, existing = _stacks(container), _stack_networks(client)
    gone = [stack for stack, known in stacks.items() if stack not in existing and not known.get(image.ELSEWHERE)]
    if gone:
        _put(container, {f"{image.STACKS}/{stack}.json": b"" for stack in gone})
    return {stack: known for stack, known in stacks.items() if stack not in gone}


def _await_registration(container: Any, stack: str, registration: str) -> None:
    """Wait until the programs use this registration; raises ToolkitError with the end of the log when they do not."""
    deadline = Deadline("monitoring to start", START_SECONDS, POLL_SECONDS)
    while deadline.pause():
        container.reload()  # raises NotFound when another process has removed it
        with suppress(Unreachable):
            if read_state(container, stack).registration == hashlib.sha256(registration.encode()).hexdigest():
                return
    log = container.logs(tail=5).decode(errors="replace").strip()
    raise ToolkitError(f"monitoring does not start: {log or 'its log is empty'}", Remedy.DOCKER_LOGS(None, image.CONTAINER))
