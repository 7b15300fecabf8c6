"""Several Docker hosts: enough of them for what they are to survive, and what does not go together with them."""

import contextlib
from collections.abc import Iterator
from ipaddress import AddressValueError, IPv4Address, IPv4Network

from topologies.spec.field_paths import listed
from topologies.spec.fields.stack import LOOPBACK, Spec
from topologies.spec.host_names import HOST_NAME, LOCAL_HOST
from topologies.spec.majority_after_loss import survives_any_host
from topologies.spec.ports_and_subnets import OVERLAY_PREFIX
from topologies.spec.problems import NO_VALUE, SpecFinding, refuse, warn
from topologies.util.plural import plural

SMALLEST_MAJORITY = 3
"""Of fewer voters, none may be lost."""


def hosts(spec: Spec) -> Iterator[SpecFinding]:
    """Machines on which the nodes are spread."""
    if not spec.hosts:
        return
    yield from _names_and_addresses(spec)
    yield from _copies(spec)
    yield from _spare_host(spec)
    yield from _majority(spec)
    yield from _encryption_and_ports(spec)
    yield from _subnet(spec)


def _names_and_addresses(spec: Spec) -> Iterator[SpecFinding]:
    for name, host in spec.hosts.items():
        if not HOST_NAME.fullmatch(name) or name == LOCAL_HOST:
            remedy = f"use up to 20 lower-case letters, digits and hyphens, and not {LOCAL_HOST}"
            yield refuse("hosts", name, "which cannot be the name of a host", remedy)
            continue
        path = f"hosts.{name}.address"
        try:
            address = IPv4Address(host.address)
        except AddressValueError:
            yield refuse(path, host.address, "but is not an IPv4 address", "use one of that machine, for example 192.168.1.10")
            continue
        if address.is_loopback or address.is_unspecified:
            yield refuse(path, host.address, "but other machines cannot reach it there", "use one of its network")
    for field in ("address", "docker"):
        first: dict[str, str] = {}
        for name, value in ((name, str(getattr(host, field))) for name, host in spec.hosts.items()):
            if first.setdefault(value, name) != name:
                reason = f"which is also that of {first[value]}, so both would fail together"
                yield refuse(f"hosts.{name}.{field}", value, reason, "name each machine once")


def _copies(spec: Spec) -> Iterator[SpecFinding]:
    copies, machines = spec.replica_count + 1, sum(not host.drained for host in spec.hosts.values())
    if copies > machines and machines < len(spec.hosts):
        drained = ", ".join(name for name, host in spec.hosts.items() if host.drained)
        reason = f"leaves {plural(machines, 'machine')} without {drained}, which is drained, but a shard needs {copies}"
        yield refuse("hosts", NO_VALUE, reason, f"add {copies - machines}, or let {drained} have nodes again", "replicas")
    elif copies > machines:
        fewer = f", or use replicas {machines - 1}" if machines > 1 else ", or leave hosts out to have all nodes on one engine"
        reason = f"names {plural(machines, 'machine')}, but a primary and its replicas need {copies}, because none may share one"
        yield refuse("hosts", NO_VALUE, reason, f"add {copies - machines}{fewer}", "replicas")


def _spare_host(spec: Spec) -> Iterator[SpecFinding]:
    grace, copies = spec.healing.forget_after_seconds, spec.replica_count + 1
    if grace is not None and copies == sum(not host.drained for host in spec.hosts.values()):
        reason = f"but each of the {copies} hosts has a copy of every shard, so the nodes of a lost one have nowhere to go"
        yield warn("healing.forget_after_seconds", grace, reason, "add a host, or use fewer replicas", "hosts", "replicas")


def _majority(spec: Spec) -> Iterator[SpecFinding]:
    """Failovers need a majority of the primaries of a cluster, or of the sentinels."""
    field, voters, kind = {
        "cluster": ("shards", spec.shard_count, "primaries"),
        "sentinel": ("sentinel.count", spec.sentinel_count, "sentinels"),
    }.get(spec.topology, ("", 0, ""))
    machines, working = len(spec.hosts), sum(not host.drained for host in spec.hosts.values())
    if not voters or survives_any_host(voters, machines):
        if voters and working and not survives_any_host(voters, working):
            reason = f"leaves {working} with nodes, so the loss of one of them may stop all failovers until more have nodes again"
            yield warn("hosts", NO_VALUE, reason, "keep that time short", field)
        return
    if voters < SMALLEST_MAJORITY:
        yield refuse(field, voters, "so the loss of one host would leave no majority for a failover", "use 3 or 5", "hosts")
        return
    enough = next(count for count in range(machines, voters + 1) if survives_any_host(voters, count))
    others = [count for count in (voters - 1, voters + 1) if count >= SMALLEST_MAJORITY and survives_any_host(count, machines)]
    reason = (
        f"names {plural(machines, 'machine')}, so one would have {-(-voters // machines)} of {voters} {kind}, and its loss would "
        "leave no majority for a failover"
    )
    remedy = f"use {enough} hosts" + (f", or {field} {listed(others)}" if others else "")
    yield refuse("hosts", NO_VALUE, reason, remedy, field)


def _encryption_and_ports(spec: Spec) -> Iterator[SpecFinding]:
    if spec.tls.accepts_plaintext:
        reason = "but with hosts, passwords and data would cross the network between them in the clear"
        yield refuse("tls.mode", spec.tls.mode, reason, "use tls: required", "hosts")
    if not spec.network.publish:
        reason = "but with hosts, the published ports are the way to the nodes"
        yield refuse("network.publish", False, reason, "remove it", "hosts")
    if spec.network.address != LOOPBACK:
        reason = "but each of the hosts has its own"
        yield refuse("network.address", spec.network.address, reason, "remove it, and set hosts.NAME.address", "hosts")


def _subnet(spec: Spec) -> Iterator[SpecFinding]:
    subnet = spec.network.subnet
    with contextlib.suppress(ValueError):  # `network.py` says what is wrong with it
        if subnet and IPv4Network(subnet).prefixlen > OVERLAY_PREFIX:
            wider = IPv4Network(subnet).supernet(new_prefix=OVERLAY_PREFIX)
            reason = "but on several hosts, Docker needs addresses beside those of the nodes"
            yield refuse("network.subnet", subnet, reason, f"use {wider}, or leave it out", "hosts")
