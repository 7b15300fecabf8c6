"""A move does not leave old keys with one copy, and no replica that lacks them takes over."""

import time
from contextlib import closing

import pytest

from tests.live.ledger import fill, lost, wait_until_durable
from tests.live.movers import assert_whole, look
from tests.live.reshard.test_refusing_target import SPEC, ask
from tests.waiting import wait_until
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.network import CLEAN, NetworkHelper, apply_script, drop_rules
from topologies.errors import CheckFailed, ExitCode
from topologies.operations.reshard import atomic_migration, guards, key_mover
from topologies.operations.reshard.move_slots import carry_out, resume
from topologies.operations.reshard.proposal import propose

pytestmark = pytest.mark.live

TARGET, REPLICA = "node-2-1", "node-2-2"
ELECTION_SECONDS = 4 * SPEC["cluster"]["node_timeout_seconds"]


def barred(access):
    return [name for name, view in look(access).views.items() if "nofailover" in view.me.flags]


def test_a_move_does_not_start_while_a_replica_of_its_target_hangs(start):
    stack = start(SPEC)
    access = stack.access()
    before = look(access).owners
    stack.container(REPLICA).pause()
    try:
        stack.script("reshard", "--weights", "2=2").failed(ExitCode.MISSED).says("only one copy", REPLICA)
    finally:
        stack.container(REPLICA).unpause()
    assert assert_whole(access).owners == before
    stack.script("reshard", "--weights", "2=2").ok()
    assert barred(access) == []


@pytest.mark.parametrize(
    ("method", "module", "step"),
    [("redis", atomic_migration, "migrate"), ("keys", key_mover.KeyMover, "_migrate")],
    ids=["atomic", "keys"],
)
def test_a_replica_that_stalls_in_mid_move_is_not_promoted(start, monkeypatch, method, module, step):
    stack = start({**SPEC, "engine": {"name": "redis", "version": "8.8"}})
    access = stack.access()
    ledger = fill(access, "old", 5000)
    wait_until_durable(access)
    inventory, original = access.inventory, getattr(module, step)
    monkeypatch.setattr(guards, "SYNC_SECONDS", 3)

    with closing(NetworkHelper(StackContainers(inventory), inventory.node(REPLICA))) as network:

        def stall_and_move(*arguments):
            monkeypatch.setattr(module, step, original)
            network.run(apply_script(drop_rules([inventory.node(TARGET).address], "both")))
            original(*arguments)

        monkeypatch.setattr(module, step, stall_and_move)
        with pytest.raises(CheckFailed, match=f"{REPLICA} is .*(behind|not in sync)"):
            carry_out(access, propose(access, placement=dict.fromkeys(range(250), TARGET), method=method))
        wait_until("its log", lambda: "" if "aof_buffer_length:0" in ask(access, TARGET, "INFO", "persistence") else "no", 30)
        stack.container(TARGET).kill()
        network.run(CLEAN)

    time.sleep(ELECTION_SECONDS)
    assert REPLICA not in look(access).primaries
    monkeypatch.undo()
    stack.container(TARGET).start()
    stack.wait_healthy(access, 60)
    resume(access)
    assert assert_whole(access).owners[0] == TARGET
    assert lost(access, ledger) == []
    assert barred(access) == []
