"""Stacks that lose writes in a failover, and the files that their nodes keep."""

import contextlib
import sys

from redis.crc import key_slot

from tests.live.harness import Result, Stack, run
from tests.live.outages import SETTLE_SECONDS, SPECS, Outages
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.docker.volumes.kept_files import list_kept_files
from topologies.health.observing.observation import observe_stack
from topologies.servers.node_connections import Fleet

REDIS, VALKEY = {}, {"name": "valkey", "version": "9.1"}
AOF, RDB = {"policy": "aof"}, {"policy": "rdb"}
TAG = "{b}"
"""Its slot belongs to the first shard."""
LARGE_BYTES = 17 << 20
CUT_REPLICAS = [("ACL", "SETUSER", "replication", "off"), ("CLIENT", "KILL", "TYPE", "replica")]
PROGRAM = (sys.executable, "-m", "topologies.commands")


@contextlib.contextmanager
def stacks_with_data(folder, pytestconfig):
    """Yields a function that starts a stack with some keys."""
    with contextlib.ExitStack() as held:

        def create(topology: str, **fields) -> Outages:
            spec = SPECS[topology] | {"replicas": 1, "memory": {"maxmemory": "128mb"}} | fields
            outages = Outages(held.enter_context(running_stack("files", spec, folder, pytestconfig)))
            held.callback(lambda: print(outages.logs()))
            outages.write("first")
            settle(outages)
            return outages

        yield create


def kept(stack: Stack, *arguments: str) -> Result:
    return run([*PROGRAM, "kept", *arguments, "--stack", stack.name], stack.env)


def settle(outages: Outages) -> None:
    """Wait until the stack is healthy, and every node has reviewed its files."""
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)
    for name in outages.data_nodes:
        outages.await_node(
            name,
            lambda node: not node.unpromotable and not node.info.persistence.rewrite_in_progress and has_reviewed(outages, node),
        )


def has_reviewed(outages: Outages, node) -> bool:
    return node.replication.replication_id in outages.run(node.name, "cat /data/pinned/note || :")


@contextlib.contextmanager
def stopped_watcher(outages: Outages, name: str):
    """The node reviews its files only afterwards, as on a busy machine."""
    watcher = outages.run(name, "cat /tmp/node/watcher")
    outages.run(name, f"kill -STOP {watcher}")
    yield
    outages.run(name, f"kill -CONT {watcher}")


def first_primary(outages: Outages) -> str:
    return next(name for name in outages.primaries() if outages.inventory.node(name).shard == 1)


def verdicts(outages: Outages) -> list[str]:
    return [folder.verdict for folder in list_kept_files(outages.inventory, outages.data_nodes).folders]


def assert_silent(outages: Outages) -> None:
    assert set(verdicts(outages)) <= {"covered", "merged"}
    status = outages.stack.script("status").ok()
    assert "kept" not in status.output, status.told()


def ask_all(outages: Outages, name: str, commands: list[tuple]) -> list:
    with Fleet(outages.access) as fleet:
        return fleet.links[name].ask_all(commands)


def fail_over_without(outages: Outages, commands: list[tuple]) -> str:
    """Let only the primary of shard 1 have these writes, on its disk, and replace it. Returns its successor."""
    old = first_primary(outages)
    ask_all(outages, old, [*CUT_REPLICAS, *commands])
    if observe_stack(outages.access).of(old).info.persistence.aof_enabled:
        logs = "cat /data/appendonlydir/*.incr.aof | tail -c 100"
        wait_until("the log", lambda: "" if commands[-1][1] in outages.run(old, logs) else "not written", SETTLE_SECONDS)
    else:
        outages.save(old)
        pinned = "[ /data/dump.rdb -ef /data/pinned/dump.rdb ] || echo not yet"
        wait_until("the link to the snapshot", lambda: outages.run(old, pinned), SETTLE_SECONDS)
    return replace_primary(outages, old)


def replace_primary(outages: Outages, old: str) -> str:
    """Kill the primary of shard 1, and start it again after the failover. Returns the primary."""
    outages.kill(old)
    if outages.inventory.topology == "replication":
        outages.stack.script("switchover", "--accept-loss").ok()
    shard = {node.name for node in outages.inventory.data_nodes if node.shard == 1}
    wait_until("a successor", lambda: "" if shard & set(outages.primaries()) else "none", SETTLE_SECONDS)
    outages.start(old)
    settle(outages)
    if outages.inventory.topology == "replication":  # back to the node that the URL names
        outages.stack.script("switchover").ok()
    return first_primary(outages)


def import_slot(outages: Outages, name: str, key: str) -> None:
    """The server counts the bytes of an atomic migration as those of a replication."""
    slot = key_slot(key.encode())
    outages.ask(name, "CLUSTER", "MIGRATION", "IMPORT", slot, slot)
    outages.await_node(name, lambda node: any(first <= slot <= last for first, last in node.cluster.slots))
