"""Every copy of a shard is lost, and there is a backup: each command names the restore, and that advice works."""

import json
import shlex

import pytest

from tests.live.following import follow
from tests.live.ledger import fill, lost, wait_until_durable
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.shards import live_shards
from topologies.remedies import Remedy

pytestmark = pytest.mark.live

REDIS, VALKEY = {"name": "redis", "version": "8.8"}, {"name": "valkey", "version": "9.1"}
CLUSTER = {"topology": "cluster", "shards": 3, "replicas": 1, "cluster": {"node_timeout_seconds": 2}}


def lose(stack, shard):
    """Remove the containers and volumes of a shard."""
    access = stack.access()
    nodes = [access.inventory.node(name) for name in live_shards(observe_stack(access), access.inventory)[shard].nodes]
    for node in nodes:
        stack.container(node.name).remove(force=True)
    for node in nodes:
        stack.remove_volume(node.volume)


def first_advice(stack):
    """The words of the command that `status` advises first, without the program and the stack."""
    command = json.loads(stack.script("status", "--json").failed().output)["advice"][0]["command"]
    return shlex.split(command.replace(f" --stack {stack.name}", ""))[1:]


@pytest.mark.parametrize(
    ("spec", "option"),
    [
        pytest.param({**CLUSTER, "engine": REDIS}, ["--shard", "2"], id="cluster-redis"),
        pytest.param({"topology": "standalone", "engine": REDIS}, [], id="standalone-redis"),
        pytest.param({"topology": "sentinel", "replicas": 1, "engine": VALKEY}, [], id="sentinel-valkey", marks=pytest.mark.full),
    ],
)
def test_a_lost_shard_is_restored_even_after_up(make, spec, option):
    stack = make(spec)
    ledger = fill(stack.access(), "before")
    wait_until_durable(stack.access())
    stack.script("backup", "create", "--no-digest").ok()
    restore = ["restore", "--rebuild", *option]
    lose(stack, 2 if option else 1)
    assert first_advice(stack) == restore
    refusal = stack.script("up").failed(ExitCode.MISSED).says("no copy of the data")
    assert first_advice(stack) == restore
    follow(Remedy.REBUILD, refusal, stack.env).ok()
    assert lost(stack.access(), ledger) == []
    stack.wait_healthy(stack.access(), 60)
    stack.script("status").ok()


@pytest.mark.parametrize(
    ("spec", "change", "shard", "comes_back_blank", "nodes"),
    [
        pytest.param({**CLUSTER, "shards": 4, "replicas": 0}, "shards=3", 1, False, 3, id="removed-shard-stays"),
        pytest.param({**CLUSTER, "shards": 4, "replicas": 0}, "shards=3", 4, True, 3, id="blank-shard-leaves"),
        pytest.param({"topology": "replication", "replicas": 2}, "replicas=1", 1, True, 2, id="blank-replication"),
    ],
)
def test_the_loss_can_be_accepted_while_nodes_are_to_leave(make, spec, change, shard, comes_back_blank, nodes):
    stack = make(spec)
    fill(stack.access(), "before")
    stack.script("backup", "create", "--no-digest").ok()
    lose(stack, shard)
    if comes_back_blank:
        stack.script("up").failed(ExitCode.MISSED).says("no copy of the data")
    stack.script("up", "--set", change).failed()
    follow(Remedy.UP_WITH_LOSS, stack.script("status").failed(), stack.env).ok().says("these nodes start empty")
    assert len(stack.access().inventory.data_nodes) == nodes
    stack.script("status").ok()


@pytest.mark.full
def test_after_a_reshard_only_all_shards_can_be_restored(start):
    stack = start({**CLUSTER, "replicas": 0})
    before = fill(stack.access(), "before")
    stack.script("backup", "create", "--no-digest").ok()
    stack.script("reshard", "--weights", "1=1.02").ok()
    later = fill(stack.access(), "later", 50)
    refusal = stack.script("restore", "--shard", "1", "--accept-loss").failed(ExitCode.MISSED).says("Nothing was replaced")
    follow(Remedy.RESTORE_WITH_LOSS, refusal, stack.env).ok()
    assert (lost(stack.access(), before), len(lost(stack.access(), later))) == ([], 50)


def test_with_consent_a_restore_replaces_damaged_files_that_keep_a_node_from_starting(start):
    stack = start({"topology": "standalone"})
    ledger = fill(stack.access(), "before")
    stack.script("backup", "create", "--no-digest").ok()
    node = stack.container("node-1")
    damage = "cd /data/appendonlydir && printf damaged-damaged | dd of=$(ls *.incr.aof) bs=1 seek=20 conv=notrunc"
    assert node.exec_run(["sh", "-c", damage]).exit_code == 0
    node.restart()
    stack.script("restore").failed(ExitCode.USAGE).says("node-1 cannot start", "--accept-loss")
    stack.script("restore", "--accept-loss").ok().says("the damaged files of node-1 are moved")
    assert lost(stack.access(), ledger) == []
    assert node.exec_run(["sh", "-c", "ls /data/damaged-*/appendonlydir"]).exit_code == 0
