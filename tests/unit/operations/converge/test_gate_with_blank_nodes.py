"""A gate does not wait for what only the convergence can cure."""

from dataclasses import replace

import pytest

from tests.unit.observations import blank, blank_member, formed, inventory_of, observed, replica, replicated, sentinel, watched
from topologies.operations.converge.replacement_gate import needs_convergence

CLUSTER, REPLICATION, SENTINEL = map(inventory_of, ("cluster", "replication", "sentinel"))
NEWCOMER = blank_member(CLUSTER, "node-1-2", "f" * 40)
KNOWN = formed(CLUSTER)["node-1-2"].cluster.others
INTRODUCED = replace(NEWCOMER, cluster=replace(NEWCOMER.cluster, state_ok=True, nodes=(NEWCOMER.cluster.me, *KNOWN)))
COPYING = replica("node-3", REPLICATION.node("node-1").address, up=False)


@pytest.mark.parametrize(
    ("stack", "states", "expected"),
    [
        pytest.param(
            SENTINEL, watched(SENTINEL) | {"sentinel-3": sentinel(SENTINEL, "sentinel-3", None)}, True, id="new sentinel"
        ),
        pytest.param(REPLICATION, replicated(REPLICATION) | {"node-3": blank("node-3")}, True, id="blank replica"),
        pytest.param(CLUSTER, formed(CLUSTER) | {"node-1-2": NEWCOMER}, True, id="blank member"),
        pytest.param(CLUSTER, formed(CLUSTER) | {"node-1-2": INTRODUCED}, True, id="blank member that has met the others"),
        pytest.param(CLUSTER, formed(CLUSTER), False, id="healthy"),
        pytest.param(REPLICATION, replicated(REPLICATION) | {"node-3": COPYING}, False, id="replica that copies"),
        pytest.param(REPLICATION, {node.name: blank(node.name) for node in REPLICATION.nodes}, True, id="no data left"),
        pytest.param(REPLICATION, {name: blank(name) for name in ("node-1", "node-3")}, False, id="the last copy is silent"),
        pytest.param(
            REPLICATION, {"node-1": replicated(REPLICATION)["node-1"], "node-2": blank("node-2")}, False, id="silent node"
        ),
    ],
)
def test_whether_the_gate_acts(stack, states, expected):
    assert needs_convergence(observed(stack, states), stack, stack.data_nodes[-2].name) == expected
