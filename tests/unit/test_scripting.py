"""What a script gets from a deployed stack, where no servers are needed."""

from unittest.mock import MagicMock

import pytest

from tests.unit.observations import inventory_of
from topologies import DeployedStack, DrillReport, ExitCode, ToolkitError, UsageError, open_stack
from topologies.drills import run_drills
from topologies.drills.events import VERSION, Fault, Phase, Start, encode


@pytest.fixture
def stack():
    deployed = MagicMock()
    deployed.access().inventory = inventory_of("cluster")
    return DeployedStack(deployed)


def test_missing_outputs_are_named(tmp_path):
    with pytest.raises(ToolkitError, match=r"outputs\.json"):
        open_stack(outputs=tmp_path / "outputs.json")


@pytest.mark.parametrize("wrong", [{"repeat": 0}, {"clients": 0}, {"rate": -1}, {"mode": "sync"}])
def test_a_wrong_argument_is_refused(stack, wrong):
    with pytest.raises(UsageError, match=next(iter(wrong))):
        stack.drill("crash-primary", **wrong)


def test_ctrl_c_ends_the_script_and_not_only_the_drill(stack, monkeypatch):
    monkeypatch.setattr(run_drills, "run_drill", lambda *_: MagicMock(interrupted=True))
    with pytest.raises(KeyboardInterrupt):
        stack.drill("crash-primary")


def test_only_a_healed_fault_has_a_window(tmp_path):
    events = [
        Start(VERSION, "run", "shop", "standalone", "", 0, "1970-01-01T00:01:40+00:00"),
        Phase(2 * 10**9, "fault", 1),
        Fault(4 * 10**9, 5 * 10**9, "kill", "crash", "heal", ("node-1",), (1,), "started"),
        Phase(9 * 10**9, "fault", 2),
    ]
    (tmp_path / "history.jsonl").write_text("".join(f"{encode(event)}\n" for event in events))
    assert DrillReport("broken", "", ExitCode.BROKEN, {}, tmp_path).fault_windows() == [(102, 105)]
