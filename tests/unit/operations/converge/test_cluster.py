"""Forming and repairing a cluster: what is decided from hand-written states, and whole runs against a model."""

from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.unit.observations import (
    also_knowing,
    blank_member,
    formed,
    identifier,
    inventory_of,
    observed,
    server,
    silent,
    with_line,
)
from tests.unit.simulated_servers import SimulatedCluster
from topologies.errors import CheckFailed, NotOurs
from topologies.health.observing.observation import NodeState
from topologies.health.observing.slots import cluster_slots
from topologies.operations.converge.actions import Decision
from topologies.operations.converge.cluster import (
    MEETING_MS_PER_LINK,
    MOST_HANDSHAKES,
    SETTLE,
    decide_cluster,
    planned_slots,
    shard_primary,
)
from topologies.servers.replies import ClusterNode, Slots, slot_total, uncovered
from topologies.stack.inventory import Inventory

CLUSTER = inventory_of("cluster")
ROUNDS = 40


def step(states: dict[str, NodeState], inventory: Inventory = CLUSTER, overdue: frozenset[str] = frozenset()) -> Decision:
    return decide_cluster(observed(inventory, states), inventory, overdue)


def blank_cluster(inventory: Inventory = CLUSTER) -> dict[str, NodeState]:
    return {n.name: blank_member(inventory, n.name) for n in inventory.nodes}


def words(decided: Decision, command: str) -> dict[str, list[tuple[object, ...]]]:
    """The commands of one kind that were decided, by node."""
    found: dict[str, list[tuple[object, ...]]] = {}
    for action in decided.actions:
        for line in action.commands:
            if command in line:
                found.setdefault(action.node, []).append(line)
    return found


def run(model: SimulatedCluster, rounds: int = ROUNDS) -> int:
    """Decide and act until nothing is left; returns the number of rounds."""
    for number in range(rounds):
        decided = decide_cluster(model.observe(), model.inventory)
        if decided.is_done:
            return number
        model.apply(decided.actions)
    raise AssertionError(f"not settled after {rounds} rounds: {decided}")


def formed_model(inventory: Inventory = CLUSTER) -> SimulatedCluster:
    model = SimulatedCluster(inventory)
    run(model)
    for member in model.members.values():
        member.keys = 10
    return model


@pytest.mark.parametrize("shards", [3, 5, 7, 48])
def test_planned_slots_cover_everything_once_and_evenly(shards: int) -> None:
    parts: list[Slots] = [(planned_slots(shard, shards),) for shard in range(1, shards + 1)]
    assert uncovered(parts) == ()
    sizes = [slot_total(part) for part in parts]
    assert sum(sizes) == 16384
    assert max(sizes) - min(sizes) <= 1


# A new cluster


def test_blank_nodes_first_get_slots_and_epochs_of_their_own() -> None:
    decided = step(blank_cluster())
    assert words(decided, "ADDSLOTSRANGE") == {
        "node-1-1": [("CLUSTER", "ADDSLOTSRANGE", 0, 5460)],
        "node-2-1": [("CLUSTER", "ADDSLOTSRANGE", 5461, 10921)],
        "node-3-1": [("CLUSTER", "ADDSLOTSRANGE", 10922, 16383)],
    }
    epochs = [line[2] for lines in words(decided, "SET-CONFIG-EPOCH").values() for line in lines]
    assert len(set(epochs)) == 6
    assert not words(decided, "MEET")


def test_nothing_is_formed_while_a_node_is_missing() -> None:
    decided = step(blank_cluster() | {"node-3-2": silent("node-3-2")})
    assert decided.actions == ()
    assert [wait.key for wait in decided.waits] == ["nodes"]


def test_a_node_that_claims_slots_on_its_own_is_not_made_part_of_a_new_cluster() -> None:
    states = blank_cluster()
    states["node-2-2"] = with_line(states["node-2-2"], identifier("node-2-2"), slots=((0, 99),))
    with pytest.raises(CheckFailed, match=r"node-2-2 claims slots 0-99 .* redis-shop-node-2-2-data holds data from elsewhere"):
        step(states)


@given(st.data())
def test_an_interrupted_forming_ends_formed(data: st.DataObject) -> None:
    """Whatever part of each round's actions was sent, the rest follows; a model that refuses wrong commands watches."""
    model = SimulatedCluster(CLUSTER)
    for _ in range(data.draw(st.integers(0, 6))):
        actions = decide_cluster(model.observe(), CLUSTER).actions
        model.apply(action for action in actions if data.draw(st.booleans()))
    run(model)
    for name, member in model.members.items():
        node = CLUSTER.node(name)
        leads = node.member == 1
        assert member.slots == ((planned_slots(node.shard, 3),) if leads else ())
        assert member.primary_id == (None if leads else identifier(f"node-{node.shard}-1"))


def test_forming_takes_few_rounds() -> None:
    """Here nodes learn of each other by MEET alone. Real ones also tell each other whom they know."""
    assert run(SimulatedCluster(CLUSTER)) <= 5
    assert run(SimulatedCluster(inventory_of("cluster", shards=12))) <= 7


def test_many_nodes_are_not_all_introduced_at_once() -> None:
    """96 nodes on two processors that were did not form a cluster: introductions took too long, failed, and were repeated."""
    model = SimulatedCluster(inventory_of("cluster", shards=48, memory={"maxmemory": "16mb"}))
    model.apply(decide_cluster(model.observe(), model.inventory).actions)
    meetings = words(decide_cluster(model.observe(), model.inventory), "MEET")
    assert {len(lines) for lines in meetings.values()} == {MOST_HANDSHAKES}
    incoming = Counter(line[2] for lines in meetings.values() for line in lines)
    assert set(incoming.values()) == {MOST_HANDSHAKES}


def test_parts_of_a_cluster_that_is_just_being_formed_are_no_other_cluster() -> None:
    """Seen on a busy machine: introductions arrive in any order, so some nodes know only each other for a moment."""
    model = SimulatedCluster(CLUSTER)
    model.apply(decide_cluster(model.observe(), CLUSTER).actions)
    part = {"node-2-2", "node-3-1"}
    for name, member in model.members.items():
        friends = part if name in part else set(model.members) - part
        member.known = {identifier(other): model.line(other) for other in friends - {name}}
    run(model)
    assert all(len(member.known) == len(model.members) - 1 for member in model.members.values())


def test_a_part_that_knows_a_node_which_answers_too_late_is_no_other_cluster_and_waits_for_it() -> None:
    """Seen with 48 nodes on a busy machine."""
    model = SimulatedCluster(CLUSTER)
    model.apply(decide_cluster(model.observe(), CLUSTER).actions)
    model.members["node-2-1"].known = {identifier("node-3-1"): model.line("node-3-1")}
    model.members["node-3-1"].up = False
    decided = decide_cluster(model.observe(), CLUSTER)
    assert (decided.actions, [wait.key for wait in decided.waits]) == ((), ["nodes"])
    model.members["node-3-1"].up = True
    run(model)


# A formed cluster


def test_a_formed_cluster_is_left_alone() -> None:
    assert step(formed(CLUSTER)).is_done


@given(st.sets(st.sampled_from([1, 2, 3])))
def test_promoted_roles_are_left_alone(failed_over: set[int]) -> None:
    assert step(formed(CLUSTER, {shard: f"node-{shard}-2" for shard in failed_over})).is_done


def test_a_missing_node_is_waited_for_and_nothing_is_done_about_it() -> None:
    decided = step(formed(CLUSTER) | {"node-1-1": silent("node-1-1")})
    assert decided.actions == ()
    assert {wait.key for wait in decided.waits} == {"nodes"}


def test_a_primary_that_came_back_is_waited_for_until_it_accepts_writes() -> None:
    states = formed(CLUSTER)
    back = {name: replace(states[name], unconfirmed=True) for name in ("node-1-1", "node-2-2")}
    (wait,) = step(states | back).waits
    assert wait.text == "the other nodes to see that node-1-1 came back"
    assert step(states | back, overdue=frozenset({wait.key})).is_done


def test_open_slots_and_roles_moved_by_hand_are_not_touched() -> None:
    states = formed(CLUSTER)
    for name, state in states.items():
        states[name] = with_line(state, identifier("node-3-2"), primary_id=identifier("node-1-1"))
    assert step(states).actions == ()


def test_a_changed_node_timeout_is_set_back() -> None:
    states = formed(CLUSTER)
    view = states["node-2-1"].cluster
    assert view is not None
    states["node-2-1"] = replace(states["node-2-1"], cluster=replace(view, node_timeout_ms=500))
    assert words(step(states), "cluster-node-timeout") == {"node-2-1": [("CONFIG", "SET", "cluster-node-timeout", 5000)]}


@pytest.mark.parametrize(("keys", "uptime", "hurried"), [(0, 60, True), (5, 60, False), (0, 1, False)])
def test_the_time_out_is_lowered_only_while_nothing_is_stored_and_the_server_is_up_long_enough(
    keys: int, uptime: int, hurried: bool
) -> None:
    states = formed(CLUSTER, keys=keys)
    for name, state in states.items():
        assert state.cluster is not None
        assert state.info is not None
        view = replace(state.cluster, state_ok=not state.cluster.slots)
        states[name] = replace(state, cluster=view, info=replace(state.info, uptime_seconds=uptime))
    assert not words(step(states), "cluster-node-timeout")
    lowered = words(step(states, overdue=frozenset({SETTLE})), "cluster-node-timeout")
    assert set(lowered) == ({"node-1-1", "node-2-1", "node-3-1"} if hurried else set())


@pytest.mark.parametrize(("tls", "shards", "is_raised"), [("required", 24, True), ("required", 3, False), ("off", 24, True)])
def test_a_large_cluster_gets_a_longer_time_out_before_it_meets(tls: str, shards: int, is_raised: bool) -> None:
    model = SimulatedCluster(inventory_of("cluster", shards=shards, tls=tls))
    model.apply(decide_cluster(model.observe(), model.inventory).actions)
    first = decide_cluster(model.observe(), model.inventory).actions[0].commands[0]
    assert (first == ("CONFIG", "SET", "cluster-node-timeout", MEETING_MS_PER_LINK * (2 * shards) ** 2)) == is_raised


@pytest.mark.parametrize(("keys", "connected", "is_set_back"), [(0, False, False), (0, True, True), (1, False, True)])
def test_the_longer_time_out_ends_when_all_have_met_or_a_key_is_stored(keys: int, connected: bool, is_set_back: bool) -> None:
    inventory = inventory_of("cluster", shards=24, tls="required")
    states = formed(inventory, keys=keys)
    for name, state in states.items():
        assert state.cluster is not None
        states[name] = replace(state, cluster=replace(state.cluster, node_timeout_ms=MEETING_MS_PER_LINK * len(states) ** 2))
    states["node-2-2"] = with_line(states["node-2-2"], identifier("node-1-1"), connected=connected)
    expected = {name: [("CONFIG", "SET", "cluster-node-timeout", 7000)] for name in states if is_set_back}
    assert words(step(states, inventory), "cluster-node-timeout") == expected


def test_an_outdated_line_is_refreshed_by_a_message_from_the_node_itself() -> None:
    states = formed(CLUSTER)
    states["node-2-2"] = with_line(states["node-2-2"], identifier("node-1-1"), slots=())
    met = words(step(states), "MEET")
    assert met == {"node-1-1": [("CLUSTER", "MEET", CLUSTER.node("node-2-2").address, 6379, 16379)]}


def test_an_unknown_name_is_not_chased_in_every_round_because_each_meeting_breaks_the_link_that_brings_it():
    states = formed(CLUSTER)
    states["node-2-2"] = with_line(states["node-2-2"], identifier("node-1-1"), hostname="former.example")
    (action,) = step(states).actions
    assert (action.node, action.commands) == ("node-1-1", (("CLUSTER", "MEET", CLUSTER.node("node-2-2").address, 6379, 16379),))
    assert action.again_after_seconds > 0


def test_a_node_at_an_old_address_announces_the_new_one() -> None:
    states = formed(CLUSTER)
    for name in ("node-1-1", "node-2-1"):
        states[name] = with_line(states[name], identifier("node-3-2"), address="10.1.1.1", flags=frozenset({"slave", "fail"}))
    decided = step(states)
    assert set(words(decided, "MEET")) == {"node-3-2"}
    assert [a.text for a in decided.actions] == ["node-3-2 announce their new address"]


# Lost volumes


@given(st.sets(st.sampled_from([n.name for n in CLUSTER.nodes]), min_size=1, max_size=3))
def test_wiped_nodes_come_back_as_replicas_and_no_slot_changes_to_an_empty_node(wiped: set[str]) -> None:
    """As long as each shard keeps one copy and the primaries keep a majority."""
    shards = [CLUSTER.node(name).shard for name in wiped]
    leaders = [name for name in wiped if CLUSTER.node(name).member == 1]
    if len(set(shards)) < len(shards) or len(leaders) > 1:
        return
    model = formed_model()
    for name in wiped:
        model.wipe(name)
    run(model)
    for name, member in model.members.items():
        assert bool(member.slots) != bool(member.primary_id)
        assert member.keys == 10, f"{name} lost its data"
        if name in wiped:
            assert member.primary_id is not None
        assert len(member.known) == len(model.members) - 1, f"{name} still lists a former node"


def test_a_shard_without_a_copy_is_reported_and_not_given_away() -> None:
    model = formed_model()
    model.wipe("node-2-1")
    model.wipe("node-2-2")
    with pytest.raises(CheckFailed, match=r"slots 5461-10921 .* have no copy left; node-2-1, node-2-2 came back empty"):
        run(model)
    assert not model.members["node-2-1"].slots
    assert not model.members["node-2-2"].slots


def test_slots_that_were_taken_from_their_owner_by_hand_are_left_to_the_repair() -> None:
    """Their keys are still there, so nothing has to be given up."""
    gone = [with_line(state, identifier("node-3-1"), slots=((10922, 16382),)) for state in formed(CLUSTER).values()]
    with pytest.raises(CheckFailed, match=r"slots 16383 .* have no owner.* `redis-topologies repair --stack shop`"):
        step({state.name: state for state in gone})


def test_lost_slots_are_no_conclusion_while_a_node_is_missing() -> None:
    model = formed_model()
    model.wipe("node-2-1")
    model.members["node-2-2"].up = False
    for _ in range(5):
        decided = decide_cluster(model.observe(), CLUSTER)
        assert not words(decided, "ADDSLOTSRANGE")
        model.apply(decided.actions)
    assert "nodes" in {wait.key for wait in decided.waits}


def test_replicas_take_over_without_votes_when_most_primaries_came_back_empty() -> None:
    model = formed_model()
    model.wipe("node-1-1")
    model.wipe("node-2-1")
    run(model)
    assert {name for name, member in model.members.items() if member.slots} == {"node-1-2", "node-2-2", "node-3-1"}


@pytest.mark.parametrize(
    ("lost", "away", "is_allowed"), [("node-1-2", "", True), ("node-1-1", "", False), ("node-1-1", "node-1-2", False)]
)
def test_a_blank_node_serves_copies_only_when_no_replica_of_its_predecessor_can_be_left(lost, away, is_allowed) -> None:
    model = formed_model()
    model.wipe(lost)
    if away:
        model.members[away].up = False
    states = {node.name: replace(node, withholds_copies=node.name == lost) for node in model.observe().nodes}
    actions = decide_cluster(observed(CLUSTER, states), CLUSTER).actions
    allowed = [action.node for action in actions if "repl-diskless-sync-delay" in action.commands[0]]
    assert allowed == [lost] * is_allowed


def test_no_failover_is_forced_while_a_node_is_missing() -> None:
    """The missing one may be the old primary's other replica, with newer data."""
    model = formed_model()
    model.wipe("node-1-1")
    model.members["node-3-2"].up = False
    assert not words(decide_cluster(model.observe(), CLUSTER), "FAILOVER")
    model.members["node-3-2"].up = True
    assert words(decide_cluster(model.observe(), CLUSTER), "FAILOVER")


def test_a_former_node_is_remembered_as_long_as_its_slots_have_no_other_owner() -> None:
    model = formed_model()
    former = model.members["node-2-1"].node_id
    for name in ("node-2-1", "node-2-2"):
        model.wipe(name)
    decided = decide_cluster(model.observe(), CLUSTER)
    assert words(decided, "FORGET")
    assert not any(former in line for lines in words(decided, "FORGET").values() for line in lines)


def test_a_forced_failover_is_not_repeated_at_once() -> None:
    model = formed_model()
    model.wipe("node-1-1")
    (action,) = [a for a in decide_cluster(model.observe(), CLUSTER).actions if "FAILOVER" in a.commands[0]]
    assert (action.node, action.commands) == ("node-1-2", (("CLUSTER", "FAILOVER", "FORCE"),))
    assert action.again_after_seconds > 2 * 5


# More nodes


def test_new_replicas_of_a_grown_stack_join_the_primaries_that_serve_now() -> None:
    grown = inventory_of("cluster", replicas=2)
    states = formed(CLUSTER, {2: "node-2-2"}) | {f"node-{s}-3": blank_member(grown, f"node-{s}-3") for s in (1, 2, 3)}
    slots = cluster_slots(observed(grown, states), grown)
    assert [shard_primary(slots, f"node-{s}-3") for s in (1, 2, 3)] == ["node-1-1", "node-2-2", "node-3-1"]
    model = SimulatedCluster(grown)
    old = formed_model()
    model.members |= old.members
    run(model)
    assert all(model.members[f"node-{s}-3"].primary_id == identifier(f"node-{s}-1") for s in (1, 2, 3))


@pytest.mark.parametrize("replicas", [0, 1, 2])
def test_new_shards_join_with_a_primary_without_slots_and_its_replicas(replicas: int) -> None:
    small, grown = inventory_of("cluster", replicas=replicas), inventory_of("cluster", shards=5, replicas=replicas)
    old, model = SimulatedCluster(small), SimulatedCluster(grown)
    run(old)
    model.members |= old.members
    run(model)
    for name, member in model.members.items():
        node = grown.node(name)
        assert bool(member.slots) == (node.shard <= 3 and node.member == 1)
        assert member.primary_id == (None if node.member == 1 else identifier(f"node-{node.shard}-1"))
        assert len(member.known) == len(model.members) - 1


def test_a_shard_that_was_emptied_keeps_its_primary_and_its_replicas() -> None:
    model = formed_model()
    model.members["node-1-1"].slots = ((0, 10921),)
    model.members["node-2-1"].slots = ()
    for member in model.members.values():
        for name in ("node-1-1", "node-2-1"):
            if identifier(name) in member.known:
                member.known[identifier(name)] = model.line(name)
    assert decide_cluster(model.observe(), CLUSTER).is_done


def test_a_replica_that_left_the_stack_is_forgotten_once_it_is_seen_as_gone() -> None:
    gone = ClusterNode("f" * 40, "10.213.7.200", 6379, frozenset({"slave"}), identifier("node-1-1"), 1, True, ())
    live = {name: also_knowing(state, gone) for name, state in formed(CLUSTER).items()}
    decided = step(live)
    assert decided.actions == ()
    assert [wait.text for wait in decided.waits] == ["ffffffff at 10.213.7.200:6379, which left the stack, to be noticed as gone"]
    failed = replace(gone, flags=frozenset({"slave", "fail"}))
    dead = {name: also_knowing(state, failed) for name, state in formed(CLUSTER).items()}
    assert set(words(step(dead), "FORGET")) == {n.name for n in CLUSTER.nodes}


# Other clusters


def test_a_live_node_of_another_cluster_is_refused_when_it_stays() -> None:
    stranger = ClusterNode("e" * 40, "10.9.9.9", 6379, frozenset({"master"}), None, 1, True, ())
    states = formed(CLUSTER)
    states["node-1-1"] = also_knowing(states["node-1-1"], stranger)
    assert step(states).actions == ()
    with pytest.raises(NotOurs, match=r"not its own: eeeeeeee at 10\.9\.9\.9:6379"):
        step(states, overdue=frozenset({f"stranger {stranger.node_id}"}))


def test_a_node_that_starts_late_in_a_new_subnet_is_no_stranger():
    late = identifier("node-1-2")
    states = {name: with_line(state, late, address="10.9.9.60") for name, state in formed(CLUSTER).items()}
    decided = step(states | {"node-1-2": silent("node-1-2")})
    assert decided.waits and not decided.actions


def test_a_node_with_another_clusters_state_is_never_met() -> None:
    other = ClusterNode("d" * 40, "10.9.9.9", 6379, frozenset({"master", "fail"}), None, 1, False, ((0, 5460),))
    stray = also_knowing(blank_member(CLUSTER, "node-3-2", "c" * 40), other)
    stray = with_line(stray, "c" * 40, slots=((5461, 10921),))
    with pytest.raises(NotOurs, match=r"node-3-2 of stack shop hold the state of another cluster"):
        step(formed(CLUSTER) | {"node-3-2": stray})


def test_a_lone_node_whose_slots_are_served_already_is_never_met() -> None:
    stray = with_line(blank_member(CLUSTER, "node-3-2", "c" * 40), "c" * 40, slots=((0, 16383),))
    stray = replace(stray, info=server(keys=7))
    with pytest.raises(NotOurs, match="node-3-2"):
        step(formed(CLUSTER) | {"node-3-2": stray})


def test_a_primary_outranks_the_epoch_under_which_somebody_still_knows_its_replica():
    stack = inventory_of("cluster")
    states = formed(stack)
    stuck = {"flags": frozenset({"master"}), "primary_id": None, "config_epoch": 5}
    seen = observed(stack, states | {"node-3-2": with_line(states["node-3-2"], identifier("node-1-2"), **stuck)})
    assert words(decide_cluster(seen, stack), "BUMPEPOCH") == {}
    assert list(words(decide_cluster(seen, stack, frozenset({"epochs"})), "BUMPEPOCH")) == ["node-1-1"]
