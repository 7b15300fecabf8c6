"""Waits until a server has written its files, lets it write a snapshot, and switches its append-only file on or off."""

import threading
from collections.abc import Callable, Collection
from dataclasses import dataclass

from topologies.docker.containers.node_containers import DATA, Containers
from topologies.errors import CheckFailed, ToolkitError, Undetermined
from topologies.health.observing.data_work import STALL_SECONDS
from topologies.health.observing.observation import observe_fleet
from topologies.health.observing.shards import live_shards
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields, text
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

POLL_SECONDS = 0.1
OTHER_CHILD = ("Background save already in progress", "Another child process is active")
"""Refusals of BGSAVE that pass. A save point can come after INFO, which also omits the child of Valkey's slot migration."""
APPEND_ONLY = "appendonly"
SET_LOG_ASIDE = (
    f"cd {DATA} && if [ -e appendonlydir ]; then mkdir -p unused && rm -rf unused/appendonlydir && mv appendonlydir unused/; fi"
)
"""What the node's next start would do (topologies/node/data_files.sh). Until then, the old log would date the node's data."""


@dataclass(frozen=True)
class Files:
    """What INFO tells about a server's files; `is_busy` while a child process writes one or is about to.

    `is_rewriting`: what it writes is the append-only file.
    """

    append_only: bool
    is_busy: bool
    is_rewriting: bool
    rewrite_ok: bool
    save_ok: bool
    progress: int = 0


def files(info: str) -> Files:
    """Read INFO persistence. A server retries a failed first rewrite without end, so such a scheduled retry does not count."""
    fields = info_fields(info)
    rewrite_ok = fields.get("aof_last_bgrewrite_status") == "ok"
    is_retry = not rewrite_ok and fields.get("rdb_bgsave_in_progress") != "1"
    rewriting = ("aof_rewrite_in_progress",) if is_retry else ("aof_rewrite_in_progress", "aof_rewrite_scheduled")
    busy = (*rewriting, "rdb_bgsave_in_progress", "async_loading", "loading")
    return Files(
        append_only=fields.get("aof_enabled") == "1",
        is_busy=any(fields.get(name) == "1" for name in busy),
        is_rewriting=any(fields.get(name) == "1" for name in rewriting),
        rewrite_ok=rewrite_ok,
        save_ok=fields.get("rdb_last_bgsave_status") == "ok",
        progress=int(fields.get("loading_loaded_bytes") or fields.get("current_save_keys_processed", "0")),
    )


def await_idle(link: Link) -> Files:
    """Until no child of the server writes a file, nor is about to."""
    return _await(link, lambda found: not found.is_busy)


def await_rewritten(link: Link) -> Files:
    """Until no child of the server writes its append-only file, nor is about to."""
    return _await(link, lambda found: not found.is_rewriting)


def _await(link: Link, has_ended: Callable[[Files], bool]) -> Files:
    deadline = Deadline(f"{link.node.name} to make progress with its files", STALL_SECONDS, POLL_SECONDS)
    best = 0
    while not has_ended(found := files(text(link.ask("INFO", "persistence")))):
        if found.progress > best:
            best = found.progress
            deadline.restart()
        if not deadline.pause(found):
            raise Undetermined(deadline.timeout_message)
    return found


def save_snapshot(link: Link) -> bool:
    """Let a server write all its data into a snapshot; returns whether that has worked."""
    deadline = Deadline(f"{link.node.name} to begin a snapshot", STALL_SECONDS, POLL_SECONDS)
    while True:
        await_idle(link)
        try:
            link.ask("BGSAVE")
        except Refused as refusal:
            if not str(refusal).startswith(OTHER_CHILD) or not deadline.pause(refusal):
                raise
        else:
            return await_idle(link).save_ok


def save_anew(link: Link) -> None:
    """Let a server write the files that it would start from. Raises CheckFailed if that fails."""
    if await_idle(link).append_only:
        link.ask("BGREWRITEAOF")
        is_saved = await_rewritten(link).rewrite_ok
    else:
        is_saved = save_snapshot(link)
    if not is_saved:
        raise CheckFailed(f"{link.node.name} has its data only in memory, and cannot write new files (is its disk full?)")


def switch_log_on(link: Link) -> None:
    """The server writes the file from its memory; until that has worked, what it noted is still `no`."""
    await_idle(link)
    link.ask("CONFIG", "SET", APPEND_ONLY, "yes")
    if not await_idle(link).rewrite_ok:
        link.ask("CONFIG", "SET", APPEND_ONLY, "no")
        raise CheckFailed(f"{link.node.name} could not write its append-only file (is its disk full?); it is off again")
    link.ask("CONFIG", "REWRITE")


def switch_log_off(link: Link, inventory: Inventory) -> None:
    """First a snapshot, while the file is still written; without snapshots nothing is to be kept."""
    if inventory.parameters["data"].get("save") and not save_snapshot(link):
        raise CheckFailed(f"{link.node.name} could not write a snapshot (is its disk full?); its append-only file stays on")
    link.ask("CONFIG", "SET", APPEND_ONLY, "no")
    link.ask("CONFIG", "REWRITE")
    Containers(inventory).run(link.node, SET_LOG_ASIDE)


def require_snapshots(fleet: Fleet, names: Collection[str], stack: str, done: str) -> None:
    """Let these nodes write a snapshot. Raises CheckFailed if one fails; its message begins with what is `done`."""
    answers = fleet.each(save_snapshot, names, seconds=threading.TIMEOUT_MAX / 2)  # each fails when it makes no progress
    for name, answer in answers.items():
        if answer is not True:
            reason = str(answer) if isinstance(answer, ToolkitError) else "BGSAVE has failed"
            raise CheckFailed(
                f"{done}, but {name} has not saved a snapshot: {reason}", Remedy.STATUS(stack, when="to see what helps")
            )


def save_copied_keys(access: Access, report: Report) -> None:
    """With `policy: rdb`, put copied keys on disk. A power cut before the next save point would take the copy back."""
    inventory = access.inventory
    if inventory.declared.persistence.policy != "rdb":
        return
    report("saving snapshots, so that the copied keys survive a power cut")
    with Fleet(access, inventory.data_nodes) as fleet:
        observation = observe_fleet(fleet, inventory)
        names = {node.name for node in observation.answering}
        for shard in live_shards(observation, inventory).values():
            if not shard.primary:  # only a replica may be silent: it copies its primary when it returns
                names.update(shard.nodes)
        require_snapshots(fleet, sorted(names), inventory.stack, "the keys are copied")
