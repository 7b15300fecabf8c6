"""Every alert of a cluster is raised by its own fault. All faults come at once, each where it does not hide another one.

The other files of this folder raise those that need sentinels, encryption, a small disk, receivers or a server that is blocked.
"""

import re
import socket
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from redis.crc import key_slot

from tests.conftest import FIGURE
from tests.live.faults import roles
from tests.live.harness import build_image, engine, throw_away_stack
from tests.live.lifecycle import UP_SECONDS, Record
from tests.live.monitored import SMALL, firing, query
from tests.waiting import wait_until
from topologies.drills.alerts import first_raised
from topologies.monitoring.alerts import ALERTS
from topologies.servers.node_connections import Link, endpoint
from topologies.servers.server_connection import Refused
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Access, NodeEntry

SPEC = {
    **SMALL, "topology": "cluster", "cluster": {"node_timeout_seconds": 2},
    "backup": {"schedule": "0 3 * * *", "objectives": {"rehearsal_hours": 0.05}},  # RedisBackupProblem, as there is none
}  # fmt: skip
ELSEWHERE = {
    "RedisDiskAlmostFull", "RedisScriptBlocks", "RedisPrimaryLoading", "RedisConnectionsAlmostFull", "RedisMonitoringLockedOut",
    "RedisMetricsMissing", "RedisAlertsUndelivered", "RedisFullSyncLoop", "RedisNodeCrashed", "RedisRestartLoop",
    "RedisKeptFiles", "RedisStackProblem", "RedisSplitBrain", "RedisWritesPaused", "RedisDataFilesMissing",
    "RedisRestoreUnfinished",
}  # fmt: skip
LONGEST_SECONDS = 240
"""An alert that waits for 2 minutes, and some scrapes, on a busy machine."""
GROWING_SECONDS = 100
WRITING_SECONDS = 120
MESSAGE = "x" * 1_000_000
FEW_CLIENTS = 25
MEMORY = ("used_memory", "maxmemory")


class Faults:
    """The nodes by their present roles, and what can be done to them. Nothing is healed: the stack is thrown away."""

    def __init__(self, access: Access) -> None:
        now = roles(access)
        self._access = access
        self.primary = {node.shard: node for node in access.inventory.data_nodes if now[node.name] == "primary"}
        self.replica = {node.shard: node for node in access.inventory.data_nodes if now[node.name] == "replica"}
        self._open: list[socket.socket] = []

    def ask(self, node: NodeEntry, *command: str | int) -> Any:
        return Link(self._access, node).ask(*command)

    def reject_connections(self, node: NodeEntry) -> None:
        """Lower `maxclients` only briefly, so that the exporter can connect again and report the rejections."""
        _, usual = self.ask(node, "CONFIG", "GET", "maxclients")
        link = Link(self._access, node)
        link.ask("CONFIG", "SET", "maxclients", FEW_CLIENTS)
        clients = [socket.create_connection(endpoint(node)) for _ in range(2 * FEW_CLIENTS)]
        time.sleep(1)
        link.ask("CONFIG", "SET", "maxclients", usual)
        for client in clients:
            client.close()

    def subscribe_without_reading(self, node: NodeEntry) -> None:
        subscriber = socket.create_connection(endpoint(node))
        self._open.append(subscriber)
        password = self._access.credentials.password("admin")
        subscriber.sendall(f"AUTH admin {password}\r\nSUBSCRIBE flood\r\n".encode())
        wait_until("the subscription", lambda: "" if self.ask(node, "PUBLISH", "flood", "x") else "none", 5)
        for _ in range(80):
            self.ask(node, "PUBLISH", "flood", MESSAGE)

    def break_link(self, replica: NodeEntry) -> None:
        self.ask(replica, "CONFIG", "SET", "masterauth", "wrong")
        self.ask(self.primary[replica.shard], "CLIENT", "KILL", "TYPE", "replica")

    def fail_snapshot(self, node: NodeEntry) -> None:
        """Make one BGSAVE fail. /data is read-only only briefly, because otherwise the server would exit."""
        container = engine().containers.get(node.container)
        container.exec_run("chmod 500 /data")
        self.ask(node, "BGSAVE")
        failed = "rdb_last_bgsave_status:err"
        wait_until("the failure", lambda: "" if failed in self.ask(node, "INFO", "persistence") else "none", 5)
        container.exec_run("chmod 750 /data")

    def own_keys(self, node: NodeEntry) -> list[str]:
        """Keys whose slots the node serves."""
        ranges = [(first, last) for first, last, primary, *_ in self.ask(node, "CLUSTER", "SLOTS") if primary[0] == node.address]
        return [key for key in map(str, range(3000)) if any(first <= key_slot(key.encode()) <= last for first, last in ranges)]

    def let_memory_grow(self, node: NodeEntry, is_noticed: Callable[[], bool]) -> None:
        """Fill three quarters of the memory at once, then keep adding slowly."""
        end = time.monotonic() + GROWING_SECONDS
        for key in self.own_keys(node):
            used, limit = (
                int(re.findall(rf"^{name}:(\d+)", self.ask(node, "INFO", "memory"), re.MULTILINE)[0]) for name in MEMORY
            )
            if is_noticed() or time.monotonic() > end or used > 0.88 * limit:
                return
            is_fast = used < 0.73 * limit
            self.ask(node, "SET", key, MESSAGE if is_fast else MESSAGE[:200_000])
            time.sleep(0 if is_fast else 2)

    def write_into_full_memory(self, node: NodeEntry, is_noticed: Callable[[], bool]) -> None:
        link, keys, end = Link(self._access, node), self.own_keys(node), time.monotonic() + WRITING_SECONDS
        while time.monotonic() < end:
            for key in keys:
                try:
                    link.ask("SET", key, MESSAGE)
                except Refused:
                    break
            if is_noticed():
                return
            time.sleep(1)


def raise_every_alert(access: Access) -> dict[str, float]:
    """Returns how many seconds after its fault each alert came."""
    stack, faults = access.inventory.stack, Faults(access)
    expected = {alert.name for alert in ALERTS if alert.applies(Spec.model_validate(access.inventory.spec))} - ELSEWHERE
    started, caused = time.time(), dict[str, float]()

    def cause(inject: Callable[[], object], *alerts: str) -> None:
        caused.update(dict.fromkeys(alerts, time.time()))
        inject()

    def missing(*names: str) -> str:
        """List the alerts among `names` (default: all expected ones) that have not fired."""
        return ", ".join(sorted(set(names or expected) - set(first_raised(stack, started, time.time()) or ())))

    def let_it_evict(node: NodeEntry) -> object:
        return faults.ask(node, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")

    def forget_a_slot() -> None:
        for node in (*faults.primary.values(), *faults.replica.values()):
            if node not in (faults.primary[1], faults.replica[2]):
                faults.ask(node, "CLUSTER", "DELSLOTS", 100)

    cause(lambda: let_it_evict(faults.replica[3]), "RedisNotAsDeclared")
    cause(engine().containers.get(faults.primary[1].container).kill, "RedisFailover", "RedisNodeDown")
    cause(lambda: faults.reject_connections(faults.primary[2]), "RedisConnectionsRejected")
    cause(lambda: faults.subscribe_without_reading(faults.primary[2]), "RedisSlowConsumer")
    wait_until("the alerts of events", lambda: missing("RedisFailover", "RedisConnectionsRejected", "RedisSlowConsumer"), 60)
    cause(lambda: faults.fail_snapshot(faults.primary[2]), "RedisPersistenceFails")
    cause(engine().containers.get(faults.replica[2].container).pause, "RedisReplicationLag")
    cause(lambda: faults.break_link(faults.replica[3]), "RedisReplicaNotInSync")
    cause(lambda: faults.let_memory_grow(faults.primary[3], lambda: not missing("RedisMemoryFillsUp")), "RedisMemoryFillsUp")
    full = "RedisMemoryAlmostFull", "RedisWritesRefused"
    cause(lambda: faults.write_into_full_memory(faults.primary[3], lambda: not missing(*full)), *full)
    cause(lambda: let_it_evict(faults.primary[3]), "RedisKeysEvicted")
    faults.write_into_full_memory(faults.primary[3], lambda: True)
    cause(forget_a_slot, "RedisSlotsWithoutNode")
    cause(engine().containers.get(faults.primary[2].container).kill, "RedisShardWithoutPrimary")
    wait_until("every alert", missing, LONGEST_SECONDS)
    raised = first_raised(stack, started, time.time()) or {}
    return {name: moment - caused[name] for name, moment in raised.items() if name in caused}


@pytest.mark.full
@pytest.mark.release
def test_every_alert_is_raised_by_its_fault(tmp_path: Path, pytestconfig: pytest.Config, record_property: Record) -> None:
    build_image("monitoring")
    with throw_away_stack("alerts", SPEC, tmp_path, pytestconfig) as stack:
        stack.up().ok()
        access = stack.access()
        stack.wait_healthy(access, UP_SECONDS)
        counted = f'redis_rejected_connections_total{{stack="{stack.name}"}}'
        wait_until("the first metrics", lambda: "" if len(query(counted)) == len(access.inventory.nodes) else "none", 60)
        assert not firing(stack.name)
        seconds = raise_every_alert(access)
        record_property(FIGURE, ", ".join(f"{name} after {late:.0f} s" for name, late in seconds.items()))
