"""Judges a stack's backups against its objectives, from the status that its agent and jobs recorded. Pure."""

__lazy_modules__ = ["topologies.backup.repository.suspect_backups"]

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import Any

from topologies.backup.agent.schedule import BACKUP_GRACE, REHEARSAL_GRACE, is_ahead, next_after, rehearsal_due
from topologies.backup.agent.tasks import AgentState, Step
from topologies.backup.docker_objects import agent_container
from topologies.backup.repository.failed_readings import ARCHIVE, CATALOGUE, INTEGRITY, failed_readings
from topologies.backup.repository.suspect_backups import explain_suspect
from topologies.remedies import Message, Remedy, advised
from topologies.spec.fields.backup import BackupSettings

SOLVED = "when that is solved"
SILENT_SECONDS = 60.0
"""The agent gives a sign of life every five seconds while it waits, and whenever data moves."""
SILENT_STEP_SECONDS = 3600.0
"""The limit during a step, because restic shows no progress while it prunes or retries."""


@dataclass(frozen=True)
class BackupHealth:
    """The health of a stack's backups. `problems` turn `status` red; `hints` do not.

    A problem that lasts until a command is run is a `Message` with that advice.
    """

    summary: str
    problems: tuple[str | Message, ...] = ()
    hints: tuple[str, ...] = ()


def judge(
    settings: BackupSettings, status: Mapping[str, Any], agent: Mapping[str, Any], archive: Mapping[str, Any], now: datetime,
    stack: str, zone: tzinfo | None = None, silent_seconds: float = 0.0,
) -> BackupHealth:  # fmt: skip
    """Judge backup health from the jobs' `status`, the `agent`'s schedule and the `archive`'s progress.

    `zone` is the time zone of the schedules. Containers know only the zone that came with their request.
    `silent_seconds` is the age of the agent's last sign of life.
    """
    problems: list[str | Message] = []
    hints = []
    success, failure = status.get("last_success"), status.get("last_failure")
    parts = [f"last {success['id']}, {age(now, success['at'])} old" if success else "none yet"]
    if settings.point_in_time:
        how_far, wrong = _archived(settings, archive, now)
        has_failed_check = ARCHIVE in failed_readings(status, settings.repository)
        parts.append("the archive has failed its last check" if has_failed_check else how_far)
        problems += wrong
    if agent.get("next"):
        parts.append(f"next {datetime.fromisoformat(agent['next']).isoformat(timespec='minutes')}")
    if failure:
        failed = f"the last backup failed {age(now, failure['at'])} ago: {failure['reason']}"
        problems.append(advised(failed, Remedy.CREATE_BACKUP(stack, when=SOLVED)))
    if success and success.get("suspicion"):
        # As plain text, because only a person can tell whether to accept it.
        problems.append(str(explain_suspect(stack, success["id"], success["suspicion"])))
    state = AgentState.of_data(agent)
    is_at_work = any(task.running for task in state.tasks.values())
    if silent_seconds > (SILENT_STEP_SECONDS if is_at_work else SILENT_SECONDS):
        silence = f"the backup agent hangs: it has given no sign of life for {age(now, now.timestamp() - silent_seconds)}"
        problems.append(advised(silence, Remedy.DOCKER(None, "restart", agent_container(stack))))
    is_advancing = is_at_work and silent_seconds <= BACKUP_GRACE.total_seconds()  # on a slow link, restic reads in bursts
    if settings.schedule and not failure and not is_advancing:
        problems += _overdue(settings.schedule, zone or settings.zone, success, state, now, stack=stack)
    problems += _failing_steps(agent)
    limit = settings.objectives.rpo_seconds
    if success and is_ahead(datetime.fromtimestamp(success["at"], UTC), now):
        problems.append(advised(f"the clock went back: {success['id']} is dated later than now", Remedy.CREATE_BACKUP(stack)))
    if limit and success and now.timestamp() - success["at"] > limit:
        too_old = f"the newest backup is {age(now, success['at'])} old, backup.objectives.rpo_seconds is {limit:g}"
        problems.append(advised(too_old, Remedy.CREATE_BACKUP(stack)))
    lines, overdue = _rehearsal(settings, status.get("last_rehearsal"), state.since, now, zone or settings.zone)
    parts += lines
    problems += [advised(why, Remedy.REHEARSE_BACKUP(stack)) for why in overdue]
    problems += reading_problems(settings, status, stack)
    rehearsed = status.get("last_rehearsal")
    if rehearsed and rehearsed["state"] != "passed":
        problems.append(advised(f"the last rehearsal failed: {rehearsed['reason']}", Remedy.REHEARSE_BACKUP(stack, when=SOLVED)))
    if success and not status.get("exported"):
        hints.append(f"nobody can read the backups without this machine: {Remedy.EXPORT_KEY(stack).command()}")
    return BackupHealth(", ".join(parts), tuple(problems), tuple(hints))


def reading_problems(settings: BackupSettings, status: Mapping[str, Any], stack: str) -> Iterator[Message]:
    """A problem for each backup and repository whose last reading has failed."""
    check = Remedy.CHECK_BACKUPS(stack, "--read-data", when=SOLVED)
    newest = (status.get("last_success") or {}).get("id", "")
    for subject, failure in sorted(failed_readings(status, settings.repository).items()):
        if subject == CATALOGUE:
            yield advised(f"the backups could not be listed: {failure.reason}", Remedy.CHECK_BACKUPS(stack, when=SOLVED))
        elif subject == INTEGRITY:
            yield advised(f"the last check of the backups failed: {failure.reason}", check)
        elif subject == ARCHIVE:
            if settings.point_in_time:
                yield advised(f"the last check of the archive failed: {failure.reason}", check)
        elif failure.is_damage:
            create = [Remedy.CREATE_BACKUP(stack)] if subject >= newest else []
            verify = Remedy.VERIFY_BACKUP(stack, "latest", when="to prove a newer one")
            prune = Remedy.PRUNE_BACKUPS(stack, when="to remove the damaged one after that")
            yield advised(f"backup {subject} is damaged: {failure.reason}", *create, verify, prune)
        else:
            yield advised(f"backup {subject} could not be read: {failure.reason}", Remedy.VERIFY_BACKUP(stack, subject))


def _overdue(
    cron: str, zone: tzinfo, success: Mapping[str, Any] | None, state: AgentState, now: datetime, *, stack: str
) -> Iterator[Message]:
    """Whether a scheduled time has passed without a backup. The first one counts from when the agent got its schedule."""
    began = state.scheduled_since or state.served_until
    marks = [began] if began else []
    if success:
        marks.append(datetime.fromtimestamp(success["at"], UTC))
    if not marks:
        return
    due = next_after(cron, zone, max(marks))
    if due.astimezone(UTC) + BACKUP_GRACE < now:
        which = "a backup" if success else "the first backup"
        yield advised(f"{which} is overdue: it was due at {due.isoformat(timespec='minutes')}", Remedy.CREATE_BACKUP(stack))


def _failing_steps(agent: Mapping[str, Any]) -> Iterator[str]:
    """Describe the verify and prune steps that the agent is retrying. Failed backups are in the job status instead."""
    tasks = AgentState.of_data(agent).tasks
    steps: dict[Step, str] = {"verify": "the newest backup could not be verified", "prune": "old backups could not be removed"}
    for step, what in steps.items():
        task = tasks.get(step)
        if task and task.reason:
            retry = datetime.fromtimestamp(task.retry_at, UTC).isoformat(timespec="minutes")
            yield f"{what} ({task.failures} attempts, the next at {retry}): {task.reason}"


def _archived(settings: BackupSettings, archive: Mapping[str, Any], now: datetime) -> tuple[str, list[str]]:
    """Return a summary of the archive's progress, and its problems."""
    problems = [f"archive: {problem}" for problem in archive.get("problems", ())]
    if archive.get("is_standby"):
        return "the archive waits for a promotion", problems
    until = archive.get("current_until", 0.0)
    if not until:
        return "archive not open yet", [*problems, "no second can be restored yet, as far as the backup agent knows"]
    lag, limit = max(0.0, now.timestamp() - until), settings.objectives.lag_seconds
    if lag > limit:
        problems.append(f"the archive trails by {lag:.0f} s, backup.objectives.lag_seconds is {limit:g}")
    since = datetime.fromtimestamp(archive["restorable"][0], UTC).isoformat(timespec="seconds") if archive["restorable"] else "?"
    return f"archived from {since} without a gap until {lag:.1f} s ago", problems


def _rehearsal(
    settings: BackupSettings, rehearsed: Mapping[str, Any] | None, since: datetime | None, now: datetime, zone: tzinfo
) -> tuple[list[str], list[str]]:  # fmt: skip
    """Return the summary lines for the next rehearsal, and the reasons why it is overdue.

    The first deadline counts from the agent's first start. Failed rehearsals are reported separately.
    """
    latest = rehearsed["at"] if rehearsed else since.timestamp() if since else None
    last = f"the last rehearsal is {age(now, rehearsed['at'])} old" if rehearsed else "no backup was ever rehearsed"
    lines, overdue = [], []
    if settings.rehearsal:
        due = rehearsal_due(settings.rehearsal, zone, latest, now)
        moment = due.isoformat(timespec="minutes") if due else "now"
        lines.append(f"rehearsal due {moment}")
        if due is None or due + REHEARSAL_GRACE < now:
            overdue.append(f"{last}, backup.rehearsal is {settings.rehearsal!r}")
    hours = settings.objectives.rehearsal_hours
    if hours is not None and not (latest and now.timestamp() - latest <= hours * 3600):
        overdue.append(f"{last}, backup.objectives.rehearsal_hours is {hours:g}")
    return lines, overdue


def age(now: datetime, moment: float) -> str:
    """Format the time since `moment`: '45 s', '3 h'."""
    seconds = max(0.0, now.astimezone(UTC).timestamp() - moment)
    for unit, size in (("d", 86400), ("h", 3600), ("min", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size:.0f} {unit}"
    return f"{seconds:.0f} s"
