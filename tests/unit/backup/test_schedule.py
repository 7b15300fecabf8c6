"""Schedules and health: when the next backup is due, across daylight saving and clocks that go back, and what is a problem."""

import zoneinfo
from datetime import UTC, datetime, timedelta, tzinfo
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from tests.unit.cluster_views import formed
from topologies.backup.agent.health import judge
from topologies.backup.agent.schedule import is_due, next_after, rehearsal_due, served_until
from topologies.backup.agent.tasks import AgentState, Task
from topologies.backup.job.job_context import JobContext
from topologies.backup.repository.home import BackupHome
from topologies.backup.stack_backups import StackBackups
from topologies.commands import backup as backup_script
from topologies.errors import UsageError
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.observing.facts import Facts
from topologies.spec.fields.backup import BackupSettings

BERLIN = ZoneInfo("Europe/Berlin")
NOON = datetime(2026, 6, 30, 12, tzinfo=UTC)
DAILY = "0 3 * * *"


def test_the_hour_is_that_of_the_time_zone() -> None:
    assert next_after(DAILY, BERLIN, NOON).astimezone(UTC) == datetime(2026, 7, 1, 1, tzinfo=UTC)


def test_a_time_that_daylight_saving_skips_is_not_lost() -> None:
    evening = datetime(2026, 3, 28, 20, tzinfo=UTC)  # in Berlin 02:30 does not exist in the night to March 29th
    assert next_after("30 2 * * *", BERLIN, evening) - evening < timedelta(hours=6)


def test_times_that_were_missed_are_made_up_for_once() -> None:
    assert is_due(DAILY, UTC, NOON - timedelta(days=5), NOON)
    assert not is_due(DAILY, UTC, NOON, NOON + timedelta(minutes=5))


def test_a_first_start_and_a_clock_that_went_back_begin_now() -> None:
    assert served_until(None, NOON) == NOON
    assert served_until(NOON + timedelta(days=300), NOON) == NOON
    assert served_until(NOON - timedelta(hours=1), NOON) == NOON - timedelta(hours=1)


def test_a_container_without_that_time_zone_follows_the_schedule(tmp_path: Path) -> None:
    request = StackBackups("shop", BackupSettings(schedule=DAILY, time_zone="Europe/Berlin")).setup()
    zoneinfo.reset_tzpath(())
    zoneinfo.ZoneInfo.clear_cache()
    try:
        zone = JobContext(request, BackupHome(tmp_path), lambda _: None).zone
    finally:
        zoneinfo.reset_tzpath()
    assert next_after(DAILY, zone, NOON).astimezone(UTC) == datetime(2026, 7, 1, 1, tzinfo=UTC)


def health(status: dict[str, Any], archive: dict[str, Any] | None = None, **more: Any) -> Any:
    fields = {name: more.pop(name) for name in ("rehearsal", "point_in_time") if name in more}
    settings = BackupSettings.model_validate({"schedule": DAILY, "objectives": more, **fields})
    return judge(settings, status, {"next": "2026-07-01T03:00:00+00:00"}, archive or {}, NOON, "shop")


SUCCESS = {"last_success": {"id": "20260630T030000.000Z", "at": NOON.timestamp() - 9 * 3600}, "exported": 1.0}


def test_backups_as_promised_have_no_problem() -> None:
    found = health(SUCCESS, rpo_seconds=86400)
    assert (found.problems, found.hints) == ((), ())
    assert found.summary == "last 20260630T030000.000Z, 9 h old, next 2026-07-01T03:00+00:00"


def test_failures_old_backups_and_failed_proofs_are_problems() -> None:
    failed = {"at": NOON.timestamp() - 60, "reason": "the disk is full"}
    assert "the disk is full" in str(health({**SUCCESS, "last_failure": failed}).problems[0])
    assert "rpo_seconds is 3600" in str(health(SUCCESS, rpo_seconds=3600).problems[0])
    rehearsal = {"id": "x", "state": "failed", "at": 0, "reason": "no key came back"}
    assert "the last rehearsal failed: no key came back" in str(health({**SUCCESS, "last_rehearsal": rehearsal}).problems[0])


@pytest.mark.parametrize(
    ("noted", "objectives", "command"),
    [
        ({"last_failure": {"at": 0, "reason": "shard 1 cannot be read"}}, {}, "create"),
        ({"last_success": {"id": "x", "at": NOON.timestamp() + 3600}}, {}, "create"),
        ({}, {"rpo_seconds": 3600}, "create"),
        ({}, {"rehearsal_hours": 24}, "rehearse"),
        ({"last_rehearsal": {"state": "failed", "at": 0, "reason": "no key came back"}}, {}, "rehearse"),
        ({"last_verification": {"id": "x", "state": "failed", "at": 0, "reason": "a file is damaged"}}, {}, "create"),
        ({"last_success": {**SUCCESS["last_success"], "suspicion": "0 keys, down from 1,000"}}, {}, "check"),
    ],
)
def test_status_advises_the_command_that_ends_a_problem_or_else_a_check(noted, objectives, command) -> None:
    cluster = formed()
    found = diagnose(Facts(cluster.inventory, cluster.observe(), backups=health(SUCCESS | noted, **objectives).problems))
    assert found.advice[0].command() == f"redis-topologies backup {command} --stack shop"


def problems_at(now, agent, status=None, silent_seconds=0):
    found = judge(BackupSettings(schedule=DAILY), status or {}, agent.to_data(), {}, now, "shop", silent_seconds=silent_seconds)
    return [str(problem).partition(":")[0] for problem in found.problems]


def test_a_backup_that_the_schedule_owes_is_a_problem_even_the_first():
    agent = AgentState(since=NOON - timedelta(days=90)).follow_schedule(DAILY, UTC, NOON)
    due = datetime(2026, 7, 1, 3, tzinfo=UTC)
    late = due + timedelta(minutes=11)
    assert problems_at(due + timedelta(minutes=9), agent) == []
    postponed = agent.follow_schedule(DAILY, UTC, late)
    assert problems_at(late, postponed) == ["the first backup is overdue"]
    assert problems_at(late, postponed, SUCCESS) == ["a backup is overdue"]
    assert problems_at(late, postponed, {"last_success": {"id": "x", "at": due.timestamp() + 5}}) == []


def test_a_long_backup_is_overdue_only_when_it_stands_still():
    agent = AgentState().follow_schedule(DAILY, UTC, NOON).with_task("create", Task(running=True))
    late = NOON + timedelta(hours=17)
    assert problems_at(late, agent, silent_seconds=2) == []
    assert problems_at(late, agent, silent_seconds=700) == ["the first backup is overdue"]


def test_an_agent_without_a_sign_of_life_hangs():
    assert problems_at(NOON, AgentState(), silent_seconds=61) == ["the backup agent hangs"]


@pytest.mark.parametrize("cron", ["30 2 * * *", "*/10 * * * *", "45 * * * *"])
def test_no_time_of_the_first_pass_is_due_in_the_hour_that_autumn_repeats(cron):
    second_pass = datetime(2026, 10, 25, 1, 15, tzinfo=UTC)
    assert not is_due(cron, BERLIN, second_pass, second_pass + timedelta(seconds=5))


def test_a_backup_that_is_dated_later_than_now_turns_the_stack_red_until_the_next_one() -> None:
    dated = {"last_success": {"id": "x", "at": NOON.timestamp() + 3600}, "exported": 1.0}
    assert "the clock went back: x is dated later than now" in str(health(dated).problems[0])
    assert health({**dated, "last_success": {"id": "y", "at": NOON.timestamp() - 1}}).problems == ()


def test_a_rehearsal_that_is_due_turns_the_stack_red() -> None:
    assert "no backup was ever rehearsed" in str(health(SUCCESS, rehearsal_hours=24).problems[0])
    hours_ago = {"state": "passed", "at": NOON.timestamp() - 2 * 3600}
    assert health({**SUCCESS, "last_rehearsal": hours_ago}, rehearsal_hours=24).problems == ()
    assert "rehearsal_hours is 1" in str(health({**SUCCESS, "last_rehearsal": hours_ago}, rehearsal_hours=1).problems[0])


def test_a_step_after_the_backup_that_keeps_failing_turns_the_stack_red() -> None:
    state = AgentState().with_task("verify", Task().failed("the repository is away", NOON)).with_task("prune", Task())
    found = judge(BackupSettings(schedule=DAILY), SUCCESS, state.to_data(), {}, NOON, "shop")
    expected = "the newest backup could not be verified (1 attempts, the next at 2026-06-30T12:05+00:00): the repository is away"
    assert found.problems == (expected,)


WEEKLY = "0 4 * * 1"  # noon is on a Tuesday


def test_a_rehearsal_is_due_by_its_schedule_whatever_became_of_the_last() -> None:
    monday = datetime(2026, 6, 29, 4, tzinfo=UTC)

    def due(last: datetime | None, zone: tzinfo = UTC) -> datetime | None:
        return rehearsal_due(WEEKLY, zone, last.timestamp() if last else None, NOON)

    assert due(monday - timedelta(days=2)) == monday
    assert due(monday + timedelta(minutes=9)) == monday + timedelta(days=7)
    assert due(monday, BERLIN) == monday + timedelta(days=7, hours=-2)
    assert due(None) is None
    assert due(NOON + timedelta(hours=1)) is None, "the clock went back since"


def test_a_rehearsal_that_is_overdue_by_its_schedule_turns_the_stack_red() -> None:
    def rehearsed(hours_ago: float) -> Any:
        last = {"state": "passed", "at": NOON.timestamp() - hours_ago * 3600}
        return health({**SUCCESS, "last_rehearsal": last}, rehearsal=WEEKLY)

    assert (rehearsed(3).problems, rehearsed(3).summary[-34:]) == ((), "rehearsal due 2026-07-06T04:00+00:00"[-34:])
    assert "the last rehearsal is 2 d old, backup.rehearsal is '0 4 * * 1'" in str(rehearsed(60).problems[0])
    assert "no backup was ever rehearsed" in str(health(SUCCESS, rehearsal=WEEKLY).problems[0])
    late = datetime(2026, 6, 29, 5, 59, tzinfo=UTC)  # within the two hours in which whoever runs it comes by
    settings = BackupSettings(schedule=DAILY, rehearsal=WEEKLY)
    status = {"last_rehearsal": {"state": "passed", "at": late.timestamp() - 7 * 86400}}
    assert judge(settings, status, {}, {}, late, "shop").problems == ()


def test_a_new_stack_has_time_until_its_first_rehearsal() -> None:
    def started(days_ago: float) -> Any:
        agent = AgentState(since=NOON - timedelta(days=days_ago)).to_data()
        settings = BackupSettings.model_validate({"schedule": DAILY, "rehearsal": WEEKLY, "objectives": {"rehearsal_hours": 100}})
        return judge(settings, SUCCESS, agent, {}, NOON, "shop").problems

    assert started(0.5) == ()
    assert len(started(8)) == 2


def test_an_archive_that_trails_too_far_or_has_trouble_turns_the_stack_red() -> None:
    def archived(seconds_ago: float, *problems: str) -> Any:
        since = NOON.timestamp() - 3600
        archive = {"current_until": NOON.timestamp() - seconds_ago, "restorable": [since, NOON.timestamp()], "problems": problems}
        return health(SUCCESS, archive, point_in_time=True)

    assert archived(3).problems == ()
    assert "archived from 2026-06-30T11:00:00+00:00 without a gap until 3.0 s ago" in archived(3).summary
    assert archived(20).problems == ("the archive trails by 20 s, backup.objectives.lag_seconds is 15",)
    assert archived(3, "the repository is away").problems == ("archive: the repository is away",)
    assert "no second can be restored yet" in str(health(SUCCESS, point_in_time=True).problems[0])


@pytest.mark.parametrize("until", [0, NOON.timestamp() - 3600], ids=["from its start", "since a promotion"])
def test_a_standby_owes_no_archive(until) -> None:
    found = health(SUCCESS, {"current_until": until, "is_standby": True}, point_in_time=True)
    assert (found.problems, "the archive waits for a promotion" in found.summary) == ((), True)


def test_a_key_that_was_never_exported_is_reminded_of() -> None:
    assert "export-key" in health({"last_success": SUCCESS["last_success"]}).hints[0]


def test_a_rehearsal_runs_only_when_it_is_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backup_script, "run_job", lambda *_: None)
    backups = StackBackups("shop", BackupSettings(schedule=DAILY, rehearsal=WEEKLY))
    assert backup_script.not_due(backups, NOON) is None
    monkeypatch.setattr(backup_script, "run_job", lambda *_: NOON.timestamp() - 3600)
    assert backup_script.not_due(backups, NOON) == datetime(2026, 7, 6, 4, tzinfo=UTC)
    assert backup_script.not_due(backups, NOON + timedelta(days=7)) is None
    with pytest.raises(UsageError, match=r"set backup\.rehearsal"):
        backup_script.not_due(StackBackups("shop", BackupSettings()), NOON)
