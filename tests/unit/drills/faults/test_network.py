"""Helpers for faults of the network."""

import re
from contextlib import nullcontext
from types import SimpleNamespace
from typing import cast
from unittest.mock import MagicMock

import pytest

from tests.unit.drills.stacks import inventory
from topologies.drills.faults import network
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.network import NetworkHelper
from topologies.drills.load.client_containers import as_node, cut_off_container
from topologies.stack.inventory import NodeEntry


def test_clients_that_are_cut_off_get_a_helper_with_a_valid_name(monkeypatch: pytest.MonkeyPatch) -> None:
    stack = inventory("sentinel")
    containers = StackContainers(stack)
    engine = MagicMock()
    monkeypatch.setattr(containers.engines, "of", lambda _node: engine)
    NetworkHelper(containers, as_node(cut_off_container(stack), stack.nodes[0]))
    name = engine.api.create_container_from_config.call_args.args[1]
    assert re.fullmatch(r"[a-zA-Z0-9][a-zA-Z0-9_.-]+", name)


@pytest.mark.parametrize(("ended", "fails"), [(True, False), (False, True)])
def test_a_node_that_ends_while_its_network_is_cleaned_has_no_rules(
    ended: bool, fails: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`heal` had resumed a server that Docker was stopping."""
    states = [{"Running": True, "StartedAt": "1"}, {"Running": not ended, "StartedAt": "1"}]

    def refuse(*_: object) -> None:
        raise FaultFailed("cannot join network of a non running container")

    monkeypatch.setattr(network, "NetworkHelper", refuse)
    containers = cast(StackContainers, SimpleNamespace(state=lambda _: states.pop(0)))
    with pytest.raises(FaultFailed) if fails else nullcontext():
        assert not network.remove_rules(containers, cast(NodeEntry, None))
