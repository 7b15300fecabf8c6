"""Lock and journal of a move of slots, kept in the cluster itself: one hash that exists only while a move is under way.

Any machine can read who moves slots, from where to where, and which are half moved, and can continue when that process has
died. The lock is a lease on the server's clock. Each write checks in the same step that the writer still holds the lock. The
key lives in database 0, in a slot like any other: it moves with its slot, and it is replicated and persisted. The scripts run
on a full node too (`allow-oom`), because that is when slots have to move.
"""

import contextlib
import json
import os
import secrets
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from topologies.errors import Busy, InvalidInput, ToolkitError, Unreachable
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.operations.reshard.lease import KEY, is_valid
from topologies.operations.reshard.slot_plan import Move
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import Reply, Slots, items, ranges_of, slots_in, text
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access, Inventory
from topologies.stack.runs import is_dead, this_run
from topologies.util import real_time as time
from topologies.util.addresses import split_address
from topologies.util.user_name import user_name
from topologies.util.waiting import Deadline

LEASE_SECONDS = 10.0
RENEW_SECONDS = 2.0
VERSION = 1
POLL_SECONDS = 0.1
REDIRECTS = 8
NOT_SERVED = ("cluster is down", "slot not served", "good replicas to write")
"""How servers refuse a write to a slot that nobody serves, or whose primary has just come back (topologies/node/confirm.sh).
redis-py removes the code CLUSTERDOWN from the message."""
REPLICA_MS = 50
"""How long a journal write waits for a replica. On timeout the move continues, as ordinary writes would."""

_HEAD = """#!lua flags=allow-oom
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local key, token, lease = KEYS[1], ARGV[1], tonumber(ARGV[2])
local holder, till = redis.call('HGET', key, 'token'), tonumber(redis.call('HGET', key, 'until') or '0')
"""
LOCK = (
    _HEAD
    + """
if holder and holder ~= '' and holder ~= token and till > now and holder ~= ARGV[4] then
  return {'busy', redis.call('HGET', key, 'holder'), till - now, holder}
end
redis.call('HSET', key, 'token', token, 'until', now + lease, 'holder', ARGV[3])
return {'taken', redis.call('HGET', key, 'journal') or '', redis.call('HGET', key, 'open') or '[]'}
"""
)
WRITE = (
    _HEAD
    + """
if not holder then return 'gone' end
if holder ~= token then return 'lost' end
redis.call('HSET', key, 'until', now + lease, unpack(ARGV, 3))
return 'written'
"""
)
UNLOCK = (
    _HEAD
    + """
if holder ~= token then return 'lost' end
if ARGV[3] == 'end' or redis.call('HEXISTS', key, 'journal') == 0 then redis.call('DEL', key)
else redis.call('HSET', key, 'token', '', 'until', '0') end
return 'left'
"""
)


@dataclass(frozen=True)
class JournalEntry:
    """The plan of a reshard. `placement` and `origin` map each of its slots to the new and the old primary.

    `settings` are parameters that were changed for the time of the move: node, parameter, and the value to restore.
    `followed` is the primary of each replica when the move began, by which any process finds the successor of a primary.
    `denials` are node and user of each right to MSETEX that was taken away for the time of the move (`msetex.py`).
    """

    by: str
    since: str
    goal: str
    placement: Mapping[int, str]
    origin: Mapping[int, str]
    settings: tuple[tuple[str, str, str], ...] = ()
    followed: Mapping[str, str] = field(default_factory=dict)
    denials: tuple[tuple[str, str], ...] = ()

    def dump(self) -> str:
        return json.dumps(
            {
                "version": VERSION,
                "by": self.by,
                "since": self.since,
                "goal": self.goal,
                "placement": _ranges_by_primary(self.placement),
                "origin": _ranges_by_primary(self.origin),
                "settings": self.settings,
                "followed": self.followed,
                "denials": self.denials,
            }
        )

    @classmethod
    def load(cls, written: str) -> "JournalEntry":
        """Raises InvalidInput for the journal of another release."""
        data = json.loads(written)
        if data.get("version") != VERSION:
            raise InvalidInput(f"the journal in key {KEY} has version {data.get('version')}, this release reads {VERSION}")
        settings = tuple((node, name, value) for node, name, value in data["settings"])
        placement, origin = _primary_by_slot(data["placement"]), _primary_by_slot(data["origin"])
        denials = tuple((node, user) for node, user in data.get("denials", ()))
        return cls(data["by"], data["since"], data["goal"], placement, origin, settings, data.get("followed", {}), denials)


def _ranges_by_primary(placement: Mapping[int, str]) -> dict[str, Slots]:
    return {name: ranges_of(s for s, at in placement.items() if at == name) for name in sorted(set(placement.values()))}


def _primary_by_slot(ranges: Mapping[str, Any]) -> dict[int, str]:
    return {slot: name for name, parts in ranges.items() for slot in slots_in(parts)}


@dataclass(frozen=True)
class JournalState:
    """The journal at one moment. `entry` is None when no move is under way; `half_moved` are the slots that were opened last."""

    entry: JournalEntry | None
    half_moved: tuple[Move, ...]
    holder: str | None


def timestamp() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


class Journal:
    """The journal of one stack, used by one process. Its methods may be called from several threads."""

    def __init__(self, fleet: Fleet, inventory: Inventory) -> None:
        self._fleet = fleet
        self._inventory = inventory
        self._at: str = inventory.data_nodes[0].name
        self._token = f"{this_run()}:{secrets.token_hex(4)}"
        self._mutex = threading.Lock()
        self._half_moved: dict[int, Move] = {}
        self._fields: dict[str, str] = {}
        self._renewed: float | None = None
        self.holder = f"{user_name()} on {socket.gethostname()} (process {os.getpid()})"

    def start_at(self, observation: Observation) -> None:
        """Send the next journal command to a primary that serves keys, if any. A blank one cannot say where the journal is."""
        primaries = (node for node in observation.nodes if node.is_primary and not (node.is_unplaced or node.loading))
        self._at = next((node.name for node in primaries if node.cluster is None or node.cluster.slots), self._at)

    def read(self) -> JournalState:
        """The journal now; needs no lock."""
        fields = self._read_fields()
        return _state(fields.get("journal", ""), fields.get("open", "[]"), fields.get("holder") if fields.get("token") else None)

    def stopped_move(self) -> JournalEntry | None:
        """The move in the journal, if no process continues it; needs no lock."""
        fields = self._read_fields()
        if not fields.get("journal"):
            return None
        is_leased = is_valid(fields.get("until"), text(self._call("INFO", "server")))
        return None if is_leased and not is_dead(fields["token"].rpartition(":")[0]) else JournalEntry.load(fields["journal"])

    def _read_fields(self) -> dict[str, str]:
        flat = items(self._call("HGETALL", KEY))
        return {text(flat[i]): text(flat[i + 1]) for i in range(0, len(flat), 2)}

    def delete(self) -> None:
        """Delete the journal and its lock, even if another process holds it."""
        self._call("DEL", KEY)

    # The lock

    def lock(self) -> JournalState:
        """Take the lock; raises Busy with its holder. The lock of a dead process of this machine is taken over at once."""
        with self._mutex:
            answer = items(self._script(LOCK, self.holder, "-"))
            if answer[0] == "busy" and is_dead(text(answer[3]).rpartition(":")[0]):
                answer = items(self._script(LOCK, self.holder, text(answer[3])))
            if answer[0] == "busy":
                stack, seconds = self._inventory.stack, int(str(answer[2])) / 1000
                raise Busy(
                    f"slots of stack {stack} are being moved by {answer[1]}",
                    Remedy.RESUME_RESHARD(
                        stack, when="if that process is dead", first=f"wait {seconds:.0f} s for its lock to end"
                    ),
                )
            self._fields = {"journal": text(answer[1]), "open": text(answer[2])}
            state = _state(text(answer[1]), text(answer[2]), None)
            self._half_moved = dict(enumerate(state.half_moved))
            self._renewed = time.monotonic()
            return state

    def wait_for_lock(self, report: Callable[[str], None]) -> JournalState:
        """Take the lock, waiting up to one lease in case its holder has died. Raises Busy."""
        deadline = Deadline("the lock for moving slots", LEASE_SECONDS + 1, POLL_SECONDS)
        reported = False
        while True:
            try:
                return self.lock()
            except Busy as error:
                if not reported:
                    report(f"{error.message.reason}; waiting until that lock ends")
                reported = True
                if not deadline.pause():
                    raise

    def keep_lock(self) -> None:
        """Renew the lock, if this process has it, when that is due; raises Busy when another process took it."""
        if self._renewed is not None and time.monotonic() - self._renewed > RENEW_SECONDS:
            self._write()
            self._renewed = time.monotonic()

    def require_lock(self) -> None:
        """Renew the lock now; raises Busy when another process took it."""
        self._write()

    def unlock(self, delete: bool) -> None:
        """Release the lock; with `delete`, delete the journal too."""
        self._renewed = None
        with self._mutex:
            self._script(UNLOCK, "end" if delete else "keep")

    # Writes; they raise Busy if another process holds the lock

    def write(self, entry: JournalEntry) -> None:
        """Record the plan. Call it before moving any slot."""
        self._write("journal", entry.dump())

    def add_half_moved(self, move: Move) -> int:
        """Record slots before they are opened. Returns a handle for `remove_half_moved`."""
        with self._mutex:
            number = max(self._half_moved, default=-1) + 1
            self._half_moved[number] = move
        self._write_half_moved()
        return number

    @property
    def half_moved(self) -> tuple[Move, ...]:
        """Slots that may be half moved, as far as is known here."""
        with self._mutex:
            return tuple(self._half_moved.values())

    def remove_half_moved(self, number: int) -> None:
        """Mark slots as moved. This is persisted with the next change of the list, because a stale entry is harmless."""
        with self._mutex:
            self._half_moved.pop(number, None)

    def clear_half_moved(self) -> None:
        """Record that no slot is half moved."""
        with self._mutex:
            self._half_moved = {}
        self._write_half_moved()

    def _write_half_moved(self) -> None:
        """Read and write the list in one step, so that no thread overwrites a newer list with an older one."""
        with self._mutex:
            moves = [[move.source, move.target, move.ranges] for move in self._half_moved.values()]
            self._write_locked("open", json.dumps(moves))

    def _write(self, *fields: str) -> None:
        with self._mutex:
            self._write_locked(*fields)

    def _write_locked(self, *fields: str) -> None:
        """Write fields, and wait for a replica; without fields only the lock is renewed. The caller holds the mutex.

        The key is written anew when it is gone: an application may run FLUSHDB, and a full cache may evict it.
        """
        self._fields |= dict(zip(fields[::2], fields[1::2], strict=True))
        answer = self._script(WRITE, *(fields or ("holder", self.holder)))
        if answer == "gone" and items(self._script(LOCK, self.holder, "-"))[0] == "taken":
            answer = self._script(WRITE, *(word for name, value in self._fields.items() if value for word in (name, value)))
        if fields:
            self._wait_for_replica()
        if answer != "written":
            raise Busy(f"another process took the lock of stack {self._inventory.stack}; this one stopped")

    def _wait_for_replica(self) -> None:
        if self._inventory.replicas:
            with contextlib.suppress(ToolkitError):
                self._fleet.links[self._at].ask("WAIT", 1, REPLICA_MS)

    def _script(self, script: str, *arguments: str) -> Reply:
        return self._call("EVAL", script, 1, KEY, self._token, int(LEASE_SECONDS * 1000), *arguments)

    def _call(self, *command: str | int) -> Reply:
        """Send a command about the key to the primary that serves it, and follow redirections as a cluster client does."""
        asking = False
        for _ in range(REDIRECTS):
            link: Link = self._fleet.links[self._at]
            link.ensure_ours()
            reply = link.try_all([["ASKING"], command] if asking else [command])[-1]
            if not isinstance(reply, Refused):
                return reply
            code, _, rest = str(reply).partition(" ")
            if any(words in str(reply) for words in NOT_SERVED):
                raise Unreachable(
                    f"the slot of the journal ({KEY}) is not served: {reply}",
                    Remedy.PLAN_REPAIR(self._inventory.stack, when="to see why"),
                )
            if code not in ("MOVED", "ASK"):
                raise reply
            address, port = split_address(rest.split()[1])
            entry = self._inventory.at(address, port)
            if entry is None:
                raise Unreachable(f"the slot of the journal is served by {address}:{port}, which is no node of this stack")
            asking = code == "ASK"
            self._at = entry.name
        raise Unreachable(f"the slot of the journal was not found after {REDIRECTS} redirections")


@contextmanager
def no_moves(access: Access) -> Iterator[None]:
    """Hold the reshard lock while a cluster's data is replaced. Raises Busy if slots are being moved.

    If the journal's slot is not served, this runs without the lock: no reshard can run then either.
    """
    if access.inventory.topology != "cluster":
        yield
        return
    nodes = access.inventory.data_nodes
    with Fleet(access, nodes) as fleet:
        journal = Journal(fleet, access.inventory)
        journal.start_at(observe_fleet(fleet, access.inventory))
        state: JournalState | None = None
        try:
            state = journal.lock()
        except Busy:
            raise
        except ToolkitError:
            pass
        try:
            yield
        finally:
            if state is not None:
                with contextlib.suppress(ToolkitError):  # the servers may be stopped by now; the lock ends by itself
                    journal.unlock(delete=state.entry is None)


def discard_restored(access: Access) -> None:
    """Delete the journal that came with restored data: it names moves of the past, and perhaps nodes of another stack."""
    with Fleet(access, access.inventory.data_nodes) as fleet:
        journal = Journal(fleet, access.inventory)
        journal.start_at(observe_fleet(fleet, access.inventory))
        journal.delete()


def _state(journal: str, half_moved: str, holder: str | None) -> JournalState:
    moves = tuple(Move(source, target, slots_in(ranges)) for source, target, ranges in json.loads(half_moved))
    return JournalState(JournalEntry.load(journal) if journal else None, moves, holder)
