"""A failover of either end while slots are half moved costs no key."""

import re
from contextlib import closing

import pytest
from redis.crc import key_slot

from tests.live.ledger import fill, lost, wait_until_durable
from tests.live.movers import assert_whole, look
from tests.live.reshard.test_refusing_target import SPEC, ask
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.network import CLEAN, NetworkHelper, apply_script, drop_rules
from topologies.errors import CheckFailed, Undetermined
from topologies.operations.converge.converge import converge
from topologies.operations.reshard import guards, key_mover, slot_ownership
from topologies.operations.reshard.move_slots import carry_out, resume
from topologies.operations.reshard.proposal import propose
from topologies.servers.application_client import application_client
from topologies.servers.server_connection import Refused

SOURCE, SUCCESSOR, TARGET, TARGET_REPLICA, THIRD = "node-1-1", "node-1-2", "node-2-1", "node-2-2", "node-3-1"
SLOTS = range(1000)


@pytest.fixture
def stack(engine, tmp_path, pytestconfig):
    name, _, version = engine.partition("-")
    with running_stack("source", {**SPEC, "engine": {"name": name, "version": version}}, tmp_path, pytestconfig) as made:
        yield made


def stop_in_mid_move(access, monkeypatch):
    """Stop a move when the keys of its first slots are at the target."""

    def stop(*_):
        raise CheckFailed("stopped by the test")

    with monkeypatch.context() as patch, pytest.raises(CheckFailed, match="stopped by the test"):
        patch.setattr(key_mover, "assign", stop)
        carry_out(access, propose(access, placement=dict.fromkeys(SLOTS, TARGET), method="keys"))
    wait_until_durable(access)


def fail_source_in_mid_move(stack, access, monkeypatch):
    stop_in_mid_move(access, monkeypatch)
    stack.container(SOURCE).kill()
    wait_until("a failover", lambda: "" if serves(access, SUCCESSOR) else "none yet", 30)


def serves(access, name):
    view = look(access).views[name]
    return view.me.is_primary and view.state_ok


@pytest.mark.full
@pytest.mark.parametrize("engine", ["redis-8.8", "valkey-9.1"])
def test_a_move_goes_on_although_its_source_returns_to_another_shard(stack, monkeypatch):
    """A primary that returns follows whoever takes its last slot, which may be a target of the move."""
    access = stack.access()
    ledger = fill(access, "key", 5000)
    fail_source_in_mid_move(stack, access, monkeypatch)
    stack.container(SOURCE).start()
    wait_until("its return", lambda: "" if SOURCE in look(access).replicas_of(SUCCESSOR) else "no replica yet", 30)
    ask(access, SOURCE, "CLUSTER", "REPLICATE", look(access).node_id(THIRD))

    resume(access)

    owners = assert_whole(access).owners
    assert {owners[slot] for slot in SLOTS} == {TARGET}
    assert lost(access, ledger) == []


@pytest.mark.full
@pytest.mark.parametrize(("engine", "way_out"), [("redis-8.0", "up"), ("redis-8.8", "resume")])
def test_no_client_creates_a_moved_key_again_after_the_failover(stack, way_out, monkeypatch):
    """A promoted replica of Redis does not know that its slots are half moved, so it takes their moved keys for absent."""
    access = stack.access()
    ledger = fill(access, "key", 5000)
    cart = next(name for number in range(9999) if key_slot((name := f"cart:{number}").encode()) < 100)
    ask(access, SOURCE, "RPUSH", cart, "old")
    fail_source_in_mid_move(stack, access, monkeypatch)
    for write in (("RPUSH", cart, "new"), ("DEL", cart)):
        with pytest.raises(Refused, match="NOREPLICAS"):
            ask(access, SUCCESSOR, *write)

    if way_out == "up":
        stack.container(SOURCE).start()
        converge(access)
    else:
        resume(access)

    with application_client(access) as client:
        assert client.rpush(cart, "new") == 2
    assert ask(access, SUCCESSOR, "SET", "{b}stays", 1)
    resume(access)
    assert look(access).owners[SLOTS[-1]] == TARGET
    assert lost(access, ledger) == []
    assert not any(node.awaits_marks for node in assert_whole(access).observation.nodes)


@pytest.mark.full
@pytest.mark.parametrize("engine", ["redis-8.8"])
def test_a_key_that_has_two_values_after_the_failover_is_kept_and_named(stack, monkeypatch):
    access = stack.access()
    ledger = fill(access, "key", 5000)
    cart, same = [name for number in range(9999) if key_slot((name := f"cart}}{number}").encode()) < 100][:2]
    ask(access, SOURCE, "RPUSH", cart, "old")
    ask(access, SOURCE, "EXPIRE", cart, 3600)
    ask(access, SOURCE, "SET", same, "value")
    fail_source_in_mid_move(stack, access, monkeypatch)
    ask(access, SUCCESSOR, "CONFIG", "SET", "min-replicas-to-write", 0)  # as if it had been away when the move began
    assert ask(access, SUCCESSOR, "RPUSH", cart, "new") == 1
    ask(access, SUCCESSOR, "SET", same, "value")

    with pytest.raises(Undetermined, match=re.escape(cart)) as raised:
        resume(access)

    assert same not in str(raised.value)
    assert assert_whole(access).owners[SLOTS[-1]] == TARGET
    with application_client(access) as client:
        (kept,) = client.scan_iter("redis-topologies:replaced:*", count=1000)
        assert kept.decode() in str(raised.value)
        assert (client.lrange(cart, 0, -1), client.lrange(kept, 0, -1)) == ([b"new"], [b"old"])
        assert 0 < client.ttl(kept) <= 3600
    assert lost(access, ledger) == []


@pytest.mark.full
@pytest.mark.parametrize("engine", ["redis-8.0", "redis-8.8"])
def test_slots_that_a_target_claims_as_it_dies_go_to_its_successor(stack, monkeypatch):
    """The source hears of the claim. The target's replica does not, so it is elected without those slots."""
    access = stack.access()
    ledger = fill(access, "key", 5000)
    # A claim that raises the target's epoch reaches the replica through other nodes. Only a first one does that.
    carry_out(access, propose(access, placement={SLOTS[-1]: TARGET}, method="keys"))
    claim, inventory = slot_ownership._claim, access.inventory

    def claim_and_die(*arguments):
        monkeypatch.setattr(slot_ownership, "_claim", claim)
        with closing(NetworkHelper(StackContainers(inventory), inventory.node(TARGET_REPLICA))) as network:
            network.run(apply_script(drop_rules([inventory.node(TARGET).address], "both")))
            claim(*arguments)
            stack.container(TARGET).kill()
            network.run(CLEAN)

    monkeypatch.setattr(slot_ownership, "_claim", claim_and_die)
    with monkeypatch.context() as patch, pytest.raises(CheckFailed, match=f"{TARGET}, in the shard of {TARGET_REPLICA}"):
        patch.setattr(guards, "SYNC_SECONDS", 1)
        carry_out(access, propose(access, placement=dict.fromkeys(SLOTS[:200], TARGET), method="keys"))

    stack.container(TARGET).start()
    resume(access)
    stack.wait_healthy(access, 60)
    assert assert_whole(access).owners[0] == TARGET_REPLICA
    assert lost(access, ledger) == []


@pytest.mark.full
@pytest.mark.parametrize(
    ("engine", "fault", "cure"), [("valkey-9.1", "kill", "start"), ("valkey-8.1", "pause", "unpause")], ids=["crashed", "frozen"]
)
def test_a_failed_target_never_takes_slots_from_its_successor(stack, fault, cure, monkeypatch):
    """Valkey takes the slots that it was importing when it hears that their source has given them up, and raises its epoch."""
    access = stack.access()
    ledger = fill(access, "key", 5000)
    stop_in_mid_move(access, monkeypatch)
    target = stack.container(TARGET)
    ask(access, TARGET, "CLUSTER", "SAVECONFIG")
    getattr(target, fault)()
    wait_until("a failover", lambda: "" if serves(access, TARGET_REPLICA) else "none yet", 30)
    with monkeypatch.context() as patch, pytest.raises(CheckFailed, match=f"{TARGET}, which was importing slots"):
        patch.setattr(guards, "SYNC_SECONDS", 1)
        resume(access)
    assert look(access).owners[0] == SOURCE
    assert lost(access, ledger) == []

    with closing(NetworkHelper(StackContainers(access.inventory), access.inventory.node(TARGET_REPLICA))) as network:
        network.run(apply_script(drop_rules([access.inventory.node(TARGET).address], "both")))
        getattr(target, cure)()
        wait_until("its return", lambda: "" if TARGET in look(access).views else "it is silent", 60)
        network.run(CLEAN)
    resume(access)
    stack.wait_healthy(access, 60)
    assert {assert_whole(access).owners[slot] for slot in SLOTS[::100]} == {TARGET_REPLICA}
    assert lost(access, ledger) == []
