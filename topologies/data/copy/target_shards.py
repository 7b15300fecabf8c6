"""Where keys are copied to: the present primaries of a stack, and connections that take commands ready for the wire."""

from binascii import crc_hqx
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from redis.crc import REDIS_CLUSTER_HASH_SLOTS, key_slot

from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.health.observing.observation import observe_fleet
from topologies.health.observing.parameters import MEMORY_LIMITS, declared_limits
from topologies.health.observing.slots import cluster_slots, require_all_slots
from topologies.remedies import Remedy
from topologies.servers.capacity import more_memory
from topologies.servers.key_connection import KeyLink, RawCommand
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import info_fields
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access, NodeEntry

PRIMARY_CHANGED = (
    "MOVED", "ASK", "TRYAGAIN", "NOREPLICAS", "You can't write against", "Hash slot not served", "cluster is down",
    "MASTER is down",
)  # fmt: skip
"""Parts of errors after which another node is the primary, or will be soon. redis-py removes the code from most errors."""
REPLY_BYTES = 1 << 16
HASH_TAG = ord("{")


class TargetMoved(Unreachable):
    """The node is not the primary of a key any more, or gone: find the present primaries, and go on there."""


@dataclass(frozen=True)
class TargetShards:
    """Primaries by name; `owners` maps slots to them, and is empty where there is only one."""

    primaries: tuple[str, ...]
    owners: Mapping[int, str] = field(default_factory=dict)

    def node_of(self, key: bytes) -> str:
        """The name of the primary that a key belongs to."""
        return self.owners[key_slot(key)] if self.owners else self.primaries[0]

    def split(self, keys: Iterable[bytes]) -> dict[str, list[bytes]]:
        """Keys by the name of their primary. Most keys have no hash tag, and `key_slot` takes twice as long as their checksum."""
        groups: dict[str, list[bytes]] = defaultdict(list)
        owners = self.owners
        for key in keys:
            is_plain = owners and HASH_TAG not in key
            groups[owners[crc_hqx(key, 0) % REDIS_CLUSTER_HASH_SLOTS] if is_plain else self.node_of(key)].append(key)
        return groups


def find_targets(access: Access) -> TargetShards:
    """The present primaries; raises Unreachable or CheckFailed unless every slot, or the one primary, is served."""
    inventory = access.inventory
    with Fleet(access, inventory.data_nodes) as fleet:
        observation = observe_fleet(fleet, inventory)
    if inventory.topology == "cluster":
        slots = cluster_slots(observation, inventory)
        require_all_slots(slots)
        return TargetShards(tuple(name for name in slots.primaries if slots.slots_of(name)), dict(slots.owners))
    primaries = tuple(node.name for node in observation.nodes if node.is_primary and not node.is_unplaced)
    if len(primaries) != 1:
        raise CheckFailed(
            f"stack {inventory.stack} has {len(primaries)} primaries that answer ({', '.join(primaries) or 'none'}) and needs "
            "one",
            Remedy.STATUS(inventory.stack),
        )
    return TargetShards(primaries)


class TargetConnection(KeyLink):
    """A connection to a primary that sends commands and reads their replies later."""

    def __init__(self, access: Access, node: NodeEntry, user: str = "admin") -> None:
        super().__init__(access, node, user)
        self._inventory = access.inventory
        self._waiting = 0

    def select(self, database: int) -> None:
        """Change to another database of the server, after the replies to earlier commands."""
        self.settle()
        super().select(database)

    def push(self, commands: bytes, count: int) -> None:
        """Send commands, after the replies to earlier ones."""
        self.settle()
        if not count:
            return
        try:
            with self._socket_lock:
                self._connection.send_packed_command([commands], check_health=False)
        except Exception as error:
            self._lost(error)
        self._waiting = count

    def ask_here(self, commands: list[RawCommand]) -> list[Any]:
        """As `raw`, in the database that was selected last."""
        return self.raw(commands, self._database)

    def settle(self) -> None:
        """Read all replies. Raises TargetMoved when the node is not the primary any more, CheckFailed for other errors.

        Every reply is one line, so lines are counted: redis-py would take as long as the servers themselves.
        """
        problem: Refused | None = None
        rest = b""
        try:
            while self._waiting:
                with self._socket_lock:
                    data = self._connection._sock.recv(REPLY_BYTES)
                if not data:
                    raise ConnectionError("it closed the connection")
                *lines, rest = (rest + data).split(b"\r\n")
                self._waiting -= len(lines)
                errors = (Refused(line[1:].decode(errors="replace")) for line in lines if line.startswith(b"-"))
                problem = problem or next(errors, None)
        except Exception as error:
            self._lost(error)
        if problem is not None:
            raise self.refusal(problem)

    def refusal(self, problem: Refused) -> ToolkitError:
        """What an error of the server means for the copy."""
        text = str(problem)
        if any(part in text for part in PRIMARY_CHANGED):
            return TargetMoved(f"{self.node.name}: {text}")
        if "maxmemory" in text:
            return CheckFailed(
                f"{self.node.name} is full", more_memory(self._inventory.stack, self._inventory.declared.memory.maxmemory)
            )
        if "DUMP payload" in text:
            return CheckFailed(f"{self.node.name} cannot read what a newer engine wrote ({text}); use an engine as new as that")
        return CheckFailed(f"{self.node.name} refused a key: {text}")

    def info(self, section: str) -> dict[str, str]:
        answer: object = self.ask("INFO", section)
        return info_fields(answer.decode(errors="replace") if isinstance(answer, bytes) else str(answer))

    def _lost(self, error: Exception) -> None:
        self._waiting = 0
        self.close()
        raise TargetMoved(f"{self.node.name} is gone: {error}") from None


def connect(access: Access, shards: TargetShards, unlimited: bool = False) -> dict[str, TargetConnection]:
    """A connection to each primary, after each has shown that it is the stack's own.

    With `unlimited`, the servers lose their memory limits, so that they neither evict nor refuse anything during the copy. The
    declared limits come back when the stack is opened again (`converge.closed_nodes`).
    """
    targets = {name: TargetConnection(access, access.inventory.node(name)) for name in shards.primaries}
    try:
        for target in targets.values():
            target.ensure_ours()
            for name in declared_limits(access.inventory) if unlimited else ():
                target.ask("CONFIG", "SET", name, MEMORY_LIMITS[name])
    except BaseException:
        disconnect(targets)
        raise
    return targets


def disconnect(targets: Mapping[str, TargetConnection]) -> None:
    for target in targets.values():
        target.close()
