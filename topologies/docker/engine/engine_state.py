"""What exists on the Docker engine and its machine, read once and passed to pure functions as one value."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import docker
from docker.errors import NotFound

from topologies.docker.engine.docker_client import address_of, is_local
from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.docker.engine.host_network import Route, listening, read_routes
from topologies.plan.nodes import FORWARDER_LABEL, LABEL_PREFIX
from topologies.spec.host_names import LOCAL_HOST

BRIDGE_NAME = "com.docker.network.bridge.name"


@dataclass(frozen=True)
class FoundContainer:
    """A container, running or not; `published` are its ports on the Docker host, whose name in the spec is `docker_host`.

    `endpoints` tell where ports of a running container are published: port inside -> address and port on the Docker host.
    `sysctls` are read only for forwarders.
    """

    name: str
    labels: Mapping[str, str]
    image_id: str
    published: frozenset[int]
    running: bool
    command: str = ""
    docker_host: str = LOCAL_HOST
    endpoints: Mapping[int, tuple[str, int]] = field(default_factory=dict)
    sysctls: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class FoundNetwork:
    """A network; `automatic` is the part of its subnet from which Docker chooses addresses, where that was limited."""

    name: str
    subnets: tuple[str, ...]
    labels: Mapping[str, str]
    automatic: str | None = None
    id: str = ""


@dataclass(frozen=True)
class FoundVolume:
    """A volume; `identity` is what the start script wrote into it (its engine, its stack's index, …), where it was read."""

    name: str
    labels: Mapping[str, str]
    identity: Mapping[str, str] = field(default_factory=dict)
    docker_host: str = LOCAL_HOST


@dataclass(frozen=True)
class EngineState:
    """The engine, and of a local one also its machine: `busy_ports` are those of the requested ports on which something listens,
    `routes` lead to networks that are not Docker's.

    `missing_address` is a declared address for published ports that the machine does not have.

    `swarm` is the id of the swarm that this engine manages; empty when it manages none.

    `primaries` are containers whose server last ran as primary, where that was read.
    """

    address: str
    containers: tuple[FoundContainer, ...] = ()
    networks: tuple[FoundNetwork, ...] = ()
    volumes: tuple[FoundVolume, ...] = ()
    images: Mapping[str, str] = field(default_factory=dict)
    busy_ports: frozenset[int] = frozenset()
    routes: tuple[Route, ...] = ()
    missing_address: str | None = None
    memory_bytes: int = 0
    cpus: int | None = None
    """The highest CPU limit that a container can have; 0 if the kernel cannot limit it."""
    is_exposed: bool = True
    docker_host: str = LOCAL_HOST
    swarm: str = ""
    lacks_leader: bool = False
    primaries: frozenset[str] = frozenset()
    same_image: Mapping[str, str] = field(default_factory=dict)
    """Of several engines: an image's id on any of them -> its id in `images`. The ids differ between image stores."""
    inspections: Mapping[str, Mapping[str, Any]] = field(default_factory=dict, repr=False)
    """`docker inspect` of one stack's containers by their names, where that was read."""
    edited: frozenset[str] = frozenset()
    """Those of them that were re-created outside Pulumi with other settings than their revision stands for."""


def read_state(
    client: docker.DockerClient, ports: Iterable[int] = (), docker_host: str = LOCAL_HOST, address: str = LOCAL_HOST
) -> EngineState:
    """Read containers, networks, volumes and images; of a local engine also routes, and who listens on `ports`.

    `address` is that of the engine on `docker_host`.
    """
    is_chosen = address == LOCAL_HOST  # if it is remote, a tunnel needs the same ports on this machine
    address, api = address_of(address), client.api
    networks, info = api.networks(), client.info()
    bridges = {_bridge(entry) for entry in networks}
    return EngineState(
        address=address,
        containers=tuple(
            FoundContainer(
                name=entry["Names"][0].lstrip("/"),
                labels=entry.get("Labels") or {},
                image_id=entry["ImageID"],
                published=_published_ports(client, entry),
                running=entry["State"] == "running",
                command=entry.get("Command") or "",
                docker_host=docker_host,
                sysctls=_forwarder_sysctls(client, entry),
                endpoints={
                    port["PrivatePort"]: (port.get("IP", ""), port["PublicPort"])
                    for port in entry.get("Ports") or ()
                    if port.get("PublicPort")
                },
            )
            for entry in api.containers(all=True)
        ),
        networks=tuple(
            FoundNetwork(
                name=entry["Name"],
                subnets=tuple(config["Subnet"] for config in (entry["IPAM"].get("Config") or ()) if config.get("Subnet")),
                labels=entry.get("Labels") or {},
                automatic=next((config.get("IPRange") for config in entry["IPAM"].get("Config") or ()), None) or None,
                id=entry["Id"],
            )
            for entry in networks
        ),
        volumes=tuple(
            FoundVolume(name=entry["Name"], labels=entry.get("Labels") or {}, docker_host=docker_host)
            for entry in (api.volumes().get("Volumes") or ())
        ),
        images={tag: entry["Id"] for entry in api.images() for tag in entry.get("RepoTags") or ()},
        busy_ports=listening(ports) if is_local(address) or is_chosen else frozenset(),
        routes=tuple(route for route in read_routes() if route.interface not in bridges) if is_local(address) else (),
        memory_bytes=int(info.get("MemTotal", 0)),
        cpus=limitable_cpus(info),
        is_exposed=forwards_from_neighbours(info),
        docker_host=docker_host,
        swarm=managed_swarm(info),
        lacks_leader=lacks_leader(info),
    )


def limitable_cpus(info: Mapping[str, Any]) -> int | None:
    """The highest CPU limit that the engine with this `docker info` accepts; 0 if its kernel cannot limit CPU time."""
    if info.get("CpuCfsQuota") is False and "BuildahVersion" not in info:
        return 0
    return info.get("NCPU")


def _published_ports(client: docker.DockerClient, entry: Mapping[str, Any]) -> frozenset[int]:
    """The ports of a container on its host. The list lacks those of one that is being restarted and may listen a moment later."""
    if entry["State"] != "restarting":
        return frozenset(port["PublicPort"] for port in entry.get("Ports") or () if port.get("PublicPort"))
    try:
        bindings = client.api.inspect_container(entry["Id"])["HostConfig"]["PortBindings"] or {}
    except NotFound:
        return frozenset()
    return frozenset(int(one["HostPort"]) for found in bindings.values() for one in found or () if one["HostPort"])


def _forwarder_sysctls(client: docker.DockerClient, entry: Mapping[str, Any]) -> Mapping[str, str]:
    if FORWARDER_LABEL not in (entry.get("Labels") or {}):
        return {}
    try:
        return client.api.inspect_container(entry["Id"])["HostConfig"].get("Sysctls") or {}
    except NotFound:
        return {}


def managed_swarm(info: Mapping[str, Any]) -> str:
    """The id of the swarm that an engine manages, from `docker info`; empty for a worker and without a swarm."""
    swarm = info.get("Swarm") or {}
    return str((swarm.get("Cluster") or {}).get("ID", "")) if swarm.get("ControlAvailable") else ""


NO_LEADER = "the swarm has no leader, because most of its managers are down or cannot reach each other"


def lacks_leader(info: Mapping[str, Any]) -> bool:
    """Whether an engine manages a swarm that cannot decide anything, by `docker info`."""
    return bool((info.get("Swarm") or {}).get("ControlAvailable")) and not managed_swarm(info)


def joined(states: Sequence[EngineState]) -> EngineState:
    """What exists on several engines as one value. Images are those that all of them have."""
    if len(states) == 1:
        return states[0]
    common = set.intersection(*(set(state.images) for state in states))
    return EngineState(
        address=", ".join(state.address for state in states),
        containers=tuple(container for state in states for container in state.containers),
        networks=tuple(network for state in states for network in state.networks),
        volumes=tuple(volume for state in states for volume in state.volumes),
        images={tag: image for tag, image in states[0].images.items() if tag in common},
        same_image={state.images[tag]: states[0].images[tag] for state in states for tag in common},
        busy_ports=frozenset().union(*(state.busy_ports for state in states)),
        routes=tuple(route for state in states for route in state.routes),
        memory_bytes=sum(state.memory_bytes for state in states),
        primaries=frozenset().union(*(state.primaries for state in states)),
    )


def _bridge(network: Mapping[str, Any]) -> str:
    """The interface of a Docker network on its host."""
    return str((network.get("Options") or {}).get(BRIDGE_NAME) or f"br-{network['Id'][:12]}")


def stack_of(labels: Mapping[str, str]) -> str | None:
    return labels.get(f"{LABEL_PREFIX}.stack")


def index_of(labels: Mapping[str, str]) -> int | None:
    text = labels.get(f"{LABEL_PREFIX}.index")
    return int(text) if text is not None and text.isdecimal() else None
