"""The backup agent over simulated days: every step succeeds once, and what fails is repeated by itself, less and less often."""

from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from topologies.backup.agent import main as agent
from topologies.backup.agent.retries import FIRST_RETRY, LONGEST_RETRY, retry_delay
from topologies.backup.agent.tasks import AgentState, Task
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import JobSetup
from topologies.backup.repository import pruning, verification
from topologies.backup.repository.home import AGENT_STATE, BackupHome
from topologies.errors import Busy, CheckFailed, ToolkitError, Unreachable
from topologies.spec.fields.backup import BackupSettings

NOON = datetime(2026, 6, 30, 12, tzinfo=UTC)
DAILY, HOURLY = "0 3 * * *", "0 * * * *"


class Simulation:
    """An agent whose steps fail with the error that `errors` has for them."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.folder = folder
        self.schedule = DAILY
        self.errors: dict[str, ToolkitError] = {}
        self.attempts: list[tuple[str, datetime]] = []
        self.time = NOON
        monkeypatch.setattr(agent, "create_with_lock", lambda *_: self.attempt("create"))
        monkeypatch.setattr(verification, "verify", lambda *_: self.attempt("verify"))
        monkeypatch.setattr(pruning, "prune", lambda *_, **__: self.attempt("prune"))

    def attempt(self, step: str) -> Any:
        self.attempts.append((step, self.time))
        if step in self.errors:
            raise self.errors[step]
        return SimpleNamespace(id="20260701") if step != "prune" else []

    @property
    def session(self) -> JobContext:
        """Made anew each time, as after a restart."""
        settings = BackupSettings(schedule=self.schedule).model_dump(mode="json")
        return JobContext(
            JobSetup.model_validate({"stack": "shop", "settings": settings}), BackupHome(self.folder), lambda _: None
        )

    def run(self, length: timedelta) -> Counter[str]:
        """How often each step was tried in this time."""
        self.attempts.clear()
        end, session = self.time + length, self.session
        while self.time < end:
            agent.work(session, lambda: self.time)
            self.time += timedelta(minutes=1)
        return Counter(step for step, _ in self.attempts)


@pytest.fixture
def simulation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Simulation:
    return Simulation(tmp_path, monkeypatch)


def test_each_scheduled_time_is_followed_once(simulation: Simulation) -> None:
    assert simulation.run(timedelta(days=2)) == {"create": 2, "verify": 2, "prune": 2}
    assert [at.hour for step, at in simulation.attempts if step == "create"] == [3, 3]
    assert simulation.session.home.read(AGENT_STATE)["next"].startswith("2026-07-03T03:00:00")


@pytest.mark.parametrize("step", ["verify", "prune"])
def test_a_backup_is_not_made_again_because_a_later_step_fails(simulation: Simulation, step: str) -> None:
    simulation.errors[step] = Unreachable("the repository is away")
    tried = simulation.run(timedelta(days=2))
    assert tried["create"] == 2
    assert 2 < tried[step] < 30
    simulation.errors.clear()
    simulation.run(LONGEST_RETRY)
    assert simulation.session.home.read(AGENT_STATE)["tasks"] == {}


def test_a_damaged_backup_is_verified_once_and_nothing_is_pruned(simulation: Simulation) -> None:
    simulation.errors["verify"] = CheckFailed("a bit has flipped")
    assert simulation.run(timedelta(days=1)) == {"create": 1, "verify": 1}


def test_a_backup_that_fails_is_tried_less_and_less_often_and_at_each_scheduled_time(simulation: Simulation) -> None:
    simulation.errors["create"] = Unreachable("the repository is away")
    assert simulation.run(timedelta(days=1))["create"] <= 10
    simulation.schedule = HOURLY
    assert 24 <= simulation.run(timedelta(days=1))["create"] <= 36


def test_a_repository_that_is_busy_is_tried_again_soon_and_no_failure(simulation: Simulation) -> None:
    simulation.errors["create"] = Busy("another job is at work")
    simulation.run(timedelta(hours=16))
    last = simulation.attempts[-1][1]
    simulation.errors.clear()
    simulation.run(timedelta(minutes=10))
    assert simulation.attempts[0][1] - last <= FIRST_RETRY


def test_a_step_that_ended_the_agent_is_not_repeated_at_once(simulation: Simulation, monkeypatch: pytest.MonkeyPatch) -> None:
    def die(*_: object) -> None:
        raise SystemExit

    monkeypatch.setattr(agent, "create_with_lock", die)
    simulation.run(timedelta(hours=15))
    with pytest.raises(SystemExit):
        simulation.run(timedelta(hours=1))
    after = AgentState.of_data(simulation.session.home.read(AGENT_STATE)).after_restart(simulation.time)
    assert after.due(simulation.time) is None
    assert after.due(simulation.time + FIRST_RETRY) == "create"
    assert after.tasks["create"].reason == "the agent stopped during it"


def test_a_retry_that_was_noted_before_the_clock_went_back_is_due() -> None:
    state = AgentState().with_task("create", Task().failed("the repository is away", NOON))
    assert state.due(NOON) is None
    assert state.due(NOON - timedelta(days=300)) == "create"


def test_delays_double_up_to_a_limit() -> None:
    minutes = [retry_delay(count, FIRST_RETRY, LONGEST_RETRY).total_seconds() / 60 for count in (1, 2, 3, 4, 5, 6, 7, 1000)]
    assert minutes == [5, 10, 20, 40, 80, 160, 180, 180]
