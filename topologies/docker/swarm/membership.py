"""Joins the Docker hosts of a stack to one swarm, whose overlay network connects their containers. No Swarm service is used."""

import math
from collections.abc import Collection, Iterable, Mapping
from datetime import datetime
from typing import Any

from docker.errors import APIError

from topologies.docker.engine.docker_client import clients_or_errors
from topologies.docker.engine.engine_state import NO_LEADER, lacks_leader, managed_swarm
from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.remedies import Advice, Remedy, advised, by_hand, joined
from topologies.spec.fields.stack import HostSpec
from topologies.util.progress import Report
from topologies.util.waiting import Deadline, wait_until

PORT = 2377
ADDRESS_POOL = ["10.214.0.0/16"]
"""For Swarm's own networks. Its default, 10.0.0.0/8, often hides the network between the hosts."""
SUBNET_BITS = 24
DOWN = "down"
NOTICED_SECONDS = 60.0
"""The managers take a host for lost after some missed heartbeats, about 15 s."""
LEADER_SECONDS = 30.0
READY_SECONDS = 60.0
POLL_SECONDS = 0.5
NOT_WITH_SWARM = {
    "live-restore": 'set "live-restore": false in /etc/docker/daemon.json there, and run `systemctl reload docker`',
    "the nftables firewall back end": 'set "firewall-backend": "iptables" in /etc/docker/daemon.json there, and restart Docker',
}
"""Settings with which an engine refuses a swarm, and their remedies."""


def settings_against_swarm(info: Mapping[str, Any]) -> tuple[str, ...]:
    """Those of NOT_WITH_SWARM that an engine has, by `docker info`. Pure.

    A reload can switch live-restore on in a swarm, and the engine then fails at its next start. One that is in a swarm with
    nftables has a version that allows it.
    """
    has_nftables = str((info.get("FirewallBackend") or {}).get("Driver")).startswith("nftables")
    is_outside = (info.get("Swarm") or {}).get("LocalNodeState") == "inactive"
    present = (info.get("LiveRestoreEnabled"), has_nftables and is_outside)
    return tuple(setting for setting, is_present in zip(NOT_WITH_SWARM, present, strict=True) if is_present)


def join_hosts(hosts: Mapping[str, HostSpec], report: Report) -> None:
    """Make every host a manager of one swarm: of the one that some of them have, or of a new one.

    Hosts that do not answer are left out when there is a swarm already: a machine may be lost. Else raises Unreachable. Raises
    CheckFailed when a host is in another swarm or cannot join.
    """
    found = clients_or_errors(hosts)
    clients: Mapping[str, Any] = {name: client for name, client in found.items() if not isinstance(client, Unreachable)}
    states = {name: client.info() for name, client in clients.items()}
    swarms = {name: swarm for name, info in states.items() if (swarm := managed_swarm(info))}
    silent = [advised(f"host {name}: ", error) for name, error in found.items() if isinstance(error, Unreachable)]
    if silent and not swarms:
        raise Unreachable(joined("; ", silent))
    for line in silent:
        report(f"left out: {line!s}")
    if len(set(swarms.values())) > 1:
        listed = ", ".join(swarms)
        raise CheckFailed(
            f"{listed} manage different swarms", Remedy.DOCKER(None, "swarm", "leave", "--force", when="on all of them but one")
        )
    _require_joinable(hosts, clients, states)
    name = first = next(iter(swarms), next(iter(clients)))
    try:
        if not swarms:
            clients[first].api.init_swarm(hosts[first].address, default_addr_pool=ADDRESS_POOL, subnet_size=SUBNET_BITS)
            report(f"{first} has started a swarm")
        token = clients[first].api.inspect_swarm()["JoinTokens"]["Manager"]
        for name in clients:
            if name not in swarms and name != first:
                if managed_swarm(clients[name].info()):  # only now
                    raise CheckFailed(f"{name} is the same machine as one of the others; name each machine once in hosts")
                clients[name].api.join_swarm([f"{hosts[first].address}:{PORT}"], token, advertise_addr=hosts[name].address)
                report(f"{name} has joined")
    except APIError as error:
        raise _join_failure(name, states[name], error) from None
    _await_ready(clients[first], len(clients))
    for member in outdated_members(clients[first].api.nodes(), {host.address for host in hosts.values()}):
        _remove(clients[first], member)
        report(f"the swarm has forgotten what {_address(member)} was before: the machine or its Docker data is another one now")


def _require_joinable(hosts: Mapping[str, HostSpec], clients: Mapping[str, Any], states: Mapping[str, Any]) -> None:
    """Raises CheckFailed unless each host manages a swarm that has a leader, or is in none."""
    if removed := removed_hosts(clients, states):
        raise CheckFailed(*rejoining(removed[0], hosts[removed[0]]), Remedy.JOIN_HOSTS(when="after that"))
    if any(map(lacks_leader, states.values())):
        raise CheckFailed(f"{NO_LEADER}; start them, or open TCP 2377 between them")
    for name, info in states.items():
        if not managed_swarm(info) and info["Swarm"]["LocalNodeState"] != "inactive":
            raise CheckFailed(
                f"host {name} is in a swarm that it does not manage; promote it to a manager there",
                Remedy.DOCKER(hosts[name].docker, "swarm", "leave", "--force", when="to take it out instead"),
            )


def removed_hosts(clients: Mapping[str, Any], infos: Mapping[str, Mapping[str, Any]]) -> list[str]:
    """The hosts that the swarm has removed, by `docker info` of each. Nobody tells them so: they only miss a leader."""
    leaderless = {name: info["Swarm"]["NodeID"] for name, info in infos.items() if lacks_leader(info)}
    manager = next((clients[name] for name, info in infos.items() if managed_swarm(info)), None)
    if not leaderless or manager is None:
        return []
    members = {member["ID"] for member in manager.api.nodes()}
    return [name for name, member in leaderless.items() if member not in members]


def rejoining(name: str, host: HostSpec) -> tuple[str, Advice]:
    """Why a removed host must leave the swarm before it can join again, and the command."""
    return f"the swarm has removed host {name}, as `hosts forget` does", Remedy.DOCKER(host.docker, "swarm", "leave", "--force")


def _join_failure(host: str, info: Mapping[str, Any], error: APIError) -> ToolkitError:
    if settings := settings_against_swarm(info):
        remedies = (by_hand(NOT_WITH_SWARM[setting]) for setting in settings)
        return CheckFailed(
            f"host {host} cannot be in a swarm, because its Docker engine uses {' and '.join(settings)}", *remedies
        )
    return Unreachable(f"the swarm could not be formed: {error.explanation or error}; run the same command again")


def remove_host(others: Mapping[str, HostSpec], lost: HostSpec) -> None:
    """Have the swarm forget a manager that is lost for good. It may be forgotten already, if it is drained.

    Raises CheckFailed while the others still see it, or when it may have another address in the swarm; ToolkitError when none of
    the others can do that.
    """
    clients: list[Any] = [found for found in clients_or_errors(others).values() if not isinstance(found, Unreachable)]
    if not clients:
        raise Unreachable(f"none of {', '.join(others)} answers")
    try:
        await_leader(clients[:1])
        if (member := _await_lost(clients[0], lost.address)) is not None:
            _remove(clients[0], member)
        elif not lost.drained:
            known = {client.info()["Swarm"]["NodeID"] for client in clients} | {host.address for host in others.values()}
            if found := unknown_managers(clients[0].api.nodes(), known):
                listed = " or ".join(map(_address, found))
                raise CheckFailed(
                    f"the swarm has no manager at {lost.address}, but {listed} may be the lost host: set its `address` in the "
                    "spec to that one, or `drained: true` if none of them is, then run the same command again"
                )
    except APIError as error:
        raise Unreachable(f"the swarm still has the host at {lost.address}: {error.explanation or error}; try again") from None


def seconds_down(client: Any, address: str) -> float | None:
    """For how long the swarm has known the host at `address` to be down, by the swarm's clock; None while it is not down.

    A new leader starts to count again. A host that the swarm has forgotten counts as down for ever. Raises Unreachable.
    """
    try:
        await_leader([client])  # the lost host may have been the leader
        member = {_address(one): one for one in client.api.nodes()}.get(address)
        now = datetime.fromisoformat(client.info()["SystemTime"])
    except APIError as error:
        raise Unreachable(f"the other hosts cannot say whether {address} is down: {error.explanation or error}") from None
    if member is None:
        return math.inf
    return (now - datetime.fromisoformat(member["UpdatedAt"])).total_seconds() if member["Status"]["State"] == DOWN else None


def unknown_managers(members: Iterable[Mapping[str, Any]], known: Collection[str]) -> list[Mapping[str, Any]]:
    """Managers of which neither the id nor the address is `known`. Whoever formed the swarm may have chosen the address. Pure."""
    return [one for one in members if "ManagerStatus" in one and not {one["ID"], _address(one)} & {*known}]


def _remove(client: Any, member: Mapping[str, Any]) -> None:
    client.api.update_node(member["ID"], member["Version"]["Index"], {**member["Spec"], "Role": "worker"})
    deadline = Deadline("the managers to agree on the demotion", NOTICED_SECONDS, POLL_SECONDS)
    while "ManagerStatus" in client.api.inspect_node(member["ID"]) and deadline.pause():
        pass
    client.api.remove_node(member["ID"], force=True)


def _address(member: Mapping[str, Any]) -> str:
    """The address of a machine. A `forget` that was killed has left a worker of a manager."""
    manager = str((member.get("ManagerStatus") or {}).get("Addr", "")).rpartition(":")[0]
    return manager or str(member["Status"].get("Addr", ""))


def outdated_members(members: Iterable[Mapping[str, Any]], addresses: Collection[str]) -> list[Mapping[str, Any]]:
    """Managers that are down, and at whose address another one answers. They would count for the majority. Pure."""
    ready = {_address(one) for one in members if one["Status"]["State"] != DOWN}
    return [one for one in members if one["Status"]["State"] == DOWN and _address(one) in ready & {*addresses}]


def _await_lost(client: Any, address: str) -> dict[str, Any] | None:
    """The member at an address, once the others have noticed that it is gone; None without one. Raises CheckFailed."""
    deadline = Deadline(f"the other hosts to miss {address}", NOTICED_SECONDS, POLL_SECONDS)
    while (member := {_address(one): one for one in client.api.nodes()}.get(address)) and member["Status"]["State"] != DOWN:
        if not deadline.pause():
            raise CheckFailed(f"the other hosts still see {address}, so it is not lost")
    return member


def await_leader(clients: Iterable[Any]) -> None:
    """Wait while the managers elect a leader, which takes some seconds after hosts were started, but not for too long."""
    deadline = Deadline("a leader of the swarm", LEADER_SECONDS, POLL_SECONDS)
    for client in clients:
        while (info := client.info())["Swarm"]["ControlAvailable"] and not managed_swarm(info) and deadline.pause():
            pass


def _await_ready(client: Any, count: int) -> None:
    """Wait until the managers see each other. Raises CheckFailed."""

    def missing() -> str | None:
        try:
            members = client.api.nodes()
        except APIError as error:  # no leader yet
            return str(error.explanation or error)
        ready = [one for one in members if one["Status"]["State"] == "ready" and "ManagerStatus" in one]
        # With two at one address, nobody has missed the former member there yet.
        return None if len({*map(_address, ready)}) == len(ready) >= count else f"{len(ready)} of {count} hosts are ready"

    remedy = "open TCP 2377 and 7946, UDP 7946 and 4789 between them"
    wait_until("the hosts that have joined to see each other", missing, READY_SECONDS, POLL_SECONDS, remedy=remedy)
