"""Keeps a replica that lacks moved keys from taking the place of their target.

A source deletes keys as soon as the target has them, however old they are. So a move starts only while the target's replicas are
in sync, and ends only when they have caught up. A replica that stalls in between takes no more commands. Hence all of
them are barred from elections beforehand. When a target fails, the mover lifts the bar of each replica that lacks no moved key.
"""

from collections.abc import Callable, Collection, Iterable, Mapping

from topologies.errors import Unreachable
from topologies.health.observing.data_work import DataWork
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.slot_plan import Move
from topologies.remedies import Message, Remedy, advised
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import items, slots_in
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

NO_FAILOVER = "cluster-replica-no-failover"
"""It stops only automatic failover. A switchover still works, and waits for the replica's offset."""
POLL_SECONDS = 0.01


def absent_replicas(cluster: ClusterSlots, targets: Iterable[str]) -> dict[str, str]:
    """The nodes in the shards of these primaries that do not answer or are not in sync, each with a sentence. Pure.

    A node that the cluster has forgotten is about to leave, and does not count.
    """
    absent = {}
    for target in targets:
        known = (cluster.inventory.at(line.address, line.port) for line in cluster.views[target].others)
        members = {node.name for node in known if node}
        for name in cluster.shard_of[target].replicas:
            if name in members and name not in cluster.views:
                absent[name] = f"{name}, in the shard of {target}, does not answer"
        for name in cluster.replicas_of(target):
            link = cluster.observation.of(name).replication
            if link is None or not link.link_up:
                absent[name] = f"{name} is not in sync with its primary {target}"
            elif cluster.observation.of(name).missing_keys:
                absent[name] = f"{name} lacks keys of its primary {target}"
    return absent


def await_in_sync(
    cluster: ClusterSlots, targets: Collection[str], observe: Callable[[], ClusterSlots], seconds: float, report: Report
) -> dict[str, str]:
    """Wait until the replicas have all that their targets held when `cluster` was observed, or make no progress for `seconds`.

    Returns those that lack something, each with a sentence. Raises Unreachable when a target fails meanwhile.
    """
    needed = {target: _offset(cluster, target) for target in targets}
    deadline = Deadline("the replicas of the targets", seconds, POLL_SECONDS)
    work = DataWork(report)
    least_lag: dict[str, int] = {}
    while True:
        if failed := [target for target in targets if target not in cluster.primaries]:
            raise Unreachable(f"{', '.join(failed)} failed or was replaced before its replicas were in sync")
        lags = {name: needed[target] - _offset(cluster, name) for target in targets for name in cluster.replicas_of(target)}
        lacking = {name: f"{name} is {lag:,} bytes behind its primary" for name, lag in lags.items() if lag > 0}
        lacking |= absent_replicas(cluster, targets)
        if not lacking:
            return {}
        closer = {name: lag for name, lag in lags.items() if name in lacking and lag < least_lag.get(name, lag + 1)}
        least_lag |= closer
        if work.advances(cluster.observation) or closer:
            deadline.restart()
        if not deadline.pause(", ".join(lacking)):
            return lacking
        cluster = observe()


def one_copy_refusal(lacking: Mapping[str, str], stack: str) -> Message:
    return advised(
        f"moved keys would have only one copy, because {'; '.join(lacking.values())}",
        Remedy.UP(stack, when="to bring the replicas back"),
    )


def one_copy_risk(lacking: Mapping[str, str], stack: str) -> Message:
    return advised(
        f"moved keys lack a copy, because {'; '.join(lacking.values())}. That shard may have no automatic failover",
        Remedy.UP(stack, when="to bring the replicas back"),
    )


def barred_nodes(cluster: ClusterSlots) -> list[str]:
    """The nodes that answer, and do not stand for election. Pure.

    One that is marked as lacking keys is barred for that reason, until `up` has repaired it.
    """
    barred = [name for name, view in cluster.views.items() if "nofailover" in view.me.flags]
    return [name for name in barred if not cluster.observation.of(name).missing_keys]


class ElectionBar:
    """Bars the replicas of targets from elections, and knows for one run how far each must have come."""

    def __init__(self, fleet: Fleet, report: Report) -> None:
        self._fleet = fleet
        self._report = report
        self._needed: dict[str, tuple[str, int]] = {}
        """By barred replica, its target and the offset of that target after the last moved key."""

    def impose(self, cluster: ClusterSlots, targets: Iterable[str]) -> None:
        """Bar the replicas that answer. No migration may be running."""
        barred = barred_nodes(cluster)
        for target in targets:
            for name in cluster.replicas_of(target):
                self._needed[name] = (target, _offset(cluster, target))
                if name not in barred:
                    self._set(name, "yes")

    def note_arrival(self, moves: Iterable[Move]) -> None:
        """Record the offsets that the replicas need after an atomic migration."""
        for target in {move.target for move in moves}:
            role, offset, *_ = items(self._fleet.links[target].ask("ROLE"))
            if role != "master":
                raise Unreachable(f"{target} is no longer primary")
            for name, (primary, _) in self._needed.items():
                if primary == target:
                    self._needed[name] = (target, int(str(offset)))

    def keep(self, replicas: Iterable[str]) -> None:
        """These replicas lack moved keys, and only their live target can tell when they have caught up."""
        for name in replicas:
            self._needed.pop(name, None)

    def lift_where_target_failed(self, cluster: ClusterSlots, migrating: Collection[Move] = ()) -> bool:
        """Let the replicas of a silent target stand for election, unless they lack moved keys; returns whether there were any.

        `migrating` are atomic migrations of unknown outcome. They count as harmless while their slots have not changed hands.
        """
        has_lifted = False
        for name in barred_nodes(cluster):
            if name not in self._needed:
                continue
            target, offset = self._needed[name]
            if target in cluster.views or _offset(cluster, name) < offset:
                continue
            if all(_is_with_source(cluster, move, name) for move in migrating if move.target == target):
                self._set(name, "no")
                self._report(f"{target} does not answer; {name} lacks no moved key, and may take over")
                has_lifted = True
        return has_lifted

    def lift(self, cluster: ClusterSlots, lacking: Collection[str]) -> None:
        """Lift the bar of all primaries and their replicas, except for those that `await_in_sync` has found `lacking`."""
        barred = {*barred_nodes(cluster), *self._needed}
        for name in (*cluster.primaries, *cluster.followed_now()):
            if name in barred and name not in lacking:
                self._set(name, "no")

    def _set(self, name: str, value: str) -> None:
        self._fleet.links[name].ensure_ours()
        self._fleet.links[name].ask("CONFIG", "SET", NO_FAILOVER, value)


def _offset(cluster: ClusterSlots, name: str) -> int:
    link = cluster.observation.of(name).replication
    return link.offset if link else 0


def _is_with_source(cluster: ClusterSlots, move: Move, replica: str) -> bool:
    """Whether the source still owns the slots of a move, also in the eyes of the target's replica."""
    if move.source not in cluster.primaries:
        return False
    lines = (cluster.views[move.source].me, cluster.views[replica].knows(cluster.node_id(move.source)))
    return all(line is not None and set(move.slots) <= set(slots_in(line.slots)) for line in lines)
