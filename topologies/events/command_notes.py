"""Notes on a stack's volumes who has run a command, how it has ended and what it has changed.

All work is done in threads that the process does not wait for when it ends, and every failure is only logged.
"""

import logging
import os
import secrets
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Thread
from typing import Any

from topologies.docker.engine.docker_client import docker_client
from topologies.events.event_files import FoundNode, append, find_nodes
from topologies.events.location import Location
from topologies.events.node_records import DOCKER_ERRORS, DOCKER_SECONDS
from topologies.events.preserve import preserve_causes, unsaved_alerts
from topologies.spec.changed_fields import changed_fields
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Inventory
from topologies.util.event_record import Record
from topologies.util.real_time import monotonic
from topologies.util.secret_text import masked
from topologies.util.user_name import user_name

VARIABLE = "REDIS_TOPOLOGIES_NOTED"
"""Tells Pulumi's providers that the command around them notes the update."""
WAIT_SECONDS = 5.0
"""The longest wait for a note, which needs a fraction of a second while any Docker host of the stack works."""
OTHER_HOSTS_SECONDS = 0.3
"""How long the other hosts may take once one has the note."""
MOST_CHANGES = 50
LONGEST_VALUE = 200

Filed = Sequence[tuple[str, Record]]
"""Records, each with the subject in whose file it belongs."""

log = logging.getLogger(__name__)


class CommandNote:
    """One command on one stack. `locate` is asked before and after it, unless `before` is known.

    `source` returns the spec file or the program's folder that the command applies.
    """

    def __init__(
        self,
        command: str,
        locate: Callable[[], Location],
        *,
        before: Location | None = None,
        source: Callable[[], Path] | None = None,
    ) -> None:
        self._source = source
        self._locate = locate
        self._before = before
        self._alerts: Record | None = None
        fields = {
            "id": secrets.token_hex(6),
            "command": command,
            "user": os.environ.get("SUDO_USER") or user_name(),
            "machine": socket.gethostname().partition(".")[0],
        }
        self._record = Record(time.time(), "command", fields=fields)

    def begin(self, may_remove_containers: bool) -> Thread:
        """Note the beginning, which is all that stays of a command that is killed. Returns at once."""

        def work() -> None:
            location = self._before = self._locate()
            _Delivery(location, [("commands", self._with(has_end=True))], only_running=True)
            if not may_remove_containers or location.inventory is None:
                return
            copying = [_in_background(partial(preserve_causes, location, address)) for address in location.engines.values()]
            self._alerts = unsaved_alerts(location)
            for thread in copying:
                thread.join()

        return _in_background(work)

    def end(self, exit_code: int | None) -> None:
        """Note the end, and wait until a host has the note."""

        def work() -> None:
            after = self._locate()
            before = self._before or after
            record = self._with(exit_code=exit_code, seconds=round(time.time() - self._record.at, 1))
            commit = git_commit(self._source()) if self._source else {}
            changes = describe_changes(before.spec, after.spec)
            record = replace(record, fields={**record.fields, **commit, **changes})
            records = [("commands", record)]
            if changes:  # They have a file of their own, so that routine commands cannot push them out.
                records.append(("changes", record))
            if self._alerts:
                records.append(("alerts", self._alerts))
            _Delivery(after if after.spec else before, records).wait()

        _in_background(work).join(WAIT_SECONDS)

    def note_without_end(self, subject: str) -> None:
        """Note a command whose exit code this process never sees, and wait until a host has the note."""
        records = [(subject, self._record)]
        _in_background(lambda: _Delivery(self._locate(), records, only_running=True).wait()).join(WAIT_SECONDS)

    def _with(self, **fields: Any) -> Record:
        return replace(self._record, fields={**self._record.fields, **fields})


def note_plain_update(before: Inventory | None, after: Inventory) -> None:
    """For Pulumi's provider: note a `pulumi up` that no command has started. Its exit code is not known there."""
    if not os.environ.get(VARIABLE):
        former = Location.of(before) if before else None
        CommandNote("pulumi up", partial(Location.of, after), before=former, source=Path.cwd).end(None)


def note_plain_destroy(inventory: Inventory) -> None:
    if not os.environ.get(VARIABLE):
        note = CommandNote("pulumi destroy", partial(Location.of, inventory))
        note.begin(may_remove_containers=True).join(WAIT_SECONDS)
        note.end(None)


class _Delivery:
    """Writes records to one data node of each Docker host, or to two nodes of an only host. It begins at once."""

    def __init__(self, location: Location, records: Filed, only_running: bool = False) -> None:
        self._location = location
        self._records = records
        self._only_running = only_running
        self._outcomes = SimpleQueue[bool]()
        for address in location.engines.values():
            _in_background(partial(self._deliver, address))

    def wait(self) -> None:
        """Wait for all hosts, but only briefly for the others once one has the records."""
        deadline = monotonic() + WAIT_SECONDS
        for _ in self._location.engines:
            try:
                is_written = self._outcomes.get(timeout=max(0.0, deadline - monotonic()))
            except Empty:
                return
            if is_written:
                deadline = min(deadline, monotonic() + OTHER_HOSTS_SECONDS)

    def _deliver(self, address: str) -> None:
        copies = 0
        try:
            with closing(docker_client(address, DOCKER_SECONDS)) as client:
                copies = self._write(client)
        finally:
            self._outcomes.put(copies > 0)

    def _write(self, client: Any) -> int:
        location = self._location
        nodes = [node for node in find_nodes(client, location) if not node.is_sentinel]
        candidates = [node for node in nodes if node.is_running]
        if not (candidates or self._only_running):
            candidates = nodes[:1]  # Each of these needs a container of its own.
        wanted = 2 if len(location.engines) == 1 else 1
        engine = location.inventory.engine if location.inventory else None
        written: list[FoundNode] = []

        def write(node: FoundNode) -> None:
            try:
                append(client, location.stack, node, self._records, engine)
            except DOCKER_ERRORS as error:
                log.info("%s has no note of this command: %s", node.name, error)
            else:
                written.append(node)

        writers = [_in_background(partial(write, node)) for node in candidates[:wanted]]
        for writer in writers:
            writer.join()
        if len(written) < wanted < len(candidates):
            write(candidates[wanted])
        return len(written)


def _in_background(work: Callable[[], object]) -> Thread:
    def guarded() -> None:
        try:
            work()
        except Exception:
            log.info("an event was not noted", exc_info=True)

    thread = Thread(target=guarded, daemon=True)
    thread.start()
    return thread


def describe_changes(before: Spec | None, after: Spec | None) -> dict[str, Any]:
    """The fields of a record for a change of the deployed spec, whose secrets are hidden. Pure."""
    changed = changed_fields(before, after) if before and after else []
    changes = [
        {
            "field": change.path[:LONGEST_VALUE],
            "old": masked(change.old)[:LONGEST_VALUE],
            "new": masked(change.new)[:LONGEST_VALUE],
        }
        for change in changed[:MOST_CHANGES]
    ]
    return {"changes": changes, "more_changes": len(changed) - len(changes)} if changes else {}


def git_commit(source: Path) -> dict[str, Any]:
    """The fields of a record for the commit of a spec file or a program's folder; none outside a repository."""
    is_file = source.is_file()
    untracked = ("--untracked-files=all", "--ignored") if is_file else ("--untracked-files=no",)
    command = ["git", "--no-optional-locks", "status", "--porcelain=v2", "--branch", *untracked, "--", str(source)]
    try:
        printed = subprocess.run(
            command, cwd=source.parent if is_file else source, capture_output=True, text=True, check=True, timeout=2
        ).stdout
    except (OSError, subprocess.SubprocessError) as error:
        log.info("the git commit of %s is unknown: %s", source, error)
        return {}
    lines = printed.splitlines()
    commit = lines[0].removeprefix("# branch.oid ")
    if commit == "(initial)":
        return {}
    return {"git_commit": commit, "has_uncommitted_edits": any(not line.startswith("#") for line in lines)}
