"""Which stacks can be linked, what convergence and `status` make of a standby, and who is promoted."""

from dataclasses import replace

import pytest

from tests.unit.observations import blank, inventory_of, observed, primary, replica, sentinel, server, silent, watched
from topologies.errors import CheckFailed, InvalidInput, Unreachable
from topologies.health.diagnosing.diagnosis import diagnose, diagnose_servers
from topologies.health.diagnosing.preconditions import require_promotable
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.facts import Facts, OtherSite
from topologies.health.observing.observation import NodeState
from topologies.operations.converge.converge import decide
from topologies.operations.converge.standby_links import require_no_copy
from topologies.operations.promotion import obstacle
from topologies.operations.standby.compatibility import require_compatible, require_fits_server, require_same_encoding
from topologies.operations.standby.record import Record, best_copy, knowing_last_promotion, parse_record
from topologies.operations.standby.source import read_source
from topologies.operations.standby.two_primaries import TwoPrimaries, claim_of
from topologies.servers.replies import ConnectedReplica, Replication
from topologies.spec.checks import check
from topologies.spec.fields.stack import Spec
from topologies.spec.fields.standby import StandbyOf
from topologies.throwaway.isolation import isolated

SITE = {"tls": "required", "network": {"address": "192.0.2.1"}, "engine": {"version": "8.0"}}
STANDBY = {**SITE, "standby_of": {"stack": "main"}}
INVENTORY = inventory_of("sentinel", **STANDBY)
IDLE = {node.name: sentinel(INVENTORY, node.name, None) for node in INVENTORY.sentinels}
NAMES = ("node-1", "node-2", "node-3")


def follower(name, keys=10, **changes):
    link = Replication("replica", 100, "one", "192.0.2.2", 13034, link_up=True, is_standby=True, standby_lag_seconds=1)
    return NodeState(name, info=server(replace(link, **changes), keys))


def site(*nodes):
    return observed(INVENTORY, IDLE | {name: follower(name) for name in NAMES} | {node.name: node for node in nodes})


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"topology": "cluster"}, "backup.point_in_time"),
        ({"tls": "preferred"}, "must be encrypted"),
        ({"network": {}}, "the other site cannot reach"),
        ({"restore_from": {"stack": "main"}}, "gets its data from its source"),
        ({"parameters": {"replica-priority": 5}}, "set it themselves"),
        ({"standby_of": {"stack": "main", "addresses": ["site:1"]}}, "add ca_file and password_file"),
        ({"standby_of": {"stack": "main", "ca_file": "ca", "outputs": "out"}}, "one of the two forms"),
    ],
)
def test_a_spec_that_cannot_be_a_standby_is_refused(fields, reason):
    spec = Spec.model_validate({"topology": "sentinel", **STANDBY, **fields})
    assert reason in " ".join(map(str, check(spec, "shop").problems))


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"topology": "cluster"}, "backup.point_in_time"),
        ({"engine": {"version": "8.8"}}, "cannot read the data of redis 8.8"),
        ({"memory": {"maxmemory": "1gb"}}, "memory.maxmemory to 1gb"),
        ({"memory": {"maxmemory": "64mb"}}, "exhaust the source's memory"),
        ({"parameters": {"databases": 32}}, "databases to 32"),
        ({"users": {"reader": "+get"}}, "lacks the users reader"),
        ({"password_only_login": True}, "set password_only_login"),
    ],
)
def test_a_source_that_does_not_fit_is_refused(fields, reason):
    with pytest.raises(InvalidInput, match=reason):
        require_compatible("dr", INVENTORY.declared, inventory_of(**{"topology": "standalone", **SITE, **fields}))


@pytest.mark.parametrize("address", ["site", "site:0", "site:70000", "a..b:1", "a b:1", "rediss://site:1", "127.0.0.1:6380"])
def test_an_address_that_no_node_could_reach_is_refused(address):
    with pytest.raises(ValueError, match=r"HOST:PORT|loopback"):
        StandbyOf(stack="main", addresses=[address])


@pytest.mark.parametrize(("content", "reason"), [(None, "cannot be read"), (b"\n", "is empty"), (b"x", "PEM"), (b"\xff", "PEM")])
def test_a_useless_ca_file_is_refused(tmp_path, content, reason):
    if content:
        (tmp_path / "ca").write_bytes(content)
    with pytest.raises(InvalidInput, match=f"standby_of.ca_file .*{reason}"):
        read_source(StandbyOf(stack="main", addresses=["site:1"], ca_file="ca", password_file="ca"), tmp_path)


def test_a_list_of_addresses_that_lacks_a_replica_is_refused():
    info = server(Replication("primary", 1, "one", replicas=(ConnectedReplica("10.0.0.2", 6380, "online", 1),)), 0)
    with pytest.raises(InvalidInput, match="has 2 data nodes"):
        require_fits_server("dr", INVENTORY.declared, "main", info, addresses=1)


def test_a_new_standby_that_would_misread_values_of_its_source_is_refused():
    spec = INVENTORY.declared
    newer = spec.model_copy(update={"engine": spec.engine.with_exact_version("8.8.0")})
    require_same_encoding("dr", spec, ("redis", "7.0.15"))
    require_same_encoding("dr", newer, ("redis", "8.8.4"))
    with pytest.raises(InvalidInput, match=r"misreads values of some lengths that redis 8\.0\.2 writes"):
        require_same_encoding("dr", newer, ("redis", "8.0.2"))


def test_a_sandbox_follows_no_real_stack():
    assert "standby_of" not in isolated(STANDBY)


@pytest.mark.parametrize("nodes", [map(blank, NAMES), [follower(name, link_up=False) for name in NAMES], [blank("node-1")]])
def test_convergence_promotes_no_node_of_a_standby(nodes):
    assert decide(site(*nodes), INVENTORY).actions == ()


def test_the_spec_does_not_undo_a_promotion():
    inventory = inventory_of("sentinel", standby_of={"stack": "main"})
    assert decide(observed(inventory, watched(inventory)), inventory).is_done


@pytest.mark.parametrize(
    ("changes", "line"),
    [
        ({}, "ok: standby, 1 s behind"),
        ({"standby_lag_seconds": 11}, "degraded: node-2 lags behind the other site; it may lack the writes of the last 11 s"),
        ({"link_up": False, "standby_lag_seconds": None}, "degraded: node-2 has no link to the other site; its lag is unknown"),
    ],
)
def test_the_link_decides_the_verdict_but_not_the_shape(changes, line):
    observation = site(follower("node-2", **changes))
    assert (diagnose_servers(observation, INVENTORY).line, shape_problems(observation, INVENTORY)) == (line, ())


SYNCED = Record(history="one", position=100, synced_at=50)
RESTARTED = {"has_never_synced": True, "replication_id": "random", "offset": 1}


@pytest.mark.parametrize(
    ("node", "record", "expected"),
    [
        (follower("node-3"), SYNCED, "node-2"),
        (follower("node-3", offset=101), replace(SYNCED, synced_at=49), "node-3"),
        (follower("node-3", offset=999, replication_id="former"), replace(SYNCED, synced_at=9), "node-2"),
        (follower("node-3", replication_id="former"), replace(SYNCED, synced_at=9, has_refused_data=True), "node-3"),
        (follower("node-3", **RESTARTED), replace(SYNCED, position=900), "node-3"),
        (follower("node-3", keys=0, **RESTARTED), replace(SYNCED, position=900), "node-2"),
    ],
)
def test_the_best_copy_is_promoted(node, record, expected):
    assert best_copy(site(node), dict.fromkeys(NAMES, SYNCED) | {"node-3": record}, preferred="node-2") == expected


def test_a_standby_that_never_copied_anything_is_not_promoted():
    assert best_copy(site(*(follower(name, keys=0) for name in NAMES)), dict.fromkeys(NAMES, Record()), None) is None


@pytest.mark.parametrize(("times", "expected"), [((0, 7, 7), NAMES[1:]), ((7, 7, 7), NAMES), ((0, 0, 0), NAMES)])
def test_only_a_node_with_files_from_before_the_last_promotion_need_not_be_caught_up_with(times, expected):
    records = {name: Record(promoted_at=time) for name, time in zip(NAMES, times, strict=True)}
    assert knowing_last_promotion(records) == list(expected)


def test_a_half_written_state_counts_as_unknown():
    assert parse_record("other:main 12ab\nforced:yes\nstate:stay - on") == Record("main", "12ab", was_forced=True)


def between(own, other):
    """Two primaries by what each site's node has recorded."""
    claims = (claim_of({"node-1": record}, rival) for record, rival in ((own, "dr"), (other, INVENTORY.stack)))
    return TwoPrimaries(INVENTORY.stack, "dr", *claims)


LINKED, OTHER = Record("dr"), Record(INVENTORY.stack)


@pytest.mark.parametrize(
    ("own", "other", "outdated"),
    [
        (replace(LINKED, promoted_at=1), replace(OTHER, promoted_at=2), INVENTORY.stack),
        (replace(LINKED, promoted_at=2), replace(OTHER, promoted_at=1, was_forced=True), "dr"),
        (LINKED, replace(OTHER, was_forced=True), INVENTORY.stack),
        (Record(), OTHER, INVENTORY.stack),
        (LINKED, Record("third", promoted_at=9), "dr"),
        (LINKED, OTHER, None),
    ],
)
def test_of_two_writable_sites_only_the_one_promoted_last_may_win(own, other, outdated):
    both, writable = between(own, other), site(primary("node-1", keys=5))
    assert both.outdated == outdated
    assert (obstacle(writable, writable, both) is None) == (outdated == "dr")
    assert [bool(step.gives_up) for step in both.message.advice] == [outdated is None, True]


def test_a_planned_promotion_waits_for_a_failover_at_the_source():
    with pytest.raises(CheckFailed, match="has no primary"):
        require_promotable(site(), site(*(replica(name, "10.0.0.1") for name in NAMES)))


def test_a_blank_source_gets_no_primary_before_its_standby_was_asked():
    assert decide(site(*map(blank, NAMES)), inventory_of("sentinel", **SITE)).actions == ()


def test_a_blank_source_starts_only_if_its_standby_is_known_to_be_empty():
    empty = [follower(name, keys=0) for name in NAMES]
    require_no_copy("main", site(*empty), NAMES)
    with pytest.raises(CheckFailed, match="has 10 keys"):
        require_no_copy("main", site(*empty[1:]), NAMES)
    with pytest.raises(Unreachable, match="may have it: node-1 is silent"):
        require_no_copy("main", site(*empty[1:], NodeState("node-1", problem="node-1 is silent")), NAMES)


@pytest.mark.parametrize(
    ("there", "command"),
    [
        ([primary("node-1")], "up --stack main"),
        ([], f"promote --stack {INVENTORY.stack} --accept-loss"),
        ([NodeState(name, problem="silent") for name in NAMES], f"up --stack {INVENTORY.stack}"),
    ],
)
def test_a_site_without_volumes_is_sent_to_the_copy_at_the_other_site(there, command):
    other = site(*there)
    here = replace(site(*map(blank, NAMES)), stack="main")
    found = OtherSite(other.stack, any(node.is_primary for node in other.nodes), other)
    advice = diagnose(
        Facts(INVENTORY.model_copy(update={"stack": "main", "spec": {"topology": "replication"}}), here, other_site=found)
    ).advice
    assert [step.command() for step in advice] == [f"redis-topologies {command}"]


@pytest.mark.parametrize(
    ("promoted", "stopped", "commands"),
    [
        ("main", (), ["promote --stack main"]),
        (None, ("node-1",), ["up --stack main", "promote --stack shop --accept-loss"]),
        (None, (), ["status --stack main", "promote --stack shop --accept-loss"]),
    ],
)
def test_a_standby_without_a_source_is_not_sent_to_its_own_up(promoted, stopped, commands):
    cut_off = site(*(follower(name, link_up=False) for name in NAMES))
    other = OtherSite("main", False, site(*map(silent, stopped)), promoted)
    advice = diagnose(Facts(INVENTORY, cut_off, other_site=other)).advice
    assert [step.command().removeprefix("redis-topologies ") for step in advice] == commands


@pytest.mark.parametrize(("keys", "first"), [(0, "promote"), (1000, "up")])
def test_a_standby_that_refuses_its_source_is_first_advised_to_follow_once_that_has_as_many_keys(keys, first):
    refusing = site(*(follower(name, link_up=False) for name in NAMES))
    other = OtherSite("main", True, site(primary("node-1", keys)))
    advice = diagnose(Facts(INVENTORY, refusing, other_site=other, standby_decisions={"node-1": "older"})).advice
    assert advice[0].command() == f"redis-topologies {first} --stack shop --accept-loss"


@pytest.mark.parametrize("has_primaries", [True, False], ids=["both are writable", "neither is"])
@pytest.mark.parametrize(
    ("troubled", "first"), [("shop", "up --stack shop"), ("main", "up --stack main"), (None, "promote --stack shop")]
)
def test_a_planned_promotion_is_advised_only_while_all_nodes_of_both_sites_answer(has_primaries, troubled, first):
    def seen(stack):
        nodes = [primary("node-1") if has_primaries else follower("node-1", link_up=False)]
        nodes += [NodeState("node-3", problem="silent")] if stack == troubled else []
        return replace(site(*nodes), stack=stack)

    found = diagnose(Facts(INVENTORY, seen("shop"), other_site=OtherSite("main", has_primaries, seen("main"), "shop")))
    commands = [step.command().removeprefix("redis-topologies ") for step in found.advice]
    assert commands[0] == first
    assert ("promote --stack shop" in commands) == (troubled is None)


@pytest.mark.parametrize(("here", "there"), [("shop", "main"), ("main", "shop")])
def test_a_planned_promotion_is_not_advised_for_a_site_with_two_primaries(here, there):
    seen = {"shop": site(primary("node-1"), primary("node-2")), "main": replace(site(primary("node-1")), stack="main")}
    inventory = INVENTORY.model_copy(update={"stack": here})
    found = diagnose(Facts(inventory, seen[here], other_site=OtherSite(there, True, seen[there], "shop")))
    commands = [step.command().removeprefix("redis-topologies ") for step in found.advice]
    assert "promote --stack shop" not in commands
    assert ("status --stack shop" in commands) == (here == "main")
