"""Which removals `up` asks the user to confirm."""

import sys
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from tests.unit.observations import inventory_of
from topologies.provision.lifecycle.confirmation import Declined
from topologies.provision.lifecycle.removals import confirm_removals, removals
from topologies.spec.fields.stack import Spec

DEPLOYED = inventory_of("sentinel", replicas=2, users={"reports": "+get"})


def test_nodes_and_users_that_the_spec_lacks_are_named():
    lines = removals(DEPLOYED, Spec(topology="replication", replicas=1))
    assert lines[0] == "nodes: node-3, sentinel-1, sentinel-2, sentinel-3"
    assert "reports" in lines[1]
    assert removals(DEPLOYED, Spec(topology="sentinel", replicas=3, users={"reports": "+set"})) == []


@pytest.mark.parametrize(
    ("is_terminal", "yes", "answer", "goes_on"),
    [(True, False, "y", True), (True, False, "", False), (True, True, "n", True), (False, False, "n", True)],
)
def test_only_a_user_at_a_terminal_is_asked(is_terminal, yes, answer, goes_on, monkeypatch):
    stack = SimpleNamespace(access=lambda: SimpleNamespace(inventory=DEPLOYED))
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: is_terminal, readline=lambda: answer))
    monkeypatch.setattr(sys.stderr, "isatty", lambda: is_terminal)
    with nullcontext() if goes_on else pytest.raises(Declined):
        confirm_removals(stack, Spec(topology="standalone"), yes)
