"""The diagnosis names each cause once, with its symptoms and with advice that can work."""

from collections import Counter
from dataclasses import replace

import pytest

from tests.unit.observations import (
    PERSISTENCE,
    blank,
    formed,
    inventory_of,
    observed,
    primary,
    replica,
    replicated,
    sentinel,
    silent,
    watched,
)
from topologies.commands._status import cause_lines
from topologies.docker.volumes.kept_files import KeptFiles
from topologies.docker.volumes.node_volumes import Volume
from topologies.errors import CheckFailed
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.diagnosing.kept_advice import keep_stack_state, take_kept_state
from topologies.health.diagnosing.preconditions import require_rotatable
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.observing.blocked_nodes import BlockedNode, full_endpoint
from topologies.health.observing.drift import Drift
from topologies.health.observing.facts import Facts, OtherSite
from topologies.health.observing.obstacles import Obstacle
from topologies.remedies import Remedy
from topologies.repair.plan import plan_convergence
from topologies.servers.node_connections import FREE_PORT

REPLICATION, SENTINEL = inventory_of("replication"), inventory_of("sentinel")
HOSTS = {name: {"docker": f"ssh://{name}", "address": f"192.0.2.{number}"} for number, name in enumerate("abc", start=1)}
NO_LOG = Drift("node-1", "appendonly", "yes", "no")
NO_RESTART = Drift("node-1", "restart policy", "unless-stopped", "no")
KEPT = KeptFiles("node-2", "container", "/data/kept/1", 100, "lacking", 50, written_at=1)
UP = Remedy.UP("shop")


def judged(inventory, states, **facts):
    return diagnose(Facts(inventory, observed(inventory, states), **facts))


def without_primary(inventory, volume=None, is_stale=False):
    address = inventory.node("node-1").address
    states = {node.name: replica(node.name, address, 9, 90, up=False) for node in inventory.data_nodes}
    states = {name: replace(node, unpromotable=is_stale) for name, node in states.items()}
    states |= {node.name: sentinel(inventory, node.name, down=("node-1",)) for node in inventory.sentinels}
    return states | {"node-1": replace(silent("node-1"), volume=volume)}


def with_info(node, **changes):
    return replace(node, info=replace(node.info, **changes))


def test_one_lost_node_is_one_cause_with_one_advice():
    found = judged(SENTINEL, without_primary(SENTINEL, Volume()))
    assert [line.plain for line in cause_lines(found, with_symptoms=False)] == [
        "down: nothing listens for node-1",
        "  so: there is no primary",
        "  and 5 more, which --verbose lists",
        "what helps: redis-topologies up --stack shop",
    ]
    assert len(list(cause_lines(found, with_symptoms=True))) == len(found.problems) + 1


@pytest.mark.parametrize("refuses_login", [True, False])
def test_only_a_stranger_must_be_stopped_before_up(refuses_login):
    node = replace(silent("node-3"), foreign=True, refuses_login=refuses_login)
    (cause,) = judged(SENTINEL, watched(SENTINEL) | {"node-3": node}).causes
    assert cause.advice == (UP if refuses_login else Remedy.UP("shop", first=FREE_PORT),)


def test_a_full_endpoint_hides_no_lost_replica():
    inventory = inventory_of("sentinel", endpoint={})
    full = BlockedNode("endpoint", Obstacle.MAXCLIENTS, "endpoint rejects new connections")
    found = judged(inventory, watched(inventory) | {"node-3": silent("node-3")}, blocked=(full,))
    assert [cause.problems[0].nodes for cause in found.causes] == [("node-3",), ("endpoint",)]
    assert found.advice[0] == UP
    alone = judged(inventory, watched(inventory), blocked=(full,), misrouted={"endpoint": "it leads nowhere"})
    assert alone.reasons == (full.text,)


@pytest.mark.parametrize(
    ("own", "from_endpoint", "direct", "blamed"),
    [
        (160, 161, 9, "160 of 160 come from 10.0.0.7"),
        (2, 3, 167, "167 of 170 come from 10.0.0.7"),
        (1, 161, 9, "the primary still holds 160 that endpoint has closed"),
        (None, 161, 9, "161 of 170 come from"),
    ],
)
def test_an_application_is_blamed_only_for_connections_that_it_holds(own, from_endpoint, direct, blamed):
    inventory = inventory_of("sentinel", endpoint={})
    (entry,) = inventory.endpoints
    of_primary = Counter({entry.address: from_endpoint, "10.0.0.7": direct})
    full = full_endpoint(entry, inventory, None if own is None else Counter({"10.0.0.7": own}), of_primary)
    said = "\n".join(map(str, cause_lines(judged(inventory, watched(inventory), blocked=(full,)), with_symptoms=True)))
    assert blamed in said
    assert "CLIENT KILL" in said
    assert ("restart the application" in said) == ("come from" in blamed)


def test_backups_that_fall_behind_without_a_primary_get_no_advice_of_their_own():
    behind = ("the archive is 60 s behind",)
    assert judged(SENTINEL, without_primary(SENTINEL, Volume()), backups=behind).advice == (UP,)
    assert judged(SENTINEL, watched(SENTINEL), backups=behind).advice == (Remedy.CHECK_BACKUPS("shop"),)


def test_a_replica_that_has_stopped_acknowledging_is_not_in_sync():
    states = watched(SENTINEL)
    link = states["node-1"].replication
    unheard = replace(link, replicas=tuple(replace(seen, silent_seconds=19) for seen in link.replicas))
    found = judged(
        SENTINEL, states | {"node-1": with_info(states["node-1"], replication=unheard)}, refusals={"node-1": "NOREPLICAS"}
    )
    (cause,) = found.causes
    assert found.line == "degraded: node-2 has not answered its primary node-1 for 19 s (and 1 more)"
    assert ([symptom.kind for symptom in cause.symptoms], cause.advice[0].first) == (
        ["writes_refused"],
        "check the network between these nodes",
    )


@pytest.mark.parametrize(
    ("free", "can_save", "is_full"), [(0, True, True), (2**21, True, False), (2**21, False, True), (None, False, False)]
)
def test_a_full_disk_is_named_and_a_person_must_make_room(free, can_save, is_full):
    states = replicated(REPLICATION)
    node = with_info(states["node-1"], persistence=replace(PERSISTENCE, last_save_ok=can_save), used_memory_bytes=2**22)
    found = judged(REPLICATION, states | {"node-1": replace(node, volume=Volume(free_bytes=free))})
    assert ("the disk of node-1 is full" in found.line, any(step.first for step in found.advice)) == (is_full, is_full)


def test_a_second_cause_is_not_hidden_and_waits_for_the_first():
    states = replicated(REPLICATION)
    states |= {"node-1": replace(states["node-1"], volume=Volume(free_bytes=0)), "node-3": silent("node-3")}
    assert [(cause.problems[0].kind, bool(cause.advice)) for cause in judged(REPLICATION, states).causes] == [
        ("disk_full", True),
        ("silent", False),
    ]


@pytest.mark.parametrize(
    ("volume", "is_stale", "remedies"),
    [
        (Volume(), False, [Remedy.UP]),
        (Volume(), True, [Remedy.UP, Remedy.TAKEOVER]),
        (Volume(is_gone=True), False, [Remedy.UP]),
        (Volume(is_gone=True), True, [Remedy.TAKEOVER]),
        (Volume(is_waiting=True), False, [Remedy.TAKEOVER]),
    ],
)
def test_a_takeover_comes_first_only_where_up_would_refuse(volume, is_stale, remedies):
    assert [step.remedy for step in judged(SENTINEL, without_primary(SENTINEL, volume, is_stale)).advice] == remedies


@pytest.mark.parametrize(("promoted_last", "remedy"), [("other", Remedy.UP), (SENTINEL.stack, Remedy.TAKEOVER)])
def test_no_takeover_is_advised_at_a_site_that_its_standby_has_replaced(promoted_last, remedy):
    seen = observed(SENTINEL, without_primary(SENTINEL, Volume(is_waiting=True), is_stale=False))
    other = OtherSite("other", has_primary=True, latest=promoted_last)
    assert [step.remedy for step in diagnose(Facts(SENTINEL, seen, other_site=other)).advice] == [remedy]


def test_no_takeover_is_advised_that_absent_sentinels_would_undo():
    states = {name: node for name, node in without_primary(SENTINEL, Volume(), is_stale=True).items() if not node.sentinel}
    assert judged(SENTINEL, states).advice == (UP,)
    assert judged(SENTINEL, states | {"node-1": blank("node-1")}).advice[0].remedy is Remedy.TAKEOVER


def test_a_host_is_to_be_started_only_if_its_engine_is_silent_too():
    inventory = inventory_of("replication", tls="required", hosts=HOSTS)
    away, stopped = (judged(inventory, without_primary(inventory, volume)).advice for volume in (None, Volume()))
    assert (stopped, [step.remedy for step in away]) == ((UP,), [Remedy.UP, Remedy.TAKEOVER])
    assert away[0].first == f"start host {inventory.node('node-1').docker_host} if it is down"


def test_conflicts_get_the_decisions_instead_of_another_merge():
    kept = KeptFiles("node-2", "container", "/data/kept/1", 100, "conflicts", 0, written_at=1)
    other = KeptFiles("node-3", "container", "/data/kept/2", 100, "conflicts", 0, written_at=2)
    advice = judged(REPLICATION, replicated(REPLICATION), kept=(kept, other)).advice
    listing, *decisions = advice
    assert "--dry-run" in listing.command()
    assert decisions[:2] == [keep_stack_state("shop", ["node-2/1", "node-3/2"]), take_kept_state("shop", "node-2/1")]


def test_kept_files_are_merged_only_when_there_is_a_primary():
    assert judged(REPLICATION, replicated(REPLICATION), kept=(KEPT,)).advice == (Remedy.MERGE_KEPT("shop"),)
    assert judged(REPLICATION, without_primary(REPLICATION), kept=(KEPT,)).advice == (UP,)


def test_servers_and_containers_that_differ_from_the_spec_degrade_a_working_stack():
    assert judged(REPLICATION, replicated(REPLICATION)).state is StackState.OK
    found = judged(REPLICATION, replicated(REPLICATION), server_drift=(NO_LOG,), container_drift=(NO_RESTART,))
    assert found.line == "degraded: node-1: appendonly is no, declared yes (and 1 more)"
    assert ([one.kind for one in found.problems], found.advice) == (["server_drift", "container_drift"], (UP,))


def test_a_url_that_leads_to_a_replica_is_a_problem_of_plain_replication_alone():
    switched = replicated(REPLICATION, "node-2")
    assert [one.kind for one in judged(REPLICATION, switched).problems] == ["published_url"]
    assert judged(REPLICATION.model_copy(update={"primary": "node-2"}), switched).problems == ()
    cluster = inventory_of("cluster")
    assert judged(cluster, formed(cluster, {1: "node-1-2"})).problems == ()


def test_a_repair_sets_servers_back_and_leaves_containers_to_up():
    drifted = judged(REPLICATION, replicated(REPLICATION), server_drift=(NO_LOG,), container_drift=(NO_RESTART,))
    both = plan_convergence(drifted, "shop")
    assert [step.stage for step in both.steps] == ["converge"]
    assert both.held_back == ("node-1: restart policy is no, declared unless-stopped; run `redis-topologies up --stack shop`",)
    assert plan_convergence(replace(drifted, causes=drifted.causes[1:]), "shop").steps == ()


def test_a_standalone_node_that_follows_somebody_is_never_advised_a_takeover():
    inventory = inventory_of("standalone", persistence={"policy": "rdb"})
    assert judged(inventory, {"node-1": replica("node-1", "192.0.2.1", up=False)}).advice == (UP,)


def test_one_replica_is_counted_in_the_singular():
    inventory = inventory_of("replication", replicas=1)
    assert judged(inventory, replicated(inventory)).line == "ok: node-1 is primary with 1 replica in sync"


def test_a_changed_login_of_the_replicas_is_the_cause_of_their_broken_links():
    address, login = REPLICATION.node("node-1").address, Drift("node-1", "user replication", "as declared", "cannot log in")
    states = replicated(REPLICATION) | {"node-2": replica("node-2", address, 9, 90, up=False)}
    found = judged(REPLICATION, states, server_drift=(login,), refusals={"node-1": "NOREPLICAS"})
    (cause,) = found.causes
    assert ([one.text for one in cause.problems], cause.advice) == (["node-1: user replication cannot log in"], (UP,))
    assert {one.kind for one in cause.symptoms} == {"link", "writes_refused"}


def test_a_rotation_does_not_begin_beside_two_primaries():
    inventory = inventory_of("sentinel")
    states = watched(inventory)
    require_rotatable(observed(inventory, states), inventory)
    with pytest.raises(CheckFailed, match="a rotation has to wait"):
        require_rotatable(observed(inventory, states | {"node-2": primary("node-2", keys=12)}), inventory)
