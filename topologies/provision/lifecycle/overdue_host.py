"""Forgets a Docker host that has been away for longer than the spec allows: `hosts forget --if-due`, for cron.

Nobody watches this, so every doubt means that nothing is done. The other hosts are the witnesses: their swarm knows since when
the host has been down, and their nodes know whether they still hear from it.
"""

from collections.abc import Iterator

from topologies.docker.engine.docker_client import clients_or_errors
from topologies.docker.swarm.membership import seconds_down
from topologies.errors import CheckFailed, ExitCode, InvalidInput, Unreachable
from topologies.health.diagnosing.hosts import silent_host_names
from topologies.health.observing.observation import Observation, observe_stack
from topologies.health.observing.shards import live_shards
from topologies.provision.lifecycle.host_changes import forget, without_copy
from topologies.remedies import Remedy, advised
from topologies.spec.durations import words_of
from topologies.stack.inventory import Inventory
from topologies.stack.stack import Stack
from topologies.util.progress import Report


def forget_if_due(stack: Stack, report: Report = print) -> int:
    """Returns one of our exit codes. Raises ToolkitError if a host is away and it is not safe to forget it."""
    access = stack.access()
    inventory, spec = access.inventory, access.inventory.declared
    grace = spec.healing.forget_after_seconds
    if grace is None:
        raise InvalidInput(
            advised(
                f"stack {stack} does not say how long a host may be away; add `healing.forget_after_seconds` to its spec",
                Remedy.UP(stack, "--set", "healing.forget_after_seconds=10m", when="to set it without an edit"),
            )
        )
    engines = clients_or_errors({name: spec.hosts[name] for name in inventory.docker_hosts})
    away = [name for name, found in engines.items() if isinstance(found, Unreachable)]
    if not away:
        report("nothing is due")
        return ExitCode.OK
    observation, status = observe_stack(access), Remedy.STATUS(stack)
    if len(missing := {*away, *silent_host_names(observation, inventory)}) > 1:
        raise Unreachable(
            f"hosts {' and '.join(sorted(missing))} do not answer, so this machine may be the one that is cut off. "
            f"Nothing was changed",
            status,
        )
    (host,) = away
    seconds = seconds_down(next(found for name, found in engines.items() if name != host), spec.hosts[host].address)
    if seconds is not None and seconds < grace:
        report(f"host {host} has been away for {words_of(seconds)}; its nodes are recreated after {words_of(grace)}")
        return ExitCode.OK
    if seconds is None or any(_signs_of_life(observation, inventory, host)):
        report(f"host {host} does not answer this machine, but the other hosts have not lost it; nothing is due")
        return ExitCode.OK
    if obstacle := loss_of_forgetting(observation, inventory, host):
        raise CheckFailed(f"host {host} is overdue, but {obstacle}, so a person must decide. Nothing was changed", status)
    report(f"host {host} has been away for more than {words_of(grace)}, so its nodes are recreated on the other hosts")
    return forget(stack, host, report=report)


def _signs_of_life(observation: Observation, inventory: Inventory, host: str) -> Iterator[str]:
    """Nodes on `host` that answer, or that still replicate with a node elsewhere. Pure."""
    there = {node.address: node.name for node in inventory.nodes if node.docker_host == host}
    for node in observation.answering:
        heard = [inventory.node(node.name).address]
        if link := node.replication:
            heard += [link.primary_address or ""] if link.link_up else []
            heard += [replica.address for replica in link.replicas]
        yield from (there[address] for address in heard if address in there)


def loss_of_forgetting(observation: Observation, inventory: Inventory, host: str) -> str | None:
    """Why going on without `host` might lose writes. A consent in the spec does not count here. Pure."""
    if only := tuple(without_copy(observation, inventory, host)):
        return f"no other host has the data of {', '.join(only)}"
    if observation.is_standby:
        return None
    leaderless = [str(shard.number) for shard in live_shards(observation, inventory).values() if not shard.primary]
    return f"no replica has taken over shard {', '.join(leaderless)}" if leaderless else None
