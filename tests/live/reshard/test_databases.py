"""A cluster of Valkey 9 with several databases: slots move, and misplaced keys return, with the keys of every database."""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from itertools import pairwise
from typing import Any

import pytest
from redis.crc import key_slot

from tests.live.bare_cluster import bare_cluster
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.slots import ClusterSlots, cluster_slots, require_all_slots
from topologies.operations.reshard.migrate import migrate_command
from topologies.operations.reshard.move_slots import carry_out
from topologies.operations.reshard.proposal import propose
from topologies.operations.reshard.throttle import Limits
from topologies.repair.misplaced_keys import MisplacedKeysResult, move_misplaced_keys
from topologies.repair.problem_types import MisplacedKeys
from topologies.servers.key_connection import KeyLink
from topologies.servers.slot_keys import SEARCHED_KEYS, count_keys, list_keys
from topologies.spec.server_bugs import ServerBug
from topologies.stack.inventory import Access

pytestmark = pytest.mark.live

ONE, TWO = "node-1-1", "node-2-1"
DATABASES = (0, 3, 15)
KEYS = 300
QUICK = Limits(stall_seconds=0.5)


@pytest.fixture(scope="module")
def access() -> Iterator[Access]:
    with bare_cluster("cluster-databases 16\nproto-max-bulk-len 1mb") as made:
        yield made


def observed(access: Access) -> ClusterSlots:
    return cluster_slots(observe_stack(access), access.inventory)


def keys_of(database: int) -> set[bytes]:
    return {f"{database}:{number}".encode() for number in range(KEYS)}


@pytest.fixture(scope="module", autouse=True)
def filled(access: Access) -> None:
    owners = observed(access).owners
    with ExitStack() as stack:
        links = {node.name: stack.enter_context(closing(KeyLink(access, node))) for node in access.inventory.data_nodes}
        for database in DATABASES:
            for key in keys_of(database):
                assert links[owners[key_slot(key)]].raw([("SET", key, b"value")], database) == [b"OK"]


@pytest.fixture(autouse=True)
def even_shares(access: Access, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also lets slots move atomically, as on a fixed server. The bug of the built one needs writes during the move."""
    fixed = ServerBug("valkey", since="9.0.0", fixed_in=("9.0.0",))
    monkeypatch.setattr("topologies.operations.reshard.method.MIGRATION_MIXES_DATABASES", fixed)
    carry_out(access, propose(access), report=lambda _: None)


def stored(access: Access, database: int) -> list[bytes]:
    found: list[bytes] = []
    for node in access.inventory.data_nodes:
        with closing(KeyLink(access, node)) as link:
            found += link.raw([("KEYS", "*")], database)[0]
    return found


def assert_nothing_lost(access: Access) -> None:
    for database in DATABASES:
        found = stored(access, database)
        assert len(found) == len(set(found)), "a key is on two nodes"
        assert set(found) == keys_of(database)


@pytest.mark.parametrize("method", ["keys", "valkey"])
def test_slots_move_with_the_keys_of_every_database(access: Access, method: Any) -> None:
    source = TWO if method == "keys" else ONE
    proposal = propose(access, {source: 0.0}, method=method)
    in_slots = [key for database in DATABASES for key in keys_of(database) if proposal.owners[key_slot(key)] == source]
    assert proposal.total.keys == len(in_slots), "the plan counts them all"
    carry_out(access, proposal, QUICK, report=lambda _: None)
    cluster = observed(access)
    require_all_slots(cluster)
    assert cluster.slots_of(source) == []
    assert_nothing_lost(access)


def test_valkey_gives_its_keys_away_in_steps(access, monkeypatch):
    carry_out(access, propose(access, {ONE: 0.0}), report=lambda _: None)
    monkeypatch.setattr("topologies.operations.reshard.atomic_migration.VALKEY_BATCH_KEYS", 100)
    proposal, moved = propose(access, measure="keys"), [0]
    result = carry_out(access, proposal, report=lambda _: None, watch=lambda progress: moved.append(progress.keys))
    assert proposal.method == "valkey"
    assert (result.slots, result.keys) == (proposal.slots, proposal.total.keys)
    sources = {move.source for move in proposal.moves}
    assert max(after - before for before, after in pairwise(moved)) < 110 * len(sources) < result.keys
    assert_nothing_lost(access)


def test_a_slot_that_is_too_large_for_one_step_moves_key_by_key(access, monkeypatch):
    monkeypatch.setattr("topologies.operations.reshard.method.VALKEY_SLOT_KEYS", 0)
    slot = key_slot(b"0:0")
    other = ONE if observed(access).owners[slot] == TWO else TWO
    proposal = propose(access, placement={slot: other})
    assert proposal.method == "keys"
    carry_out(access, proposal, QUICK, report=lambda _: None)
    assert observed(access).owners[slot] == other
    assert_nothing_lost(access)


def test_misplaced_keys_of_every_database_return_to_their_owner(access: Access) -> None:
    cluster = observed(access)
    owner = cluster.owners[0]
    holder = next(name for name in cluster.primaries if name != owner)
    with (
        closing(KeyLink(access, access.inventory.node(owner))) as source,
        closing(KeyLink(access, access.inventory.node(holder))) as target,
    ):
        slots = sorted(count_keys(source, cluster.slots_of(owner)))[:40]
        target.raw([("CLUSTER", "SETSLOT", slot, "IMPORTING", cluster.node_id(owner)) for slot in slots])
        for batch in list_keys(source, slots, KEYS):
            assert source.raw([migrate_command(access, target.node, batch)], batch.database) == [b"OK"]
        target.raw([("CLUSTER", "SETSLOT", slot, "STABLE") for slot in slots])
        misplaced = sum(count_keys(target, slots).values())
    ids = {name: cluster.node_id(name) for name in cluster.primaries}
    result = move_misplaced_keys(access, MisplacedKeys(holder, owner, tuple(slots), misplaced), ids, lambda: None)
    assert result == MisplacedKeysResult(moved=misplaced, deleted=0)
    assert_nothing_lost(access)


def test_parameters_that_a_large_key_needs_are_set_back(access: Access) -> None:
    """A hash of 15 MB may block its node for longer than half the node timeout, when the machine is busy. It is found among any
    number of keys in its slot."""
    beside = [f"{{large}}:{number}" for number in range(5 * SEARCHED_KEYS)]
    with closing(KeyLink(access, access.inventory.node(observed(access).owners[key_slot(b"large")]))) as link:
        fill: Any = "for i = 1, 150000 do redis.call('HSET', KEYS[1], 'field:' .. i, string.rep('x', 40)) end"
        link.ask("EVAL", fill, 1, "large")
        link.raw([("SET", name, b"small") for name in beside])
        link.ask("EVAL", fill.replace("150000", "30000"), 1, "{large}")  # longer than a single request may be here
        source = link.node.name
    reported: list[str] = []
    proposal = propose(access, {source: 0.0}, method="keys")
    assert {key.name for key in proposal.large_keys} == {b"large", b"{large}"}
    carry_out(access, proposal, QUICK, report=reported.append)
    cluster = observed(access)
    assert any("hash 'large'" in line for line in reported)
    assert {view.node_timeout_ms for view in cluster.views.values()} == {5000}
    with closing(KeyLink(access, access.inventory.node(cluster.owners[key_slot(b"large")]))) as link:
        length: Any = link.ask("HLEN", "large")
        assert length == 150000
        link.ask("DEL", "large", "{large}", *beside)
