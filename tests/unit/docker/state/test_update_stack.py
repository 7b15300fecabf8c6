"""A command that runs `pulumi up` skips unreachable Docker hosts that the stack does not need."""

import json
import os
from collections.abc import Collection
from pathlib import Path

import pytest

from tests.unit.observations import inventory_of
from tests.unit.projects import checkout
from topologies.docker.state import update_stack as module
from topologies.docker.state.update_stack import update_stack
from topologies.errors import Busy, Unreachable
from topologies.stack import absent_hosts
from topologies.stack.lock import UPDATE
from topologies.stack.stack import Stack

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abcd", start=1)}
PREFIX = "urn:pulumi:shop::redis-topologies::redis:topology:Topology$pulumi:providers:docker"
STATE = {"deployment": {"resources": [{"urn": f"{PREFIX}::host-{name}", "type": "pulumi:providers:docker"} for name in HOSTS]}}


def silent(names: Collection[str]) -> dict[str, Unreachable]:
    return {name: Unreachable("timed out") for name in names}


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """A stand-in for Pulumi, which notes the absent hosts and its arguments."""
    program, noted = tmp_path / "pulumi", tmp_path / "noted"
    program.write_text(
        f"""#!/bin/sh
case "$1 $2" in
"stack output") cat {tmp_path}/outputs ;;
"stack export") echo '{json.dumps(STATE)}' ;;
"stack tag") echo {{}} ;;
*) echo "${absent_hosts.VARIABLE}: $*" > {noted} ;;
esac
"""
    )
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setenv(absent_hosts.VARIABLE, "")
    monkeypatch.setattr(module, "require_current_state", lambda _: None)
    return noted


def drained(name: str, folder: Path) -> Stack:
    inventory = inventory_of("cluster", tls="required", hosts={**HOSTS, name: {**HOSTS[name], "drained": True}})
    (folder / "outputs").write_text(json.dumps({"inventory": inventory.model_dump(mode="json"), "credentials": {}}))
    return checkout(folder).stack("shop")


def test_a_drained_host_may_be_switched_off(monkeypatch: pytest.MonkeyPatch, calls: Path) -> None:
    monkeypatch.setattr(module, "clients_or_errors", silent)
    update_stack(drained("c", calls.parent))
    assert calls.read_text().startswith("c: up ")
    assert f"--exclude {PREFIX}::host-c" in calls.read_text()
    assert "host-a" not in calls.read_text(), "nobody asks hosts with nodes here: the program does, and refuses"


def test_a_host_may_be_drained_after_the_command_has_read_the_stack(monkeypatch, calls):
    monkeypatch.setattr(module, "clients_or_errors", silent)
    stack = drained("a", calls.parent)
    stack.access()
    drained("c", calls.parent)
    update_stack(stack)
    assert calls.read_text().startswith("c: up ")


def test_nothing_is_left_out_while_all_hosts_answer(monkeypatch: pytest.MonkeyPatch, calls: Path) -> None:
    monkeypatch.setenv(absent_hosts.VARIABLE, "c")  # it was away in the last phase
    monkeypatch.setattr(module, "clients_or_errors", dict.fromkeys)
    update_stack(drained("c", calls.parent))
    assert calls.read_text().startswith(": up ")
    assert "--exclude" not in calls.read_text()


def test_one_update_at_a_time(monkeypatch: pytest.MonkeyPatch, calls: Path) -> None:
    monkeypatch.setattr(module, "clients_or_errors", dict.fromkeys)
    with drained("c", calls.parent).locks.hold(UPDATE), pytest.raises(Busy, match="another update of stack shop is running"):
        update_stack(drained("c", calls.parent))
