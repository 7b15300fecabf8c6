"""What is found wrong in hand-written states of a cluster, and what would be done about it, in which order."""

from dataclasses import replace

import pytest

from tests.unit.observations import (
    also_knowing,
    blank_member,
    formed,
    grouped,
    identifier,
    inventory_of,
    observed,
    silent,
    with_line,
)
from topologies.health.diagnosing.cluster_problems import Evidence
from topologies.health.observing.observation import ClusterView, NodeState, Observation
from topologies.health.observing.slots import cluster_slots
from topologies.operations.reshard.journal import JournalEntry, JournalState
from topologies.operations.reshard.slot_plan import Move
from topologies.repair.evidence import CloserLook, evidence_of
from topologies.repair.plan import RepairPlan, plan_repair
from topologies.repair.problem_types import ClusterProblem
from topologies.servers.replies import SLOT_COUNT, OpenSlot, slots_in

INVENTORY = inventory_of("cluster", shards=3, replicas=1)
ONE, TWO, THREE = "node-1-1", "node-2-1", "node-3-1"
FIRST, SECOND, THIRD = (0, 5460), (5461, 10921), (10922, SLOT_COUNT - 1)
STRANGER = "f" * 40


def picture(
    states: dict[str, NodeState], held: dict[str, dict[int, int]] | None = None, journal: JournalState | None = None
) -> CloserLook:
    observation: Observation = observed(INVENTORY, states)
    slots = cluster_slots(observation, INVENTORY)
    return CloserLook(slots, evidence_of(slots, held or {}, journal))


def found(seen: CloserLook) -> list[str]:
    return [finding.kind for finding in seen.problems]


def plan(seen: CloserLook, accept_loss: bool = False) -> RepairPlan:
    return plan_repair(seen.problems, INVENTORY, seen.ids, accept_loss)


def stages(proposed: RepairPlan) -> list[str]:
    return [step.stage for step in proposed.steps]


def commands(proposed: RepairPlan) -> list[tuple[str, str]]:
    """(node, command) of all steps, in order."""
    return [
        (action.node, " ".join(map(str, command)))
        for step in proposed.steps
        for action in step.actions
        for command in action.commands
    ]


def view_of(state: NodeState) -> ClusterView:
    assert state.cluster is not None
    return state.cluster


def claiming(states: dict[str, NodeState], name: str, *ranges: tuple[int, int], epoch: int | None = None) -> None:
    """`name` says of itself that it owns these slots; what others believe of it stays."""
    me = view_of(states[name]).me
    states[name] = with_line(states[name], me.node_id, slots=ranges, config_epoch=me.config_epoch if epoch is None else epoch)


def believed(states: dict[str, NodeState], name: str, *ranges: tuple[int, int]) -> None:
    """All others believe that `name` owns these slots."""
    for other, state in states.items():
        if other != name:
            states[other] = with_line(state, identifier(name), slots=ranges)


def marked(states: dict[str, NodeState], name: str, *marks: OpenSlot) -> None:
    states[name] = with_line(states[name], identifier(name), open_slots=marks)


def down(states: dict[str, NodeState], *names: str, seen: str = "fail") -> None:
    """These nodes are gone, and the others have noticed."""
    for name in names:
        states[name] = silent(name)
    for other, state in states.items():
        for name in names:
            if state.cluster is not None:
                line = view_of(states[other]).knows(identifier(name))
                assert line is not None
                changed = with_line(states[other], identifier(name), flags=line.flags | {seen}, connected=False)
                states[other] = changed


def test_nothing_is_found_in_a_whole_cluster() -> None:
    held = {ONE: {0: 3, 5460: 1}, TWO: {5461: 2}, THREE: {SLOT_COUNT - 1: 9}}
    seen = picture(formed(INVENTORY), held, JournalState(None, (), None))
    assert seen.problems == ()
    assert plan(seen) == RepairPlan((), ())


def test_a_slot_in_mid_move_is_moved_to_its_end_and_its_keys_on_the_target_are_no_orphans() -> None:
    states = formed(INVENTORY)
    marked(states, ONE, OpenSlot(7, "migrating", identifier(TWO)))
    marked(states, TWO, OpenSlot(7, "importing", identifier(ONE)))
    seen = picture(states, {ONE: {7: 5}, TWO: {7: 4}})
    assert found(seen) == ["open"]
    assert stages(plan(seen)) == ["finish"]


def test_keys_at_the_successor_of_a_target_are_no_orphans() -> None:
    successor = "node-2-2"
    leaders = {1: ONE, 2: successor, 3: THREE}
    states = grouped(INVENTORY, {node.name: leaders[node.shard] for node in INVENTORY.data_nodes})
    marked(states, ONE, OpenSlot(7, "migrating", identifier(TWO)))
    assert stages(plan(picture(states, {ONE: {7: 5}, successor: {7: 4}}))) == ["finish"]


def test_a_slot_that_only_the_journal_knows_to_be_half_moved_is_not_taken_for_stray_keys() -> None:
    entry = JournalEntry("me", "now", "equal shares", {7: TWO}, {7: ONE})
    journal = JournalState(entry, (Move(ONE, TWO, (7,)),), None)
    seen = picture(formed(INVENTORY), {TWO: {7: 4}}, journal)
    assert found(seen) == ["open", "interrupted"]
    assert stages(plan(seen)) == ["finish"]
    assert "equal shares" in plan(seen).steps[0].text
    assert found(picture(formed(INVENTORY), {TWO: {7: 4}})) == ["orphans"], "without the journal nobody can tell"


def test_a_mark_that_leads_nowhere_is_taken_away() -> None:
    states = formed(INVENTORY)
    marked(states, ONE, OpenSlot(7, "importing", identifier(TWO)))
    assert "stale" in picture(states).problems[0].text
    assert stages(plan(picture(states))) == ["finish"]


def test_of_two_owners_the_one_with_the_lower_epoch_stops_serving_before_the_two_can_meet() -> None:
    states = formed(INVENTORY)
    claiming(states, TWO, (5451, 10921), epoch=9)
    states[ONE] = replace(states[ONE], cluster=replace(view_of(states[ONE]), nodes=view_of(states[ONE]).nodes[:1]))
    seen = picture(states, {ONE: {5455: 3}, TWO: {5455: 2}})
    proposed = plan(seen)
    assert stages(proposed)[:2] == ["yield", "meet"]
    assert commands(proposed)[0] == (ONE, "CLUSTER DELSLOTSRANGE 5451 5460")
    assert "home" not in stages(proposed), "its keys are stray only once it does not serve them"


def test_keys_that_a_node_holds_of_a_foreign_slot_go_home() -> None:
    seen = picture(formed(INVENTORY), {ONE: {0: 5, 6000: 2, 6001: 1}, TWO: {6000: 7}})
    (step,) = plan(seen).steps
    assert step.stage == "home"
    assert step.misplaced is not None
    assert (step.misplaced.node, step.misplaced.owner, step.misplaced.slots, step.misplaced.keys) == (ONE, TWO, (6000, 6001), 3)


def test_a_slot_without_an_owner_goes_to_whoever_holds_most_of_its_keys() -> None:
    states = formed(INVENTORY)
    claiming(states, TWO, (5461, 5999), (6002, 10921))
    seen = picture(states, {ONE: {6000: 2}, TWO: {6000: 7}})
    proposed = plan(seen)
    assert commands(proposed) == [
        (TWO, f"CLUSTER SETSLOT 6000 NODE {identifier(TWO)}"),
        (TWO, f"CLUSTER SETSLOT 6001 NODE {identifier(TWO)}"),
        (TWO, "CLUSTER BUMPEPOCH"),
    ]
    assert "orphans" not in found(seen), "whose keys are stray is known only when the slot has an owner"


def test_an_empty_slot_without_an_owner_that_nobody_remembers_goes_to_its_neighbour() -> None:
    states = formed(INVENTORY)
    claiming(states, THREE, (10923, SLOT_COUNT - 1))
    believed(states, THREE, (10923, SLOT_COUNT - 1))
    (finding,) = picture(states).problems
    assert (finding.kind, "no node holds a key" in finding.text) == ("unowned", True)
    assert commands(plan(picture(states)))[0] == (TWO, f"CLUSTER SETSLOT 10922 NODE {identifier(TWO)}")


def test_slots_of_a_silent_node_are_never_given_away() -> None:
    states = formed(INVENTORY)
    states[THREE] = silent(THREE)  # nobody else has noticed: the cluster reaches it, we do not
    assert found(picture(states)) == ["silent"]
    assert plan(picture(states)).steps == ()
    assert "redis-topologies up --stack shop" in plan(picture(states)).held_back[0]


def with_lost_slots() -> dict[str, NodeState]:
    """A cluster in which the third range of slots belongs to a node that is gone."""
    states = formed(INVENTORY)
    gone = view_of(states[ONE]).knows(identifier(THREE))
    assert gone is not None
    ghost = replace(gone, node_id=STRANGER, flags=frozenset({"master", "fail", "noaddr"}), connected=False, address="", port=0)
    for name, state in states.items():
        cleared = state if name in (THREE, "node-3-2") else with_line(state, identifier(THREE), slots=())
        states[name] = also_knowing(cleared, ghost)
    claiming(states, THREE)
    return states


def test_stages_that_need_all_slots_wait_for_the_consent_to_lose_some() -> None:
    """Each would run into its timeout, and the repair would end without naming that consent."""
    inventory = inventory_of("cluster", shards=3, replicas=1, replication={"min_replicas_to_write": 1})
    states = with_lost_slots() | {"node-1-2": blank_member(INVENTORY, "node-1-2")}
    marked(states, TWO, OpenSlot(6000, "migrating", STRANGER))
    seen = picture(states, {TWO: {5: 2, THIRD[0]: 1}})

    without_consent = plan_repair(seen.problems, inventory, seen.ids, idle=seen.idle)
    assert set(stages(without_consent)) == {"meet", "assign"}
    assert "--accept-loss" in without_consent.held_back[0]
    with_consent = plan_repair(seen.problems, inventory, seen.ids, accept_loss=True, idle=seen.idle)
    assert set(stages(with_consent)) == {"meet", "assign", "roles", "home", "finish"}


def test_slots_whose_last_copy_is_gone_are_given_away_only_with_consent() -> None:
    seen = picture(with_lost_slots(), {ONE: {0: 1}, TWO: {6000: 1}})
    assert "unowned" in found(seen)
    assert "assign" not in stages(plan(seen))
    assert any("--accept-loss" in reason for reason in plan(seen).held_back)
    assert "assign" in stages(plan(seen, accept_loss=True))


@pytest.mark.parametrize(("victims", "how"), [((ONE, TWO), "TAKEOVER"), ((THREE,), "FORCE")])
def test_a_takeover_needs_consent_and_goes_to_the_most_advanced_replica(victims: tuple[str, ...], how: str) -> None:
    states = formed(INVENTORY)
    down(states, *victims, seen="fail?" if how == "TAKEOVER" else "fail")
    seen = picture(states)
    assert found(seen) == ["silent"] * len(victims) + ["leaderless"] * len(victims)
    held = plan(seen)
    assert held.steps == ()
    assert all("--accept-loss" in reason for reason in held.held_back if "served by nobody" in reason)
    proposed = plan(seen, accept_loss=True)
    assert commands(proposed) == [(f"node-{victim[5]}-2", f"CLUSTER FAILOVER {how}") for victim in victims]


def with_blank(*names: str) -> dict[str, NodeState]:
    """A cluster in which blank nodes answer at the addresses of these primaries."""
    states = formed(INVENTORY)
    down(states, *names, seen="noaddr")
    return states | {name: blank_member(INVENTORY, name, name[5] * 40) for name in names}


@pytest.mark.parametrize(("victims", "how"), [((ONE, TWO), "TAKEOVER"), ((THREE,), "FORCE")])
def test_the_replica_of_a_primary_that_came_back_empty_takes_over_without_consent(victims: tuple[str, ...], how: str) -> None:
    seen = picture(with_blank(*victims))
    assert seen.problems[0].text.endswith(f"{victims[0]} came back empty; node-{victims[0][5]}-2 holds their keys")
    assert commands(plan(seen)) == [(f"node-{victim[5]}-2", f"CLUSTER FAILOVER {how}") for victim in victims]


def test_a_replica_that_was_never_in_sync_replaces_an_empty_primary_only_with_consent() -> None:
    states = with_blank(ONE)
    info = states["node-1-2"].info
    never = replace(info.replication, link_up=False, has_never_synced=True)
    states["node-1-2"] = replace(states["node-1-2"], info=replace(info, replication=never))
    seen = picture(states)
    assert seen.problems[0].is_outdated
    assert plan(seen).steps == ()
    assert commands(plan(seen, accept_loss=True)) == [("node-1-2", "CLUSTER FAILOVER FORCE")]


def test_the_most_advanced_of_several_replicas_takes_over() -> None:
    inventory = inventory_of("cluster", shards=3, replicas=2)
    states = formed(inventory)
    ahead = states["node-1-3"]
    assert ahead.info is not None
    ahead_info = replace(ahead.info, replication=replace(ahead.info.replication, offset=500))
    states["node-1-3"] = replace(ahead, info=ahead_info)
    down(states, ONE, TWO)
    seen = CloserLook(cluster_slots(observed(inventory, states), inventory), Evidence({}))
    proposed = plan_repair(seen.problems, inventory, seen.ids, accept_loss=True)
    assert commands(proposed)[0] == (
        "node-1-3",
        "CLUSTER FAILOVER TAKEOVER",
    )


def test_nothing_but_takeovers_is_done_while_slots_have_no_primary() -> None:
    states = formed(INVENTORY)
    down(states, ONE, TWO)
    seen = picture(states, {THREE: {0: 4}})
    assert set(stages(plan(seen, accept_loss=True))) == {"takeover"}


def test_a_shard_that_is_gone_with_all_of_its_nodes_is_only_named() -> None:
    states = formed(INVENTORY)
    down(states, ONE, "node-1-2")
    proposed = plan(picture(states), accept_loss=True)
    assert proposed.steps == ()
    assert any("no replica of it answers" in reason for reason in proposed.held_back)


def test_a_forgotten_node_is_met_again() -> None:
    states = formed(INVENTORY)
    view = view_of(states[ONE])
    states[ONE] = replace(states[ONE], cluster=replace(view, nodes=tuple(n for n in view.nodes if n.node_id != identifier(TWO))))
    node = INVENTORY.node(TWO)
    assert [text for name, text in commands(plan(picture(states))) if name == ONE] == [
        f"CLUSTER MEET {node.address} {node.port} {node.bus_port}"
    ]


@pytest.mark.parametrize(("least", "expected"), [(0, ["meet", "home"]), (1, ["meet", "roles", "home"])])
def test_a_blank_node_becomes_a_replica_before_the_first_write_that_needs_one(least, expected) -> None:
    inventory = inventory_of("cluster", shards=3, replicas=1, replication={"min_replicas_to_write": least})
    states = formed(INVENTORY) | {"node-1-2": blank_member(INVENTORY, "node-1-2")}
    seen = picture(states, {TWO: {5: 2}})
    assert seen.idle == ("node-1-2",)
    assert list(dict.fromkeys(stages(plan_repair(seen.problems, inventory, seen.ids, idle=seen.idle)))) == expected
    assert picture(states | {"node-2-2": silent("node-2-2")}).idle == ()


def test_an_id_that_is_gone_is_forgotten_and_a_living_stranger_stops_everything() -> None:
    states = formed(INVENTORY)
    line = view_of(states[ONE]).knows(identifier(TWO))
    assert line is not None
    ghost = replace(line, node_id=STRANGER, address="10.9.9.9", slots=(), flags=frozenset({"master", "fail"}), connected=False)
    gone = {name: also_knowing(state, ghost) for name, state in states.items()}
    assert stages(plan(picture(gone))) == ["forget"]
    assert len(commands(plan(picture(gone)))) == len(INVENTORY.data_nodes)
    alive = replace(ghost, flags=frozenset({"master"}), connected=True)
    met = {name: also_knowing(state, alive) for name, state in states.items()}
    proposed = plan(picture(met, {ONE: {6000: 2}}))
    assert proposed.steps == ()
    assert any(f"CLUSTER FORGET {STRANGER}" in reason for reason in proposed.held_back)


def test_an_owner_whom_the_others_do_not_believe_takes_a_new_epoch() -> None:
    states = formed(INVENTORY)
    claiming(states, ONE, (0, 5400))
    claiming(states, TWO, (5401, 10921))
    (finding,) = picture(states).problems
    assert finding.kind == "disbelieved"
    assert (TWO, "CLUSTER BUMPEPOCH") in commands(plan(picture(states)))


def test_every_finding_says_what_it_is_about() -> None:
    states = formed(INVENTORY)
    marked(states, ONE, OpenSlot(7, "migrating", identifier(TWO)))
    seen = picture(states, {ONE: {6000: 2}})
    texts: list[ClusterProblem] = list(seen.problems)
    assert [(finding.kind, finding.nodes) for finding in texts] == [("open", (ONE, TWO)), ("orphans", (ONE, TWO))]
    assert "2 keys of slots 6000" in texts[1].text
    assert slots_in([(7, 7)]) == (7,)


def test_a_server_that_hangs_is_started_again_first_and_without_consent() -> None:
    states = formed(INVENTORY)
    down(states, "node-1-2", TWO)
    seen = picture(states)
    seen = replace(seen, evidence=replace(seen.evidence, hung=frozenset({"node-1-2"})))
    proposed = plan(seen)
    assert [(step.stage, step.restart) for step in proposed.steps] == [("restart", "node-1-2")]
    assert "it hangs" in seen.problems[0].text
    assert not any("node-1-2" in reason for reason in proposed.held_back)
    assert any("redis-topologies up --stack shop" in reason for reason in proposed.held_back), (
        "the other silent node is the user's to start"
    )
