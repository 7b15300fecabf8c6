"""Health and the machine's settings"""

from collections.abc import Callable
from datetime import datetime

from topologies.checks.examination import examine_stack
from topologies.docker.engine.kernel_settings import BACKLOG, OVERCOMMIT, READ_KERNEL, kernel_hints, parse_kernel
from topologies.docker.engine.virtual_machine import is_surely_in_vm
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import StackState
from topologies.stack.inventory import Access
from topologies.util.waiting import Deadline
from topologies.verify.subject import Subject
from topologies.verify.waiting import wait_until

MARGIN_SECONDS = 15
ARCHIVE_SECONDS = 30
"""A backup agent that `up` has just started needs about ten seconds to open its archive, or to catch up."""
HINT = "hint"
"""Key under which a setting of the machine that could be better is reported; it is not a failure of the stack."""


def test_the_health_check_succeeds_when_it_is_run_now(node: Subject) -> None:
    kind, *command = node.inspection["Config"]["Healthcheck"]["Test"]
    assert kind == "CMD"
    node.shell(" ".join(command))


def test_the_engine_calls_the_container_healthy(node: Subject) -> None:
    def missing() -> str:
        state = node.look()["State"]
        health = state["Health"]
        assert state["Running"] and not state["Paused"], f"the container is {state['Status']}"
        started_at = datetime.fromisoformat(state["StartedAt"])
        was_checked = any(datetime.fromisoformat(entry["Start"]) > started_at for entry in health["Log"] or ())
        if health["Status"] == "starting" and not was_checked:
            return ""  # Docker's first look comes one interval after the start, and the test above has run the check
        return "" if health["Status"] == "healthy" else f"{health['Status']}: {[entry['Output'] for entry in health['Log'][-1:]]}"

    interval = node.inspection["Config"]["Healthcheck"]["Interval"] / 1e9  # the first look is that long after the start
    wait_until(f"a healthy {node.name}", missing, interval + MARGIN_SECONDS, poll_seconds=0.5)


def test_the_container_runs_and_is_not_being_restarted(node: Subject) -> None:
    state = node.look()["State"]
    assert (state["Running"], state["Restarting"], state["OOMKilled"], state["Paused"]) == (True, False, False, False)


def test_the_stack_as_a_whole_is_as_declared(access: Access) -> None:
    found = diagnose(examine_stack(access))
    archive = Deadline("the archive", ARCHIVE_SECONDS if access.inventory.declared.backup.point_in_time else 0, poll_seconds=1)
    while {problem.kind for problem in found.problems} == {ProblemKind.BACKUP} and archive.pause():
        found = diagnose(examine_stack(access))
    assert found.state is StackState.OK, f"{found.state}: {'. '.join(cause.message.text for cause in found.causes)}"


def test_what_the_machine_could_do_better_is_reported(node: Subject, record_property: Callable[[str, object], None]) -> None:
    settings = parse_kernel(node.shell(READ_KERNEL))
    assert {OVERCOMMIT, BACKLOG} <= {path for path, value in settings.items() if value}, f"{node.name} shows only {settings}"
    for hint in kernel_hints(
        settings, node.entry.docker_host, is_surely_in_vm(node.access.inventory.engine_address(node.entry.docker_host))
    ):
        record_property(HINT, hint)
