"""A cluster is broken by hand in each way that `redis-topologies repair` knows, and repaired; no acknowledged write may be lost.

Before each repair, the dry run must report the same problems and change nothing.
"""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from redis.crc import key_slot

from tests.advice_reader import commands_in
from tests.live.faults import hang, kill_servers
from tests.live.following import follow, kind_of
from tests.live.harness import Stack, module_stack
from tests.live.ledger import Ledger, fill, lost, wait_until_durable
from tests.live.movers import assert_whole, kill_in_the_middle, look, stored
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.slots import ClusterSlots
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import cluster_nodes, text
from topologies.stack.inventory import Access

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {
    "topology": "cluster",
    "shards": 3,
    "replicas": 1,
    "cluster": {"node_timeout_seconds": 2},
    "memory": {"maxmemory": "128mb"},
    "replication": {"backlog": "8mb"},
}
KEYS = 6000
ONE, TWO, THREE = "node-1-1", "node-2-1", "node-3-1"

stack = module_stack(running_stack, "repair", SPEC)


@pytest.fixture(scope="module")
def ledger(access: Access) -> Ledger:
    return fill(access, "kept", KEYS)


@pytest.fixture
def fleet(access: Access) -> Iterator[Fleet]:
    with Fleet(access, access.inventory.data_nodes) as found:
        yield found


def slots_with_keys(live: ClusterSlots, owner: str, count: int) -> list[int]:
    """Return the first `count` slots of `owner` that hold keys of the ledger."""
    filled = {key_slot(f"kept:{number}".encode()) for number in range(KEYS)}
    return sorted(filled & set(live.slots_of(owner)))[:count]


def order(fleet: Fleet, node: str, *command: str | int) -> None:
    assert fleet.links[node].ask(*command) is not None


def migrate(access: Access, fleet: Fleet, source: str, target: str, slot: int, count: int) -> int:
    """Move up to `count` keys of a slot with MIGRATE, as in a manual reshard."""
    keys: Any = fleet.links[source].ask("CLUSTER", "GETKEYSINSLOT", slot, count)
    if keys:
        entry = access.inventory.node(target)
        login = ("AUTH2", "admin", access.credentials.password("admin"))
        order(fleet, source, "MIGRATE", entry.address, access.inventory.migrate_port(entry), "", 0, 1000, *login, "KEYS", *keys)
    return len(keys)


def open_slot(fleet: Fleet, live: ClusterSlots, source: str, target: str, slot: int) -> None:
    order(fleet, target, "CLUSTER", "SETSLOT", slot, "IMPORTING", live.node_id(source))
    order(fleet, source, "CLUSTER", "SETSLOT", slot, "MIGRATING", live.node_id(target))


def repaired(stack: Stack, *kinds: str, at_rest: bool = True, left: tuple[str, ...] = ()) -> dict[str, Any]:
    """Assert that the dry run finds each of `kinds`, then repair and assert that only the kinds `left` remain.

    `at_rest`: the servers change nothing by themselves meanwhile, so both have to find the same.
    """
    told = json.loads(stack.script("repair", "--dry-run", "--json").failed(10).output)
    assert set(kinds) <= {finding["kind"] for finding in told["findings"]}, told
    result = stack.script("repair", "--json")
    done: dict[str, Any] = json.loads((result.failed(10) if left else result.ok()).output)
    assert tuple(problem["kind"] for problem in done["left"]) == left, done
    if at_rest:
        assert done["found"] == told["findings"]
    return done


@pytest.mark.release
def test_a_whole_cluster_needs_no_repair(stack: Stack, access: Access, ledger: Ledger) -> None:
    stack.script("repair", "--dry-run").ok().says("nothing is wrong")
    stack.script("repair").ok().says("nothing is wrong")
    assert lost(access, ledger) == []


@pytest.mark.release
def test_slots_left_half_moved_by_hand_are_moved_to_their_end(stack: Stack, access: Access, ledger: Ledger, fleet: Fleet) -> None:
    live = look(access)
    both, only_target, only_source = slots_with_keys(live, ONE, 3)
    open_slot(fleet, live, ONE, TWO, both)
    migrate(access, fleet, ONE, TWO, both, 1)
    order(fleet, TWO, "CLUSTER", "SETSLOT", only_target, "IMPORTING", live.node_id(ONE))
    order(fleet, ONE, "CLUSTER", "SETSLOT", only_source, "MIGRATING", live.node_id(TWO))
    repaired(stack, "open")
    after = assert_whole(access)
    assert {after.owners[slot] for slot in (both, only_target, only_source)} == {TWO}
    assert lost(access, ledger) == []


def test_status_advises_a_plain_repair_only_for_slots_of_which_a_copy_is_left(start) -> None:
    stack = start({**SPEC, "replicas": 0})
    access = stack.access()
    fill(access, "kept", KEYS)
    live = look(access)
    still_served, copied = slots_with_keys(live, THREE, 2)
    first = access.inventory.node(ONE)
    with Fleet(access) as fleet:
        open_slot(fleet, live, THREE, ONE, copied)
        moved = migrate(access, fleet, THREE, ONE, copied, KEYS)
        order(fleet, ONE, "CLUSTER", "SETSLOT", copied, "STABLE")
        order(fleet, THREE, "FLUSHALL")
        order(fleet, THREE, "CLUSTER", "RESET", "HARD")
        order(fleet, THREE, "CLUSTER", "ADDSLOTS", still_served)  # a blank node would be a lost shard, which a restore rebuilds
        order(fleet, THREE, "CLUSTER", "BUMPEPOCH")
        for peer in (fleet.links[ONE], fleet.links[TWO]):  # else it hears of its former id, and becomes a replica of that
            wait_until("noaddr", lambda peer=peer: "" if "noaddr" in (view := text(peer.ask("CLUSTER", "NODES"))) else view, 30)
        order(fleet, THREE, "CLUSTER", "MEET", first.address, first.port)
    wait_until("unowned slots", lambda: "" if "gone with its data" in (said := stack.script("status").text) else said, 60)

    follow(Remedy.REPAIR, stack.script("status").failed(10), stack.env).failed(10).says(f"with {moved} key")
    status = stack.script("status").failed(10)
    assert [kind_of(command) for command in commands_in(status.text)] == [Remedy.REPAIR_WITH_LOSS]
    follow(Remedy.REPAIR_WITH_LOSS, status, stack.env).ok()
    assert assert_whole(access).owners[copied] == ONE


def test_a_primary_that_needs_a_replica_gets_it_back_before_keys_move(start) -> None:
    stack = start({**SPEC, "replication": {"backlog": "8mb", "min_replicas_to_write": 1}})
    access = stack.access()
    ledger, live = fill(access, "kept", KEYS), look(access)
    (slot,) = slots_with_keys(live, TWO, 1)
    with Fleet(access) as fleet:
        open_slot(fleet, live, TWO, ONE, slot)
        order(fleet, "node-1-2", "CLUSTER", "RESET", "HARD")
    assert f"node-1-2 becomes a replica of {ONE}" in repaired(stack, "open", at_rest=False)["did"]
    assert assert_whole(access).owners[slot] == ONE
    assert lost(access, ledger) == []


def test_a_move_whose_mover_was_killed_goes_on(stack: Stack, access: Access, ledger: Ledger) -> None:
    kill_in_the_middle(access, {"3": 0.0})
    repaired(stack, "interrupted", left=("too_few_voters",))  # the move empties one of three shards
    assert assert_whole(access).slots_of(THREE) == []
    assert lost(access, ledger) == []
    follow(Remedy.RESHARD, stack.script("status").failed(10), stack.env).ok()
    assert assert_whole(access).slots_of(THREE)


@pytest.mark.release
def test_stray_keys_go_home_and_second_copies_do_not_replace_what_the_owner_has(
    stack: Stack, access: Access, ledger: Ledger, fleet: Fleet
) -> None:
    live = look(access)
    slots = slots_with_keys(live, TWO, 40)
    for slot in slots:
        open_slot(fleet, live, TWO, THREE, slot)
        migrate(access, fleet, TWO, THREE, slot, 100)
        for node in (TWO, THREE):
            order(fleet, node, "CLUSTER", "SETSLOT", slot, "STABLE")
    gone = [key for key in ledger.acknowledged if key_slot(key.encode()) in slots]
    assert set(lost(access, ledger)) == set(gone), "the owner does not find them any more"
    written_since = gone[0]
    order(fleet, TWO, "SET", written_since, "newer")
    done = repaired(stack, "orphans")
    assert any(f"{len(gone) - 1:,} keys moved from {THREE} to {TWO}, 1 copies were deleted" in line for line in done["did"])
    assert_whole(access)
    assert fleet.links[TWO].ask("GET", written_since) == "newer"
    (kept,) = [key.decode() for key in stored(access, live) if key.startswith(b"redis-topologies:replaced:")]
    assert any(kept in line for line in done["did"])
    assert fleet.links[TWO].ask("GETDEL", kept) == ledger.acknowledged[written_since]
    order(fleet, TWO, "SET", written_since, ledger.acknowledged[written_since])
    assert lost(access, ledger) == []


@pytest.mark.release
def test_a_slot_that_nobody_owns_goes_to_whoever_has_its_keys(stack: Stack, access: Access, ledger: Ledger, fleet: Fleet) -> None:
    live = look(access)
    untold, dropped = slots_with_keys(live, ONE, 2)
    # A manual reshard moved all keys and sent SETSLOT to the source, but not to the target.
    open_slot(fleet, live, ONE, THREE, untold)
    while migrate(access, fleet, ONE, THREE, untold, 100):
        pass
    order(fleet, ONE, "CLUSTER", "SETSLOT", untold, "NODE", live.node_id(THREE))
    order(fleet, THREE, "CLUSTER", "SETSLOT", untold, "STABLE")
    order(fleet, ONE, "CLUSTER", "DELSLOTS", dropped)
    follow(Remedy.PLAN_REPAIR, stack.script("reshard").failed(), stack.env).failed(10).says(str(untold), str(dropped))
    follow(Remedy.REPAIR, stack.script("status").failed(), stack.env).ok()
    after = assert_whole(access)
    assert (after.owners[untold], after.owners[dropped]) == (THREE, ONE)
    assert lost(access, ledger) == []


def test_a_replica_that_was_moved_returns_to_its_shard(stack: Stack, access: Access, fleet: Fleet) -> None:
    stack.wait_healthy(access, 20)
    order(fleet, "node-2-2", "CLUSTER", "REPLICATE", look(access).node_id(ONE))
    wait_until("the move", lambda: "" if "node-2-2" in look(access).replicas_of(ONE) else "not yet", 20)
    wait_until("its copy", lambda: "" if observe_stack(access).of("node-2-2").replication.link_up else "not yet", 20)
    follow(Remedy.SPREAD, stack.script("status").failed(10), stack.env).ok()
    stack.wait_healthy(access, 20)
    assert list(look(access).replicas_of(TWO)) == ["node-2-2"]


@pytest.mark.parametrize("was", ["replica", "primary"])
def test_a_server_that_hangs_is_started_again(was: str, stack: Stack, access: Access, ledger: Ledger) -> None:
    live = look(access)
    node = next(name for name in live.primaries if live.slots_of(name))
    victim = node if was == "primary" else live.replicas_of(node)[0]
    hang(access, victim)
    done = repaired(stack, "silent")
    assert done["did"] == [f"{victim} was started again and answers"]
    stack.wait_healthy(access, 30)
    if was == "primary":
        stack.script("switchover", "--to", victim).ok()
    assert lost(access, ledger) == []


@pytest.mark.full  # nodes keep a ban of a minute on what they were told to forget
def test_two_owners_that_do_not_know_each_other_become_one_and_no_key_of_either_is_lost(
    stack: Stack, access: Access, ledger: Ledger, fleet: Fleet
) -> None:
    live = look(access)
    slots = slots_with_keys(live, ONE, 20)
    order(fleet, ONE, "CLUSTER", "FORGET", live.node_id(TWO))
    order(fleet, TWO, "CLUSTER", "FORGET", live.node_id(ONE))
    order(fleet, TWO, "CLUSTER", "BUMPEPOCH")
    for slot in slots:
        order(fleet, TWO, "CLUSTER", "SETSLOT", slot, "NODE", live.node_id(TWO))
    names = [key for key in ledger.acknowledged if key_slot(key.encode()) in slots]
    order(fleet, TWO, "SET", names[0], ledger.acknowledged[names[0]])
    done = repaired(stack, "doubled", "forgotten", at_rest=False)
    assert any("keys moved from" in line for line in done["did"])
    after = assert_whole(access)
    assert {after.owners[slot] for slot in slots} == {TWO}
    stack.wait_healthy(access, 20)
    assert lost(access, ledger) == []


@pytest.mark.full  # nodes keep a ban of a minute on what they were told to forget
def test_a_node_that_was_forgotten_is_met_again(stack: Stack, access: Access, ledger: Ledger, fleet: Fleet) -> None:
    live = look(access)
    for name in (ONE, TWO):
        order(fleet, name, "CLUSTER", "FORGET", live.node_id("node-3-2"))
    repaired(stack, "forgotten", at_rest=False)
    for name in (ONE, TWO):
        listed = {node.node_id for node in cluster_nodes(text(fleet.links[name].ask("CLUSTER", "NODES")))}
        assert live.node_id("node-3-2") in listed
    stack.wait_healthy(access, 20)
    assert lost(access, ledger) == []


@pytest.mark.release
def test_after_the_loss_of_most_primaries_replicas_take_over_when_they_are_told_to(
    stack: Stack, access: Access, ledger: Ledger
) -> None:
    stack.wait_healthy(access, 20)
    assert lost(access, ledger) == []
    live = look(access)
    victims = [name for name in live.primaries if live.slots_of(name)][:2]
    heirs = {name: live.replicas_of(name)[0] for name in victims}
    wait_until_durable(access)
    kill_servers(stack, [access.inventory.node(name) for name in victims])
    for name in victims:
        stack.container(name).kill()
    refused = json.loads(stack.script("repair", "--json").failed(10).output)
    assert refused["did"] == []
    follow(Remedy.REPAIR_WITH_LOSS, "\n".join(refused["held_back"]), stack.env).failed(10).says(
        "takes over slots", "does not answer"
    )
    after = look(access)
    assert {after.current_primary_for(name) for name in victims} == set(heirs.values())
    assert lost(access, ledger) == []
    for name in victims:
        stack.container(name).start()
    stack.wait_healthy(access, 60)
    stack.script("repair").ok().says("nothing is wrong")
    assert len(set(stored(access, assert_whole(access)))) >= KEYS
    assert lost(access, ledger) == []
    wait_until("one primary per shard", lambda: "" if len(look(access).primaries) == 3 else "not yet", 10)
    for name in victims:
        stack.script("switchover", "--to", name).ok()
