"""Changes of topology that are interrupted, taken back, hindered by others, or that must not be; with the write ledger."""

import random
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

import pytest
from docker.errors import APIError
from redis import Redis

from tests.conftest import FIGURE
from tests.live.faults import roles
from tests.live.harness import Stack, engine
from tests.live.ledger import BATCH, Ledger, Load, fill, lost, wait_until_durable
from tests.live.movers import assert_whole, look
from tests.live.shapes import (
    CLUSTER,
    SMALL,
    assert_kept,
    data_containers,
    dynamic_providers,
    kill_after,
    reshape,
    start_up,
    told_by_up,
)
from tests.waiting import wait_until
from topologies.errors import ExitCode, Unreachable
from topologies.operations.converge import scaling
from topologies.operations.converge.leaving_nodes import Change
from topologies.operations.reshard.journal import Journal
from topologies.operations.reshard.lease import KEY
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import text
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access

pytestmark = [pytest.mark.live, pytest.mark.full, pytest.mark.separate(seconds=100)]

KEYS = 20_000
SEED = 5
ORPHAN_SECONDS = 10
WRITERS = 2
CLOSED_PORT = 9
UP_SECONDS = 900
PATIENCE_SECONDS = 90
JOURNAL_SECONDS = 180
"""New nodes have to start and join before slots move, which took over a minute on two busy cores."""

Make = Callable[[dict[str, Any]], Stack]
Record = Callable[[str, object], None]


@pytest.mark.separate(seconds=500)
def test_pulumi_killed_at_random_instants_is_continued_by_the_next_up(
    make: Make, record_property: Record, pytestconfig: pytest.Config
) -> None:
    """The number of shards is another one each time, and half of the time it changes again before the next `up`."""
    kills: int = pytestconfig.getoption("--kills")
    rng = random.Random(SEED)  # noqa: S311 - to repeat a run
    stack = make(CLUSTER)
    ledger = fill(stack.access(), "killed", KEYS)
    kept = {name: found for name, found in data_containers(stack).items() if int(name.split("-")[-2]) <= 3}
    longest, shards, killed_in_all, in_a_move = 12.0, 3, 0, 0
    for kill in range(kills):
        goal = rng.choice([number for number in (3, 4, 5) if number != shards])
        stack.configure(shards=str(goal))
        process = start_up(stack)
        if kill_after(process, rng.uniform(0.3, longest)):
            killed_in_all += 1
            stack.script("recover").ok()
            wait_until("the end of the orphaned provider", partial(dynamic_providers, process.pid), ORPHAN_SECONDS)
            if rng.random() < 0.5:
                goal = rng.choice((3, 4, 5))
                stack.configure(shards=str(goal))
        again = stack.up(seconds=UP_SECONDS).ok()
        in_a_move += "slots in mid-move are finished first" in again.text
        longest = min(longest, max(4.0, again.seconds))
        shards = goal
        access = stack.access()
        live = assert_whole(access)
        sizes = sorted(len(live.slots_of(name)) for name in live.primaries)
        assert len(sizes) == shards
        assert sizes[-1] - sizes[0] <= 1, f"after kill {kill}: {sizes}"
        assert_kept(kept, data_containers(stack))
        assert len(data_containers(stack)) == 2 * shards
        assert lost(access, ledger) == [], f"after kill {kill}"
    stack.preview("--expect-no-changes").ok()
    record_property(FIGURE, f"{stack.name}: {killed_in_all} of {kills} times killed, {in_a_move} times in a move of slots")


def has_ended(process: subprocess.Popen[bytes]) -> bool:
    return process.poll() is not None


def await_journal(access: Access, ended: Callable[[], bool], told: Callable[[], str] = str) -> None:
    """Wait until slots move; `told` gives what the mover printed, for when it ends before."""
    client: Any = application_client(access)

    def missing() -> str:
        begun = client.hexists(KEY, "journal")
        assert begun or not ended(), f"`pulumi up` ended before a move of slots was seen:\n{told()}"
        return "" if begun else "no journal yet"

    wait_until("a move of slots", missing, JOURNAL_SECONDS, poll_seconds=0.005)
    client.close()


def test_a_primary_that_dies_in_the_middle_only_delays_the_change(make: Make) -> None:
    """3 to 5 to 3 shards under load; on the way up a primary that gives slots dies, and on the way down one that takes them."""
    stack = make({**CLUSTER, "cluster": {"node_timeout_seconds": 3}})
    before = fill(stack.access(), "before", KEYS)
    ledgers = []
    for goal in (5, 3):
        access = stack.access()
        prefix = "node-1-" if goal == 5 else "node-2-"
        victim = next(name for name in look(access).primaries if name.startswith(prefix))
        stack.configure(shards=str(goal))
        wait_until_durable(access)
        with Load(access, f"to {goal}", WRITERS) as load:
            process = start_up(stack)
            await_journal(access, partial(has_ended, process), partial(told_by_up, stack))
            with load.crash_of_primary():
                stack.container(victim).kill()
            stack.wait_promoted(access, victim, PATIENCE_SECONDS)
            stack.container(victim).start()
            process.wait(timeout=UP_SECONDS)
        stack.up(seconds=UP_SECONDS).ok()  # nothing to do, unless slots were served by nobody for longer than the mover waits
        ledgers.append(load.ledger)
        access = stack.access()
        stack.wait_healthy(access, PATIENCE_SECONDS)
        assert len(assert_whole(access).primaries) == goal
        assert lost(access, before) == []
        missing = [key for part in ledgers for key in lost(access, part)]
        assert missing == [], f"acknowledged writes are lost: {missing[:5]}"


def test_replicas_come_and_go_also_when_a_later_one_has_become_primary(make: Make) -> None:
    stack = make(CLUSTER)
    ledger = fill(stack.access(), "before", KEYS)
    before = data_containers(stack)
    with Load(stack.access(), "more", WRITERS) as more:
        reshape(stack, **{**CLUSTER, "replicas": 2}).says("node-1-3 copies its primary's data", "node-1-3 becomes a replica of")
    access = stack.access()
    stack.wait_healthy(access, 5)
    for name in ("node-1-3", "node-3-3"):
        stack.script("switchover", "--to", name).ok()
    with Load(access, "fewer", WRITERS) as fewer:
        reshape(stack, **CLUSTER).says("takes over from node-1-3, which leaves", "takes over from node-3-3, which leaves")
    access = stack.access()
    stack.wait_healthy(access, 5)
    assert_whole(access)
    assert data_containers(stack) == before
    for part in (ledger, more.ledger, fewer.ledger):
        assert lost(access, part) == []
    stack.preview("--expect-no-changes").ok()


def test_shards_that_hold_more_than_fits_into_the_others_stay(make: Make) -> None:
    stack = make({**CLUSTER, "shards": 5, "memory": {"maxmemory": "16mb"}, "replication": {"backlog": "1mb"}})
    access = stack.access()
    ledger = fill_large(access, 8_000, 5_000)
    stack.configure(shards="3")
    stack.preview().failed().says("would hold", "and must keep 5% free")
    stack.up().failed().says("was not changed, because")
    stack.configure(shards="5")
    stack.preview("--expect-no-changes").ok()
    assert lost(access, ledger) == []


def fill_large(access: Access, count: int, size: int) -> Ledger:
    client: Any = application_client(access, decode_responses=True)
    ledger = Ledger()
    for start in range(0, count, BATCH):
        part = {f"large:{number}": "x" * size for number in range(start, start + BATCH)}
        pipe = client.pipeline()
        for key, value in part.items():
            pipe.set(key, value)
        assert all(pipe.execute())
        ledger.acknowledged |= part
    client.close()
    return ledger


@contextmanager
def another_mover(access: Access) -> Iterator[None]:
    """Somebody else holds the lock on slots, and is alive."""
    stop = threading.Event()
    with Fleet(access, access.inventory.data_nodes) as fleet:
        journal = Journal(fleet, access.inventory)
        journal.start_at(look(access).observation)
        journal.lock()

        def renew() -> None:
            while not stop.wait(1.0):
                journal.keep_lock()

        thread = threading.Thread(target=renew, daemon=True)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()
            journal.unlock(delete=True)


def test_while_somebody_else_moves_slots_the_change_waits_for_the_next_up(make: Make) -> None:
    stack = make(CLUSTER)
    access = stack.access()
    ledger = fill(access, "before", KEYS)
    stack.configure(shards="4")
    with another_mover(access):
        stack.up().failed().says("are being moved by")
    stack.up().ok().says("moved 4,096 slots")
    assert_whole(stack.access())
    assert lost(stack.access(), ledger) == []


def open_by_hand(access: Access) -> int:
    """Begin to move one of the slots that a move has still to come to, to another node than the move does."""
    with Fleet(access, access.inventory.data_nodes) as fleet:
        primaries = tuple(name for name, role in roles(access).items() if role == "primary")
        journal = Journal(fleet, access.inventory)
        journal.start_at(look(access).observation)
        entry = journal.read().entry
        assert entry is not None
        ids = {name: text(fleet.links[name].ask("CLUSTER", "MYID")) for name in primaries}
        for slot in sorted(entry.origin, reverse=True):
            source = entry.origin[slot]
            other = next(name for name in primaries if name != source)
            fleet.links[other].ask("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[source])
            try:
                fleet.links[source].ask("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[other])
            except Refused:  # it has gone already
                fleet.links[other].ask("CLUSTER", "SETSLOT", slot, "STABLE")
                continue
            return slot
    raise AssertionError("all slots were moved before a hand could take one")


def test_a_slot_that_an_operator_moves_meanwhile_is_named_and_the_next_up_puts_it_in_its_place(make: Make) -> None:
    stack = make(CLUSTER)
    access = stack.access()
    ledger = fill(access, "before", KEYS)
    stack.configure(shards="4")
    with Load(access, "by hand", WRITERS) as load, ThreadPoolExecutor(1) as pool:
        first = pool.submit(stack.up)
        await_journal(access, first.done)
        slot = open_by_hand(access)
        first.result().failed().says(f"slots {slot}", "moved by somebody else")
        assert {mark for _, mark in look(access).open_marks} == {slot}
        stack.up().ok()
    access = stack.access()
    live = assert_whole(access)
    assert sorted(len(live.slots_of(name)) for name in live.primaries) == [4096] * 4
    for part in (ledger, load.ledger):
        assert lost(access, part) == []
    stack.preview("--expect-no-changes").ok()


def test_a_primary_without_a_synced_successor_leaves_only_when_that_is_accepted(make: Make) -> None:
    stack = make({"topology": "replication", "replicas": 1, **SMALL})
    access = stack.access()
    ledger = fill(access, "before", 2000)
    stack.script("switchover", "--to", "node-2").ok()
    # Not a refused login: `up` would repair that before the handover.
    replica = Link(access, access.inventory.node("node-1"))
    replica.ask("REPLICAOF", access.inventory.node("node-2").address, CLOSED_PORT)
    replica.close()
    stack.write_spec({"topology": "standalone", **SMALL})
    told = "node-2 is primary and would leave without a synced successor: node-1 has no connection to it"
    stack.preview().failed().says(told, f"redis-topologies up --stack {stack.name} --accept-loss")
    stack.up().failed().says(told)
    assert len(data_containers(stack)) == 2
    stack.configure(**{"change.accept_loss": "true"})
    stack.up().ok().says("going on all the same", "node-1 takes over from node-2, which leaves")
    access = stack.access()
    assert roles(access) == {"node-1": "primary"}
    assert lost(access, ledger) == []


def test_replicas_that_stand_in_each_others_shard_cost_no_shard_its_copy_when_one_leaves(make: Make) -> None:
    """As a cluster moves replicas by itself after a failover; here by hand."""
    four = {**CLUSTER, "shards": 4}
    stack = make(four)
    access = stack.access()
    ledger = fill(access, "before", KEYS)
    live = look(access)
    with Fleet(access, access.inventory.data_nodes) as fleet:
        for follower, primary in (("node-1-2", "node-4-1"), ("node-4-2", "node-1-1")):
            fleet.links[follower].ask("CLUSTER", "REPLICATE", live.node_id(primary))
    stack.wait_healthy(access, PATIENCE_SECONDS)
    with Load(access, "fewer", WRITERS) as fewer:
        reshape(stack, **CLUSTER).says("node-1-2 becomes a replica of node-1-1, whose own replicas leave")
    access = stack.access()
    stack.wait_healthy(access, PATIENCE_SECONDS)
    assert len(assert_whole(access).primaries) == 3
    assert lost(access, ledger) == [] and lost(access, fewer.ledger) == []


def test_after_nodes_have_left_in_an_interrupted_update_others_can_be_replaced(make: Make) -> None:
    """Their containers were still there, and the gate before each replacement waited for them."""
    stack = make({**SMALL, "topology": "sentinel", "replicas": 2})
    access = stack.access()
    ledger = fill(access, "before")
    staying = tuple(node for node in access.inventory.nodes if node.name != "node-3")
    target = access.inventory.model_copy(update={"nodes": staying, "replicas": 1})
    # The last that such an update did.
    scaling.reshape(access.model_copy(update={"inventory": target}), Change(leaving=(access.inventory.node("node-3"),)))
    stack.configure(**{"replicas": "1", "limits.files": "19001"})
    stack.up().ok().says("node-1 is replaced now", "node-2 is replaced now", "sentinel-1 is replaced now")
    assert "node-3" not in {node.name for node in stack.access().inventory.nodes}
    assert lost(stack.access(), ledger) == []


def test_nodes_that_were_forgotten_and_not_yet_reset_leave_with_the_next_up(make: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    """Every further update said that they still know other nodes."""

    def is_silent(link: Link) -> None:
        raise Unreachable(f"{link.node.name} did not answer")

    stack = make({**CLUSTER, "shards": 4})
    access = stack.access()
    ledger = fill(access, "before")
    leaving = tuple(node for node in access.inventory.nodes if node.shard == 4)
    target = access.inventory.model_copy(update={"nodes": tuple(node for node in access.inventory.nodes if node.shard < 4)})
    monkeypatch.setattr(scaling, "_reset_node", is_silent)
    with pytest.raises(Unreachable, match="node-4-1 did not answer"):
        scaling.reshape(access.model_copy(update={"inventory": target}), Change(leaving=leaving, rebalance=True))
    stack.configure(shards="3")
    stack.up().ok()
    assert len(data_containers(stack)) == 6
    assert lost(stack.access(), ledger) == []


def fail_up_at(stack: Stack, node: str) -> None:
    """Run `up` while a new node cannot write a snapshot. Its last step then fails, or the node does not start."""

    def block_snapshots() -> str:
        try:
            return "it starts" if stack.container(node).exec_run(["mkdir", "/data/dump.rdb"]).exit_code else ""
        except APIError as error:
            return str(error)

    with ThreadPoolExecutor(1) as pool:
        update = pool.submit(stack.script, "up")
        wait_until("the new node", block_snapshots, JOURNAL_SECONDS, 0.2)
        print(update.result().failed().told())


def allow_snapshots(stack: Stack, node: str) -> None:
    volume = {f"redis-{stack.name}-{node}-data": {"bind": "/data", "mode": "rw"}}
    engine().containers.run(
        stack.access().inventory.engine.image, ["/data/dump.rdb"], entrypoint="rmdir", volumes=volume, remove=True
    )


def test_commands_show_a_new_node_that_has_made_up_fail(make: Make) -> None:
    spec = {**CLUSTER, "replicas": 0, "persistence": {"policy": "rdb"}}
    stack = make(spec)
    ledger = fill(stack.access(), "kept", 500)
    stack.write_spec({**spec, "shards": 4})
    fail_up_at(stack, "node-4-1")
    print(stack.script("status").failed(ExitCode.MISSED).says("node-4-1").told())
    stack.script("logs", "node-4-1").ok().says("dump.rdb")
    stack.script("backup", "create", "--no-digest").ok().says("about 500 keys")

    allow_snapshots(stack, "node-4-1")
    stack.script("up").ok()
    stack.script("status").ok().says("4 shards")
    assert lost(stack.access(), ledger) == []


@pytest.mark.parametrize("topology", ["replication", "sentinel"])
def test_commands_work_with_the_new_nodes_after_a_change_of_topology_has_failed(make: Make, topology: str) -> None:
    spec = {**SMALL, "persistence": {"policy": "rdb"}}
    stack = make({**spec, "topology": "standalone"})
    ledger = fill(stack.access(), "kept", 500)
    stack.write_spec({**spec, "topology": topology, "replicas": 2})
    fail_up_at(stack, "node-3")
    print(stack.script("status").failed(ExitCode.MISSED).says("node-2", "node-3").told())
    stack.script("logs", "node-3").ok().says("dump.rdb")

    stack.script("switchover", "--to", "node-2").ok()
    with Redis.from_url(stack.script("connection", "--url").ok().output.strip()) as client:
        assert client.role()[0] == b"master"
    stack.script("backup", "create").ok().says("500 keys")
    stack.script("cli", "SET", "later", "1").ok().says("OK")
    print(stack.script("repair").told())
    allow_snapshots(stack, "node-3")
    print(stack.script("restore", "--accept-loss").ok().told())
    stack.script("up").ok()
    stack.script("status").ok()
    assert lost(stack.access(), ledger) == []
    assert stack.script("cli", "EXISTS", "later").ok().output.strip() == "0"
