"""What servers have in their files: waits until they are written, and lets servers write a snapshot."""

import shlex
import threading
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any

from topologies.docker.containers.node_containers import Containers, run_script
from topologies.errors import ToolkitError, Undetermined
from topologies.health.observing.data_work import STALL_SECONDS
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields, text
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util.waiting import Deadline

"""Longest time for writing all data of a node once."""
POLL_SECONDS = 0.1
_KEYS_IN_MEMORY_ALONE = """(
[ "$(sed -n 's/^appendonly //p' /data/server.conf 2>/dev/null | tail -n 1)" != yes ] || exit 0
cat /proc/[0-9]*/comm 2>/dev/null | grep -q 'server$' || exit 0
. "$config/node.env"; shared=${config%/*}/$KIND; . "$scripts/common.sh"
case $(me INFO keyspace) in
    *db[0-9]*) [ "$(me CONFIG GET save)" != save ] || echo 'has keys in memory alone' ;;
    '# Keyspace'*) ;;
    *) echo 'does not answer, and writes no append-only file' ;;
esac
)"""
"""Runs in the container of a node, with its own passwords. A server that has save points writes a snapshot when it stops."""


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
    await_idle(link)
    link.ask("BGSAVE")
    return await_idle(link).save_ok


def save_changes(fleet: Fleet, inventory: Inventory, observation: Observation, names: Collection[str]) -> Observation:
    """Let those of the nodes `names` write a snapshot that have changes in memory alone; returns how the stack is after that.

    They also save when they stop; but on a full disk that fails, and Docker kills them after the stop timeout. A
    server whose append-only file was switched off by hand also notes that: its next start would load the outdated file.
    """
    due = [name for name in names if _has_unsaved_changes(observation, name) or _has_left_its_log(observation, inventory, name)]
    if not due:
        return observation

    def save(link: Link) -> None:
        link.ensure_ours()
        if save_snapshot(link) and _has_left_its_log(observation, inventory, link.node.name):
            link.ask("CONFIG", "REWRITE")

    for answer in fleet.each(save, due, seconds=threading.TIMEOUT_MAX / 2).values():  # each fails when it stands still
        if isinstance(answer, ToolkitError):
            raise answer
    return observe_fleet(fleet, inventory)


def _has_left_its_log(observation: Observation, inventory: Inventory, name: str) -> bool:
    state = observation.of(name)
    is_off = state.info is not None and not state.info.persistence.aof_enabled and not state.forgets_at_stop
    return is_off and inventory.parameters["data"]["appendonly"] == "yes"


def _has_unsaved_changes(observation: Observation, name: str) -> bool:
    state = observation.of(name)
    own = state.info.persistence if state.info else None
    return bool(own and own.changes_since_save and not own.aof_enabled and not state.forgets_at_stop)


def may_hide_changes(containers: Containers, node: NodeEntry) -> bool:
    """Whether a data node that answers nobody here may have changes in memory alone: it runs, and no file will have them."""
    found = containers.inspect(node)
    return found is not None and containers.has_run_for_long(node) and bool(containers.run(node, _loss_script(found)))


def loss_without_state(container: Any) -> str | None:
    """What would be lost with a data node of which only Docker's `container` is known; None when its files have everything.

    Raises docker's APIError.
    """
    code, found = run_script(container, _loss_script(container.attrs))
    return found or (None if code == 0 else f"cannot be asked (code {code})")


def _loss_script(container: Mapping[str, Any]) -> str:
    """For the container of a node, by its inspection."""
    start, config, *tls = container["Config"]["Cmd"]
    variables = {"config": config, "scripts": start.rpartition("/")[0], "TLS": "".join(tls)}
    return " ".join(f"{name}={shlex.quote(text)}" for name, text in variables.items()) + f"\n{_KEYS_IN_MEMORY_ALONE}"
