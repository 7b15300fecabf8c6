"""`up` gives up data that could still be saved only with --accept-loss."""

import pytest

from tests.live.following import follow
from tests.live.ledger import fill, lost
from tests.live.lost_writes import fail_over_without, settle
from tests.live.outages import SPECS, Outages
from topologies.errors import ExitCode
from topologies.remedies import Remedy


@pytest.mark.release
def test_a_node_with_kept_files_leaves_only_after_they_were_merged(make):
    stack = make(SPECS["sentinel"])
    outages = Outages(stack)
    stack.script("switchover", "--to", "node-3").ok()
    settle(outages)
    fail_over_without(outages, [("SET", "order:1", "paid")])
    refusal = stack.script("up", "--set", "replicas=1").failed(ExitCode.INVALID).says("the kept files node-3/", "--accept-loss")
    follow(Remedy.MERGE_KEPT, refusal, stack.env).ok()
    stack.script("up", "--set", "replicas=1").ok()
    assert stack.script("cli", "GET", "order:1").ok().output.strip() == "paid"


@pytest.mark.release
def test_a_stack_whose_volumes_were_removed_while_it_was_down_does_not_start_empty_beside_its_backup(make):
    stack = make({"topology": "standalone"})
    access = stack.access()
    ledger = fill(access, "before", 100)
    stack.script("backup", "create", "--no-digest").ok()

    def lose_the_volume():
        stack.script("down").ok()
        stack.remove_volume(access.inventory.node("node-1").volume)

    lose_the_volume()
    stack.script("up").failed(ExitCode.MISSED).says("no copy of the data")
    refusal = stack.script("up").failed(ExitCode.MISSED).says("no copy of the data")
    follow(Remedy.REBUILD, refusal, stack.env).ok()
    assert lost(stack.access(), ledger) == []
    lose_the_volume()
    stack.script("up", "--accept-loss").ok().says("these nodes start empty")
    stack.script("status").ok()
