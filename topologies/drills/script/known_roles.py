"""Which nodes of a stack were last seen as primaries, and with which slots."""

from collections.abc import Sequence

from redis.crc import key_slot

from topologies.drills import steady_state
from topologies.drills.faults.targets import Roles
from topologies.errors import UsageError
from topologies.health.observing.observation import observe_stack
from topologies.stack.inventory import Access

Key = str | bytes | None


class KnownRoles:
    """A shard whose primary does not answer keeps its last known primary and slots."""

    def __init__(self, access: Access) -> None:
        self._access = access
        self._slots: dict[int, Sequence[tuple[int, int]]] = {}
        self.roles = Roles(access.inventory, {node.shard: node.name for node in access.inventory.data_nodes if node.member == 1})

    @property
    def serving(self) -> Roles:
        """The roles without primaries that a reshard has emptied, which neither vote nor fail over."""
        primaries = {shard: name for shard, name in self.roles.primaries.items() if shard in self._slots or not self._slots}
        return Roles(self.roles.inventory, primaries)

    def refresh(self) -> None:
        observation = observe_stack(self._access)
        found = steady_state.current_roles(observation, self._access.inventory)
        self.roles = Roles(found.inventory, {**self.roles.primaries, **found.primaries})
        silent = {shard: slots for shard, slots in self._slots.items() if shard not in found.primaries}
        self._slots = {**silent, **steady_state.current_slots(observation, self._access.inventory)}

    def note_primary(self, shard: int, name: str) -> None:
        self.roles = Roles(self.roles.inventory, {**self.roles.primaries, shard: name})

    def shard_of(self, key: Key) -> int:
        """Return the shard that holds `key`; without a key, the first one that has slots."""
        if key is None or not self._slots:
            return min(self._slots, default=1)
        slot = key_slot(key.encode() if isinstance(key, str) else key)
        for shard, ranges in self._slots.items():
            if any(first <= slot <= last for first, last in ranges):
                return shard
        raise UsageError(f"no node serves the key {key!r} at the moment; call wait_until_healthy() first")
