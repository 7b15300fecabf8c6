"""Checks the Docker hosts of a multi-host stack, and suggests a remedy for each problem."""

import json
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path
from typing import Any

from docker.errors import APIError, DockerException

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ROOT, ContainerDescription, run_container
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.engine_state import NO_LEADER, lacks_leader, managed_swarm
from topologies.docker.swarm import network_probe
from topologies.docker.swarm.membership import DOWN, NOT_WITH_SWARM, settings_against_swarm
from topologies.errors import Undetermined, Unreachable
from topologies.plan.nodes import CLIENT_IMAGE, Plan
from topologies.remedies import Remedy
from topologies.spec.fields.stack import HostSpec
from topologies.util.byte_sizes import format_bytes

PURPOSE = "host-check"
OLDEST_ENGINE = (20, 10)
SWARM_VOLUMES = (23, 0)
"""From this version on, an engine asks its swarm's leader about volumes, and fails if that is older."""
CLOCK_SECONDS = 2.0
"""Tolerated clock skew. Certificates, logs and drills compare times across hosts."""


@dataclass(frozen=True)
class HostFacts:
    """Facts collected from one Docker host.

    `problem` is why its engine is unreachable. `swarm` is the id of the swarm that it manages, `member` its node id there,
    and `members` are the node ids of all hosts in it.
    `clock_seconds` is how far its clock is ahead of this machine's. `has_address`: it has the address given in the spec.
    `counts_as_down`: its swarm takes it for down. `blocked` lists the failed network probes by destination host.
    `against_swarm` lists its engine's settings that rule a swarm out.
    """

    name: str
    problem: str | None = None
    member: str = ""
    version: str = ""
    swarm: str = ""
    swarm_state: str = "inactive"
    lacks_leader: bool = False
    members: frozenset[str] = frozenset()
    counts_as_down: bool = False
    against_swarm: tuple[str, ...] = ()
    memory_bytes: int = 0
    clock_seconds: float = 0.0
    has_image: bool = False
    has_address: bool = True
    blocked: Mapping[str, tuple[str, ...]] = field(default_factory=dict)


@dataclass(frozen=True)
class HostProblem:
    host: str
    text: str
    remedy: str


def read_hosts(hosts: Mapping[str, HostSpec], image: str) -> tuple[HostFacts, ...]:
    """Collect facts from all hosts in parallel. `image` is the node image."""
    with ThreadPoolExecutor(len(hosts)) as pool:
        return tuple(pool.map(lambda name: _read(name, hosts[name], image), sorted(hosts)))


def _read(name: str, host: HostSpec, image: str) -> HostFacts:
    try:
        client: Any = docker_client(host.docker)
        asked = time.time()
        info = client.info()
        clock_seconds = seconds_ahead(datetime.fromisoformat(info["SystemTime"]).timestamp(), asked, time.time())
        member, swarm = str((info.get("Swarm") or {}).get("NodeID") or ""), managed_swarm(info)
        states = {one["ID"]: one["Status"]["State"] for one in client.api.nodes()} if swarm else {}
        return HostFacts(
            name,
            member=member,
            version=str(info["ServerVersion"]),
            swarm=swarm,
            swarm_state=str((info.get("Swarm") or {}).get("LocalNodeState") or "inactive"),
            lacks_leader=lacks_leader(info),
            members=frozenset(states),
            counts_as_down=states.get(member) == DOWN,
            against_swarm=settings_against_swarm(info),
            memory_bytes=int(info["MemTotal"]),
            clock_seconds=clock_seconds,
            has_image=bool(client.api.images(image)),
        )
    except (Unreachable, DockerException, OSError) as error:
        return HostFacts(name, problem=" ".join(str(error).split()))


def seconds_ahead(clock: float, asked: float, answered: float) -> float:
    """The smallest skew consistent with a clock read between `asked` and `answered`.

    Latency must not count as skew: an engine without a swarm leader takes 20 s to answer.
    """
    return clock - min(max(clock, asked), answered)


def with_network(facts: Sequence[HostFacts], hosts: Mapping[str, HostSpec], stack: str) -> tuple[HostFacts, ...]:
    """Probe the network between the reachable hosts, and add the results to `facts`. Needs the client image on each."""
    names = [one.name for one in facts if one.problem is None]

    def probe(name: str) -> dict[str, Any]:
        others = {other: hosts[other].address for other in names if other != name}
        prober = ContainerDescription(
            image=CLIENT_IMAGE,
            command=["python3", "-c", Path(network_probe.__file__).read_text(), name, hosts[name].address, json.dumps(others)],
            labels=owned_objects.labels(PURPOSE, stack),
            user=ROOT,
            capabilities=["NET_RAW"],
            network="host",
        )
        try:
            found: dict[str, Any] = json.loads(run_container(docker_client(hosts[name].docker), prober))
        except APIError as error:  # with userns-remap, for example
            raise Undetermined(f"the network of host {name} cannot be probed: {error.explanation or error}") from None
        return found

    with ThreadPoolExecutor(max(1, len(names))) as pool:
        found = dict(zip(names, pool.map(probe, names), strict=True))
    return tuple(replace(one, **_connections(one.name, found)) if one.name in found else one for one in facts)


def _connections(name: str, found: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    """Combine the ports that a host found closed with the packets that its peers did not receive from it."""
    blocked = {other: (*found[name]["closed"][other], *found[other]["missing"][name]) for other in sorted(found) if other != name}
    return {"has_address": found[name]["has_address"], "blocked": {other: what for other, what in blocked.items() if what}}


def find_host_problems(facts: Sequence[HostFacts], plan: Plan) -> Iterator[HostProblem]:
    """Yield the problems that would make `up` fail or cause trouble later. Pure."""
    answering = [one for one in facts if one.problem is None]
    for one in facts:
        if one.problem is not None:
            docker_host = plan.spec.hosts[one.name].docker
            yield HostProblem(one.name, one.problem, f"`docker -H {docker_host} info` must work without a question")
    for one in answering:
        yield from _own_problems(one, plan)
    yield from _mixed_versions(answering)
    yield from _identities(answering, plan)
    yield from _firewalls(answering)
    swarms = {one.swarm for one in answering}
    members = {member for one in answering for member in one.members}
    if removed := [one.name for one in answering if one.lacks_leader and members and one.member not in members]:
        for name in removed:
            leave = Remedy.DOCKER(plan.spec.hosts[name].docker, "swarm", "leave", "--force").command()
            remedy = f"to use it again, run `{leave}`, and then `{Remedy.JOIN_HOSTS(plan.stack).command()}`"
            yield HostProblem(name, "the swarm has removed it, as `hosts forget` does", remedy)
    elif any(one.lacks_leader for one in answering):
        yield HostProblem("", NO_LEADER, "start them, or open TCP 2377 between them")
    elif len(swarms) > 1 or "" in swarms:
        for one in answering:
            if one.swarm_state != "inactive" and not one.swarm:
                leave = f"docker -H {plan.spec.hosts[one.name].docker} swarm leave --force"
                remedy = f"run `docker node promote` for it on a manager, or `{leave}`"
                yield HostProblem(one.name, "its engine is in a swarm that it does not manage", remedy)
        yield HostProblem("", "the hosts have no common swarm", f"run {Remedy.JOIN_HOSTS(plan.stack).command()}")


def _version(facts: HostFacts) -> tuple[int, ...]:
    return tuple(int(part) for part in facts.version.split(".")[:2] if part.isdigit())


def _mixed_versions(answering: Sequence[HostFacts]) -> Iterator[HostProblem]:
    newer = ", ".join(one.name for one in answering if _version(one) >= SWARM_VOLUMES)
    for one in answering:
        if newer and OLDEST_ENGINE <= _version(one) < SWARM_VOLUMES:
            text = f"its Docker engine is {one.version}, so removing a volume on {newer} fails while it leads the swarm"
            yield HostProblem(one.name, text, "install Docker 23 or newer")


def _own_problems(facts: HostFacts, plan: Plan) -> Iterator[HostProblem]:
    name = facts.name
    if _version(facts) < OLDEST_ENGINE:
        yield HostProblem(name, f"its Docker engine is {facts.version}", "install 20.10 or newer")
    for setting in facts.against_swarm:
        yield HostProblem(name, f"its Docker engine uses {setting}, which rules out a swarm", NOT_WITH_SWARM[setting])
    if facts.counts_as_down:
        text = "its Docker engine answers, but the swarm takes it for down, so its containers cannot start"
        yield HostProblem(name, text, "if that lasts for a minute, run `systemctl restart docker` there")
    if abs(facts.clock_seconds) > CLOCK_SECONDS:
        yield HostProblem(name, f"its clock differs by {facts.clock_seconds:+.0f} s from this machine's", "start NTP on both")
    needed = plan.on_host(name).memory_total_bytes
    if needed > facts.memory_bytes:
        text = f"its nodes may use {format_bytes(needed)}, but it has {format_bytes(facts.memory_bytes)}"
        yield HostProblem(name, text, "lower memory.maxmemory, or add hosts")


def _identities(answering: Sequence[HostFacts], plan: Plan) -> Iterator[HostProblem]:
    first: dict[str, str] = {}
    for one in answering:
        if one.member and (other := first.setdefault(one.member, one.name)) != one.name:
            yield HostProblem(one.name, f"it is the same machine as {other}", "name each machine once")
        elif not one.has_address:
            address = plan.spec.hosts[one.name].address
            yield HostProblem(one.name, f"{address} is not an address of this machine", f"correct hosts.{one.name}.address")


def _firewalls(answering: Sequence[HostFacts]) -> Iterator[HostProblem]:
    found = {one.name for one in answering if one.has_address}
    for one in answering:
        for other, blocked in one.blocked.items():
            ports = [what for what in blocked if what != network_probe.LARGE]
            if other in found and ports:
                text = f"it cannot reach {other} at {', '.join(ports)}"
                yield HostProblem(one.name, text, "open TCP 2377 and 7946, UDP 7946 and 4789 between the hosts")
            elif other in found:
                text = f"packets of 1,500 bytes to {other} get lost, so large values will"
                yield HostProblem(one.name, text, "give its network interface the MTU that the network between the hosts has")
