"""What `redis-topologies drill heal` decides about a node whose server hangs, or that is stopping."""

from types import SimpleNamespace

from tests.unit.observations import inventory_of, observed, primary, silent
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.heal import nodes_that_stop, replaced_by_hand


def test_a_primary_that_hangs_is_not_resumed_beside_the_one_that_a_person_has_promoted() -> None:
    inventory = inventory_of("replication", replicas=1)
    replaced = observed(inventory, {"node-1": silent("node-1"), "node-2": primary("node-2")})
    node = inventory.node("node-1")
    assert replaced_by_hand(node, replaced, inventory)
    assert not replaced_by_hand(node, observed(inventory, {}), inventory), "nobody took over: it goes on with what it has"
    watched = inventory_of("sentinel", replicas=1)
    assert not replaced_by_hand(watched.node("node-1"), replaced, watched), "sentinels tell it"


def test_only_a_node_that_says_so_counts_as_staying() -> None:
    answers = {"node-1": "staying", "node-2": "staying", "node-3": "staying"}

    def run(node, *_, **__):
        if node.name not in answers:
            raise FaultFailed(f"nothing can be run in {node.name}")
        return answers[node.name]

    inventory = inventory_of("replication", replicas=2)
    containers = SimpleNamespace(inventory=inventory, run=run, each=lambda nodes, job: map(job, nodes))
    assert nodes_that_stop(containers) is None
    answers = {"node-1": "staying", "node-2": ""}
    assert nodes_that_stop(containers) == "node-2 is still stopping; nothing can be run in node-3"
