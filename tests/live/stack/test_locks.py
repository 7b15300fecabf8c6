"""Every command takes the lock that the guide gives it; tests/unit/stack/test_lock.py has every pair of locks."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.drills.drilling import journal_of, run_drill
from tests.live.harness import Stack, run, throw_away_stack
from topologies.errors import ExitCode
from topologies.stack.lock import DRILL, MIGRATION, REPAIR, RESHARD, RESTORE, SWITCHOVER, UPDATE, Locks
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {"topology": "replication", "replicas": 1, "memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}}
REFUSED = [
    (MIGRATION, "up"),
    (RESHARD, "down"),
    (SWITCHOVER, "recover"),
    (DRILL, "restore --abandon"),
    (UPDATE, "migrate abandon"),
    (REPAIR, "migrate cut-over"),
    (RESTORE, "reshard resume"),
    (UPDATE, "repair"),
    (RESTORE, "switchover"),
    (RESTORE, "rotate passwords"),
    (RESTORE, "drill heal"),
    (UPDATE, "drill run switchover"),
]


@pytest.fixture(scope="module")
def stack(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with throw_away_stack("locks", SPEC, tmp_path_factory.mktemp("locks"), request.config) as made:
        made.up().ok()
        yield made


@contextmanager
def running(stack: Stack, operation: str) -> Iterator[None]:
    """The lock of an operation, as held by a process that the commands of the test are no part of."""
    home = PulumiStack(stack.name, Workspace(stack.folder, {"PULUMI_BACKEND_URL": stack.backend}))
    with Locks(stack.name, home).hold(operation):
        yield


@pytest.mark.parametrize(("operation", "command"), REFUSED)
def test_a_command_is_refused_while_a_rival_runs(stack: Stack, operation: str, command: str) -> None:
    words = [sys.executable, "-m", "topologies.commands", *command.split(), "--stack", stack.name]
    with running(stack, operation):
        run(words, stack.env).failed(ExitCode.BUSY).says(f"{operation} of stack {stack.name} is running")


def test_a_plain_pulumi_up_is_refused_too(stack: Stack) -> None:
    with running(stack, MIGRATION):
        stack.up().failed().says(f"migration of stack {stack.name} is running")


def test_a_drill_is_not_refused_the_update_that_heals_its_fault(stack: Stack, tmp_path: Path) -> None:
    journal = journal_of(result := run_drill(stack, "replace-node", tmp_path), tmp_path)
    assert journal.result == "met", result.told()
