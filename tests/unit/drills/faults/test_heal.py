"""What `redis-topologies drill heal` decides about a node whose server hangs."""

from tests.unit.observations import inventory_of, observed, primary, silent
from topologies.drills.faults.heal import replaced_by_hand


def test_a_primary_that_hangs_is_not_resumed_beside_the_one_that_a_person_has_promoted() -> None:
    inventory = inventory_of("replication", replicas=1)
    replaced = observed(inventory, {"node-1": silent("node-1"), "node-2": primary("node-2")})
    node = inventory.node("node-1")
    assert replaced_by_hand(node, replaced, inventory)
    assert not replaced_by_hand(node, observed(inventory, {}), inventory), "nobody took over: it goes on with what it has"
    watched = inventory_of("sentinel", replicas=1)
    assert not replaced_by_hand(watched.node("node-1"), replaced, watched), "sentinels tell it"
