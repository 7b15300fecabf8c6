"""Keys that a primary holds in slots which it neither owns nor imports.

A Redis with atomic slot migration hides them from every command but DBSIZE and INFO. Its clusters have only database 0.
After such a migration, it *trims* the keys that it has given away: at once, or gradually while a client has tracking on or a
module listens, as current Search and TimeSeries do. Search also delays the trim until its running queries have ended.
"""

from collections.abc import Callable
from contextlib import closing
from typing import Any

from topologies.errors import Undetermined
from topologies.servers.key_connection import KeyLink, RawCommand
from topologies.servers.node_connections import Link
from topologies.servers.replies import SLOT_COUNT, cluster_nodes, info_fields, slots_in
from topologies.servers.server_connection import worked
from topologies.servers.slot_keys import COUNTED_SLOTS, count_keys
from topologies.stack.inventory import Access
from topologies.util.waiting import Deadline

TRIM_SECONDS = 60.0
LONGEST_DELAY = "search-_max-trim-delay-ms"
DELAY_MARGIN_SECONDS = 3.0
AWAITING_TRIM = "return (redis.call('INFO', 'keyspace'):match('db0:keys=(%d+)') or 0) - redis.call('DBSIZE')"
"""Only INFO counts the keys whose trim has not ended."""
HIDDEN = f"""
local hidden = redis.call('DBSIZE')
for slot = 0, {SLOT_COUNT - 1} do hidden = hidden - redis.call('CLUSTER', 'COUNTKEYSINSLOT', slot) end
return hidden
"""


def await_trim(link: Link, meanwhile: Callable[[], None] = lambda: None) -> None:
    """Wait while a server deletes keys of slots that it has given away. Raises Undetermined when that makes no progress."""
    _await_delayed_trim(link, meanwhile)
    deadline, last = Deadline(f"{link.node.name} to delete the keys that it has given away", TRIM_SECONDS), None
    while True:
        answer: Any = link.ask("CLUSTER", "INFO")
        fields = info_fields(answer.decode() if isinstance(answer, bytes) else answer)
        trim = {name: value for name, value in fields.items() if "active_trim" in name}
        if trim.get("cluster_slot_migration_active_trim_running", "0") == "0":
            return
        if trim != last:
            deadline.restart()
        last = trim
        meanwhile()
        if not deadline.pause("it deletes none, as during a pause of writes"):
            raise Undetermined(deadline.timeout_message)


def _await_delayed_trim(link: Link, meanwhile: Callable[[], None]) -> None:
    """CLUSTER INFO does not show a trim that Search delays. One that outlasts the longest delay is running."""
    setting: Any = link.ask("CONFIG", "GET", LONGEST_DELAY)
    if not setting:
        return
    deadline = Deadline("Search to allow the trim", int(setting[1]) / 1000 + DELAY_MARGIN_SECONDS)
    while link.ask("EVAL", AWAITING_TRIM, 0) and deadline.pause():
        meanwhile()


def count_all_keys(access: Access, name: str) -> dict[int, int]:
    """Keys by slot of a primary, whether it owns the slot or not."""
    with closing(KeyLink(access, access.inventory.node(name))) as link:
        hidden = count_hidden_keys(link)  # first, because it waits for keys that the server is about to delete
        return count_keys(link, range(SLOT_COUNT)) | hidden


def count_hidden_keys(link: KeyLink) -> dict[int, int]:
    """Count hidden keys by slot. Each slot is marked as importing within a transaction, so clients never see the mark."""
    await_trim(link)
    if not worked(link.raw([("EVAL", HIDDEN, 0)])[0]):
        return {}
    nodes = cluster_nodes(worked(link.raw([("CLUSTER", "NODES")])[0]).decode())
    me = next(node for node in nodes if "myself" in node.flags)
    source = next((node for node in nodes if node.is_primary and node is not me), me)
    foreign = sorted({*range(SLOT_COUNT)} - {*slots_in(me.slots)} - {mark.slot for mark in me.open_slots})
    counts = {}
    for start in range(0, len(foreign), COUNTED_SLOTS):
        group = foreign[start : start + COUNTED_SLOTS]
        commands = [command for slot in group for command in _count_while_importing(slot, source.node_id)]
        replies = worked(link.raw([("MULTI",), *commands, ("EXEC",)])[-1])
        counts.update({slot: count for slot, count in zip(group, replies[1::3], strict=True) if count})
    return counts


def _count_while_importing(slot: int, source_id: str) -> tuple[RawCommand, ...]:
    """The commands that mark a slot as importing, count its keys and clear the mark.

    The server refuses both SETSLOTs during an atomic migration of the slot, whose keys are not misplaced.
    """
    mark = ("CLUSTER", "SETSLOT", slot)
    return (*mark, "IMPORTING", source_id), ("CLUSTER", "COUNTKEYSINSLOT", slot), (*mark, "STABLE")
