"""The main program of a stack's backup agent: makes backups by schedule, verifies and prunes them, and archives.

It runs in a container of its own, which `pulumi up` provides. Its request and code come through the configuration volume. When
they change, the agent ends and Docker starts it again.
"""

import hashlib
import json
import signal
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from threading import Thread

from topologies.backup.agent import metrics
from topologies.backup.agent.event_notes import keep_relaying, note_step
from topologies.backup.agent.tasks import AgentState, Step, Task
from topologies.backup.job.creation import create_with_lock
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import JobSetup, Prune, Verify
from topologies.backup.job.snapshot_copies import SnapshotCopies
from topologies.backup.point_in_time import archiver
from topologies.backup.repository import pruning, verification
from topologies.backup.repository.catalogue import LATEST
from topologies.backup.repository.home import AGENT_STATE, ALIVE, BackupHome
from topologies.backup.repository.stale_locks import job_is_alive
from topologies.errors import Busy, CheckFailed, ToolkitError

FOLDER = Path("/config/backup")
REQUEST = "request.json"
CODE = "code.b64"
POLL_SECONDS = 5.0

Clock = Callable[[], datetime]


def now() -> datetime:
    return datetime.now(UTC)


def main() -> None:
    """Follow the schedule, and archive, until the code or the request changes or the container stops."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    # restic sends it to the process that a lock names, to see whether that lives; the number may be from before a restart.
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    version = _version()
    try:
        job = JobContext(
            JobSetup.model_validate_json((FOLDER / REQUEST).read_text()), BackupHome(), _log, lambda _: ALIVE.touch(), ALIVE.touch
        )
    except ValueError as error:  # `status` shows the last line of the log
        sys.exit(f"its settings are not valid: {' '.join(str(error).splitlines()[1:3]) or error}")
    _save(job, _load(job).after_restart(now()))
    metrics.serve(job)
    if job.setup.inventory and job.setup.inventory.is_on_hosts:
        Thread(target=keep_relaying, args=(job.home.folder, job.access()), daemon=True).start()
    with job_is_alive(job.home), archiver.archiving(job, _log) if job.settings.point_in_time else nullcontext():
        while _version() == version:
            ALIVE.touch()
            work(job)
            time.sleep(POLL_SECONDS)


def work(job: JobContext, clock: Clock = now) -> None:
    """Do the steps that are due, each until it succeeds."""
    if job.settings.schedule is None:
        return
    state = _load(job).follow_schedule(job.settings.schedule, job.zone, clock())
    _save(job, state)
    while step := state.due(clock()):
        task = state.tasks[step]
        _save(job, state.with_task(step, Task(task.failures, reason=task.reason, running=True)))
        try:
            state = ACTIONS[step](job, state)
        except Busy as error:
            _log(f"{step} is postponed: {error!s}")
            state = state.with_task(step, task.postponed(clock()))
        except ToolkitError as error:
            _log(f"{step} failed: {error!s}")
            note_step(job.home.folder, step, error=str(error))
            state = state.with_task(step, task.failed(str(error), clock()))
        _save(job, state)


def _create(job: JobContext, state: AgentState) -> AgentState:
    made = create_with_lock(job, SnapshotCopies())
    _log(f"created backup {made.id}")
    note_step(job.home.folder, "create", made.id)
    return state.without("create").with_task("verify", Task()).with_task("prune", Task())


def _verify(job: JobContext, state: AgentState) -> AgentState:
    """Read the backup that was made last back. While it is damaged nothing is pruned; the catalogue and `status` say so."""
    made = job.home.status().get("last_success")
    try:
        done = verification.verify(job, Verify(made["id"] if made else LATEST))
    except CheckFailed as error:
        _log(str(error))
        note_step(job.home.folder, "verify", made["id"] if made else "", str(error))
        return state.without("verify", "prune")
    note_step(job.home.folder, "verify", done.id)
    return replace(state.without("verify"), just_verified=done.id)


def _prune(job: JobContext, state: AgentState) -> AgentState:
    decisions = pruning.prune(job, Prune(dry_run=False, just_verified=state.just_verified, is_scheduled=True))
    removed = [decision.id for decision in decisions if not decision.keep]
    _log(f"pruned {', '.join(removed) or 'nothing'}")
    return state.without("prune")


ACTIONS: Mapping[Step, Callable[[JobContext, AgentState], AgentState]] = {"create": _create, "verify": _verify, "prune": _prune}
"""What each step does; returns the state after it succeeded."""


def _load(job: JobContext) -> AgentState:
    return AgentState.of_data(job.home.read(AGENT_STATE))


def _save(job: JobContext, state: AgentState) -> None:
    data = state.to_data()
    if data != job.home.read(AGENT_STATE):
        job.home.write(AGENT_STATE, json.dumps(data))


def _log(line: object) -> None:
    print(now().isoformat(timespec="seconds"), line, flush=True)


def _version() -> str:
    """Changes with the code and the request."""
    return hashlib.sha256((FOLDER / CODE).read_bytes() + (FOLDER / REQUEST).read_bytes()).hexdigest()
