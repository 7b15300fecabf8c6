"""What a script gets from a deployed stack, where no servers are needed."""

import os
from unittest.mock import MagicMock, patch

import pytest

from tests.unit.observations import inventory_of
from topologies import DeployedStack, DrillReport, ExitCode, ToolkitError, UsageError, open_stack
from topologies.docker.engine import engine_affinity
from topologies.docker.engine.docker_client import address_of
from topologies.drills import run_drills
from topologies.drills.events import VERSION, Fault, Phase, Start, encode
from topologies.drills.script.fault_methods import FaultMethods
from topologies.testing import Sandbox


@pytest.fixture
def stack(tmp_path):
    deployed = MagicMock()
    deployed.name, deployed.owner = "shop", "owner"
    deployed.access().inventory = inventory_of("cluster")
    with patch.dict(os.environ, XDG_STATE_HOME=str(tmp_path), DOCKER_HOST=f"unix://{tmp_path}/own.sock"):
        yield DeployedStack(deployed)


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


def test_a_drill_uses_the_stacks_engine_after_the_user_has_selected_another(stack, monkeypatch, tmp_path):
    own = address_of()
    engine_affinity.record_engine("shop", "owner")
    os.environ["DOCKER_HOST"] = f"unix://{tmp_path}/other.sock"
    monkeypatch.setattr(engine_affinity, "_objects", lambda endpoint, *_: {"node"} if endpoint.address == own else set())
    monkeypatch.setattr(run_drills, "run_drill", lambda *_: MagicMock(interrupted=False, summary=address_of()))
    assert stack.drill("crash-primary").summary == own


def test_only_a_healed_fault_has_a_window(tmp_path):
    events = [
        Start(VERSION, "run", "shop", "standalone", "", 0, "1970-01-01T00:01:40+00:00"),
        Phase(2 * 10**9, "fault", 1),
        Fault(4 * 10**9, 5 * 10**9, "kill", "crash", "heal", ("node-1",), (1,), "started"),
        Phase(9 * 10**9, "fault", 2),
    ]
    (tmp_path / "history.jsonl").write_text("".join(f"{encode(event)}\n" for event in events))
    assert DrillReport("broken", "", ExitCode.BROKEN, {}, tmp_path).fault_windows() == [(102, 105)]


def test_a_deployed_stack_and_a_sandbox_have_the_same_faults():
    for name in (name for name in vars(FaultMethods) if not name.startswith("_") and name != "primary"):
        assert getattr(DeployedStack, name) is getattr(Sandbox, name)


def test_a_deployed_stack_refuses_a_fault_that_nothing_would_heal(stack):
    with pytest.raises(UsageError, match="under_load"):
        stack.crash()


@pytest.mark.parametrize(
    "wrong",
    [{"name": "../up"}, {"rate": 0}, {"clients": 0}, {"max_loss_seconds": -1}, {"max_downtime_seconds": "5s"}],
    ids=lambda wrong: next(iter(wrong)),
)
def test_a_wrong_argument_of_the_block_is_refused(stack, wrong):
    with pytest.raises(UsageError, match=next(iter(wrong))):
        stack.under_load(**wrong)
