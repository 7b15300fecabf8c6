"""A target that refuses writes or fails, before or in the middle of a move, costs no key."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress

import pytest
from redis.crc import key_slot

from tests.live.ledger import fill, wait_until_durable
from tests.live.movers import assert_whole, look, stored
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import ExitCode, ToolkitError, Unreachable
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import observe_stack
from topologies.operations.reshard import key_mover
from topologies.operations.reshard.lease import KEY as JOURNAL
from topologies.operations.reshard.move_slots import carry_out, resume
from topologies.operations.reshard.proposal import propose
from topologies.operations.switchover import switchover
from topologies.servers.node_connections import Fleet

pytestmark = pytest.mark.live

ENGINES = [
    pytest.param({"name": "redis", "version": "8.8"}, id="redis"),
    pytest.param({"name": "valkey", "version": "9.1"}, id="valkey", marks=pytest.mark.full),
]
SPEC = {"topology": "cluster", "shards": 3, "replicas": 1, "cluster": {"node_timeout_seconds": 2}}
KEYS = 20_000
SLOTS = 200
NEEDED = "min-replicas-to-write"


@pytest.fixture(scope="module", params=ENGINES)
def stack(request, tmp_path_factory, pytestconfig):
    with running_stack("target", {**SPEC, "engine": request.param}, tmp_path_factory.mktemp("target"), pytestconfig) as made:
        yield made


@pytest.fixture(scope="module")
def keys(access):
    return {key.encode() for key in fill(access, "key", KEYS).acknowledged}


@pytest.fixture
def ends(stack, access, keys):
    """A source, and a target without the journal, in a healthy cluster with even shares. Afterwards, every key must be there."""
    stack.wait_healthy(access, 60)
    carry_out(access, propose(access))
    wait_until_durable(access)
    live = look(access)
    source, *others = live.primaries
    yield source, next(name for name in others if name != live.owners[key_slot(JOURNAL.encode())])
    assert keys - set(stored(access, assert_whole(access))) == set()


def ask(access, name, *command):
    with Fleet(access, [access.inventory.node(name)]) as fleet:
        return fleet.links[name].ask(*command)


@contextmanager
def parameter(access, names, name, value, may_exit=False) -> Iterator[None]:
    """Set a parameter of running nodes for a while. A target that exits at its first refusal may do so before it replies."""
    _, before = ask(access, names[0], "CONFIG", "GET", name)
    for node in names:
        with suppress(Unreachable) if may_exit else nullcontext():
            ask(access, node, "CONFIG", "SET", name, value)
    try:
        yield
    finally:
        wait_until("the nodes", lambda: ", ".join(set(names) - look(access).views.keys()), 60)
        for node in names:
            ask(access, node, "CONFIG", "SET", name, before)


def await_working_nodes(access):
    wait_until("the nodes", lambda: "; ".join(one.text for one in shape_problems(observe_stack(access), access.inventory)), 30)


def plan(access, source, target, **options):
    return propose(access, placement=dict.fromkeys(look(access).slots_of(source)[-SLOTS:], target), **options)


def test_a_target_that_lacks_replicas_gets_no_slot_until_it_has_them(stack, access, ends):
    source, target = ends
    before = look(access).owners
    with parameter(access, [target], NEEDED, 2):
        stack.script("reshard", "--weights", f"{target}=1.05").failed(ExitCode.MISSED).says(f"{target} refuses writes")
    assert look(access).owners == before
    with parameter(access, [target], NEEDED, 1):
        proposal = plan(access, source, target)
        assert proposal.method != "redis"
        assert carry_out(access, proposal).keys == proposal.total.keys > 0


@pytest.mark.parametrize(
    "refusal", [(NEEDED, 2), pytest.param(("maxmemory", 1), marks=pytest.mark.full)], ids=lambda pair: pair[0]
)
def test_a_target_that_begins_to_refuse_writes_during_an_atomic_migration_loses_nothing(stack, access, ends, refusal):
    source, target = ends
    proposal, held = plan(access, source, target), ask(access, target, "DBSIZE")
    assert proposal.method != "keys"
    is_redis = proposal.method == "redis"
    question = ("CLUSTER", "MIGRATION", "STATUS", "ALL") if is_redis else ("CLUSTER", "GETSLOTMIGRATIONS")
    earlier = len(ask(access, target, *question))
    with parameter(access, [source], "rdb-key-save-delay", 10_000), ThreadPoolExecutor() as pool:
        move = pool.submit(carry_out, access, proposal)
        wait_until("the import", lambda: "" if len(ask(access, target, *question)) > earlier else "none", 30, poll_seconds=0.01)
        assert ask(access, target, "DBSIZE") < held + proposal.total.keys, "the move was over before the refusal"
        with parameter(access, [target], *refusal, may_exit=is_redis):
            error = move.exception()
    assert error is None or (isinstance(error, ToolkitError) and "reshard resume --stack" in str(error))
    stack.script("reshard", "resume").ok()
    assert {look(access).owners[slot] for slot in proposal.moves[0].slots} == {look(access).current_primary_for(target)}


def test_keys_that_a_dying_target_has_not_replicated_reach_its_successor(stack, access, ends, monkeypatch):
    """The successor has no replica and requires one, as after every failover with `min_replicas_to_write: 1`."""
    source, target = ends
    (successor,) = look(access).replicas_of(target)
    migrate, replicated, is_dead = key_mover.migrate_command, key_mover.await_replicated, False

    def cut_off_replica(*arguments):
        if not is_dead:
            ask(access, target, "ACL", "SETUSER", "replication", "off")
            ask(access, target, "CLIENT", "KILL", "TYPE", "replica")
        return migrate(*arguments)

    def kill_target(*arguments):
        nonlocal is_dead
        if not is_dead:
            is_dead = True
            stack.container(target).kill()
            wait_until(f"the end of {target}", lambda: "it runs" if target in look(access).views else "", 30)
        return replicated(*arguments)

    monkeypatch.setattr(key_mover, "migrate_command", cut_off_replica)
    monkeypatch.setattr(key_mover, "await_replicated", kill_target)
    said = []
    with parameter(access, [successor], NEEDED, 1):
        with pytest.raises(ToolkitError, match="NOREPLICAS"):
            carry_out(access, plan(access, source, target, method="keys"), report=said.append)
        assert ask(access, successor, "CONFIG", "GET", NEEDED)[1] == "1"
    assert any("they were sent again" in line for line in said), said
    stack.container(target).start()
    resume(access)
    await_working_nodes(access)  # for a moment after its start, the old target claims its former slots


def test_a_switchover_keeps_the_keys_of_slots_that_come_back_after_an_atomic_migration(stack, access, ends, monkeypatch):
    source, target = ends
    away = plan(access, target, source)
    assert away.method != "keys"
    carry_out(access, away)
    stack.wait_healthy(access, 30)
    assign, successors = key_mover.assign, list(look(access).replicas_of(target))

    def switch_over_first(*arguments):
        if successors:
            switchover(access, to=successors.pop())
        assign(*arguments)

    monkeypatch.setattr(key_mover, "assign", switch_over_first)
    back = propose(access, placement=dict.fromkeys(away.moves[0].slots, target), method="keys")
    assert carry_out(access, back).keys == away.total.keys


@pytest.mark.usefixtures("ends")
def test_a_move_that_ends_failover_warns_and_is_a_problem_until_it_is_undone(stack, access):
    stack.script("reshard", "--weights", "3=0").ok().says("warning: only 2 shards will own slots")
    await_working_nodes(access)
    problem, *_ = json.loads(stack.script("status", "--json").failed(ExitCode.MISSED).output)["problems"]
    assert (problem["kind"], problem["remedy"]) == ("too_few_voters", f"redis-topologies reshard --stack {stack.name}")
    live = look(access)
    for name in live.shard_of["node-3-1"].replicas + live.shard_of["node-3-1"].primaries:  # as `redis-cli` leaves such a shard
        ask(access, name, "CLUSTER", "REPLICATE", live.node_id(live.owners[0]))
    await_working_nodes(access)
    with parameter(access, list(live.views), NEEDED, 1):
        stack.script("reshard").ok().says("becomes the primary of shard 3 again")
        assert {ask(access, name, "CONFIG", "GET", NEEDED)[1] for name in live.views} == {"1"}
    stack.wait_healthy(access, 30)
    wait_until_durable(access)
    # DBSIZE leaves out the keys of other shards' slots.
    assert ask(access, "node-3-1", "INFO", "keyspace") == ask(access, "node-3-2", "INFO", "keyspace")


def test_a_replica_that_has_become_a_primary_gets_no_slots_and_gives_away_those_that_it_has(stack, access, ends):
    source, _ = ends
    (replica,) = look(access).replicas_of(source)
    ask(access, replica, "CLUSTER", "RESET", "HARD")
    entry = access.inventory.node(source)
    ask(access, replica, "CLUSTER", "MEET", entry.address, entry.port, entry.bus_port)

    def unaware():
        live = look(access)
        return ", ".join(name for name, view in live.views.items() if not view.knows(live.node_id(replica)) or not view.state_ok)

    wait_until("all nodes to know it", unaware, 30)
    assert replica not in propose(access, {source: 2.0}).owners_afterwards
    carry_out(access, plan(access, source, replica))
    stack.script("status").failed(ExitCode.MISSED).says("each own slots", f"reshard --stack {stack.name}")
    stack.script("reshard").ok()
    stack.script("repair")  # it also reports the kept files of earlier tests
    stack.wait_healthy(access, 30)
