"""Which primary serves which slot of a cluster now, and which slots nobody serves, two claim, or are in mid-move. Pure."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from topologies.errors import CheckFailed, InvalidInput, Unreachable
from topologies.health.observing.observation import ClusterView, Observation
from topologies.health.observing.shards import LiveShard, live_shards
from topologies.remedies import Remedy
from topologies.servers.replies import SLOT_COUNT, ClusterNode, Slots, format_slots, ranges_of, slot_total, slots_in, uncovered
from topologies.spec.server_bugs import ServerBug
from topologies.stack.inventory import Inventory


@dataclass(frozen=True)
class HalfMovedSlot:
    """A slot on its way from one shard to another, which both are named by their primaries."""

    slot: int
    source: str
    target: str


@dataclass(frozen=True)
class ClusterSlots:
    """Who serves which slot, from one observation; shards are named by their present primaries.

    `followed_before` tells whom nodes followed when they were last seen as replicas, for who looks more than once.
    """

    inventory: Inventory
    observation: Observation
    followed_before: Mapping[str, str] = field(default_factory=dict)

    @cached_property
    def views(self) -> dict[str, ClusterView]:
        """What each data node that answers says about the cluster."""
        return {node.name: view for node in self.inventory.data_nodes if (view := self._view(node.name))}

    @cached_property
    def shard_of(self) -> dict[str, LiveShard]:
        """The shard that each data node is in now."""
        return {name: shard for shard in live_shards(self.observation, self.inventory).values() for name in shard.nodes}

    @cached_property
    def unanswered(self) -> dict[str, list[ClusterNode]]:
        """What the nodes that answer say about every cluster id that no node answered with."""
        own = {view.my_id for view in self.views.values()}
        found: dict[str, list[ClusterNode]] = {}
        for view in self.views.values():
            for line in view.others:
                if line.node_id not in own:
                    found.setdefault(line.node_id, []).append(line)
        return dict(sorted(found.items()))

    @cached_property
    def primaries(self) -> tuple[str, ...]:
        """Names of the primaries that answer, in the order of the inventory."""
        return tuple(name for name, view in self.views.items() if view.me.is_primary)

    @cached_property
    def unserved(self) -> Slots:
        """Slots that no primary that answers claims."""
        return uncovered(self.views[name].slots for name in self.primaries)

    @cached_property
    def _claims(self) -> tuple[dict[int, str], frozenset[int]]:
        """Owner by slot, and slots with a second claim; the claim with the higher epoch counts, as in the cluster itself."""
        owners: dict[int, str] = {}
        claimed_twice: set[int] = set()
        for name in sorted(self.primaries, key=lambda name: self.views[name].me.config_epoch):
            for slot in slots_in(self.views[name].slots):
                if slot in owners:
                    claimed_twice.add(slot)
                owners[slot] = name
        return owners, frozenset(claimed_twice)

    @property
    def owners(self) -> Mapping[int, str]:
        """The primary that serves each slot."""
        return self._claims[0]

    @property
    def claimed_twice(self) -> frozenset[int]:
        """Slots that a second primary claims too."""
        claims = sum(slot_total(self.views[name].slots) for name in self.primaries)
        return self._claims[1] if claims + slot_total(self.unserved) > SLOT_COUNT else frozenset()

    @cached_property
    def open_marks(self) -> tuple[tuple[str, int], ...]:
        """Node and slot of every MIGRATING or IMPORTING mark, also of stale ones."""
        return tuple((name, mark.slot) for name in self.primaries for mark in self.views[name].open_slots)

    @cached_property
    def half_moved(self) -> tuple[HalfMovedSlot, ...]:
        """Slots that are in mid-move by their marks."""
        found: dict[int, HalfMovedSlot] = {}
        for name in self.primaries:
            for mark in self.views[name].open_slots:
                other, owner = self.name_of(mark.other), self.owners.get(mark.slot)
                if mark.state == "migrating" and owner == name and other:
                    found[mark.slot] = HalfMovedSlot(mark.slot, name, other)
                elif mark.state == "importing" and owner not in (None, name) and mark.slot not in found:
                    found[mark.slot] = HalfMovedSlot(mark.slot, str(owner), name)
        return tuple(found.values())

    def slots_of(self, primary: str) -> list[int]:
        return [slot for slot, owner in self.owners.items() if owner == primary]

    def node_id(self, name: str) -> str:
        """The cluster's id of a node that answers; raises Unreachable."""
        view = self._view(name)
        if view is None:
            raise Unreachable(f"{name} does not answer: {self.observation.of(name).problem or 'its cluster state is unknown'}")
        return view.my_id

    def name_of(self, node_id: str) -> str | None:
        """The name of the node with this id, also when it is down and others still list it."""
        for node in self.observation.nodes:
            if node.cluster and node.cluster.my_id == node_id:
                return node.name
        for node in self.observation.nodes:
            line = node.cluster.knows(node_id) if node.cluster else None
            entry = self.inventory.at(line.address, line.port) if line else None
            if entry:
                return entry.name
        return None

    def current_primary_for(self, name: str) -> str:
        """The present primary in the place of a former one: itself, who took over from it, or whom it follows now.

        A primary that returns follows whoever takes its last slot, which need not be its successor.
        Raises Unreachable when nobody has taken over (yet).
        """
        view = self._view(name)
        successors = [primary for primary in self.primaries if self.followed_before.get(primary) == name]
        if name in self.primaries:
            return next((primary for primary in (name, *successors) if self.views[primary].slots), name)
        if len(successors) == 1:
            return successors[0]
        if view is not None and view.me.primary_id and (primary := self.name_of(view.me.primary_id)):
            followed = self._view(primary)
            if followed is not None and followed.me.is_primary:
                return primary
        if view is None and (primary_now := self.shard_of[name].primary) in self.primaries:
            return str(primary_now)
        raise Unreachable(f"nobody serves in the place of {name} now")

    def replicas_of(self, primary: str) -> tuple[str, ...]:
        node_id = self.node_id(primary)
        return tuple(
            n.name for n in self.inventory.data_nodes if (v := self._view(n.name)) is not None and v.me.primary_id == node_id
        )

    def followed_now(self) -> dict[str, str]:
        """Whom each replica that answers follows, by name."""
        return {replica: primary for primary in self.primaries for replica in self.replicas_of(primary)}

    def affected_by(self, bug: ServerBug, names: Iterable[str]) -> list[str]:
        """Those of the nodes that answer, and whose exact version has the bug."""
        servers = {name: self.observation.of(name).info for name in names}
        return [name for name, info in servers.items() if info and bug.affects(info.engine, info.version)]

    def _view(self, name: str) -> ClusterView | None:
        return self.observation.of(name).cluster


def cluster_slots(observation: Observation, inventory: Inventory) -> ClusterSlots:
    """What an observation says about slots; raises InvalidInput when the stack is no cluster."""
    if inventory.topology != "cluster":
        raise InvalidInput(f"stack {inventory.stack} is of topology {inventory.topology}: only a cluster has slots")
    return ClusterSlots(inventory, observation)


def require_all_slots(slots: ClusterSlots) -> None:
    """Raise CheckFailed or Unreachable unless every slot is served by exactly one primary that answers."""
    stack = slots.inventory.stack
    if slots.unserved:
        raise Unreachable(
            f"slots {format_slots(slots.unserved)} of stack {stack} are served by no primary that answers",
            Remedy.PLAN_REPAIR(stack, when="to see what is wrong"),
        )
    if slots.claimed_twice:
        raise CheckFailed(
            f"slots {format_slots(ranges_of(slots.claimed_twice))} of stack {stack} are claimed by two primaries; nothing was "
            "moved",
            Remedy.PLAN_REPAIR(stack),
        )
