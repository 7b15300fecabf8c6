"""What `status` reports raises an alert, and the live page counts only what applications do."""

import json
import re
import time

import pytest

from tests.live.faults import kill_servers, roles
from tests.live.harness import build_image, throw_away_stack
from tests.live.monitored import SCRAPE_SECONDS, SMALL, firing, missing_nodes, query
from tests.live.receivers import MailServer, WebServer, bridge_address, serving
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.monitoring.alerts import ALERTS
from topologies.monitoring.targets import DIAGNOSIS_SECONDS
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import Fleet

pytestmark = [pytest.mark.full, pytest.mark.monitored]

ALERT_SECONDS = 200
ONLY_IN_TROUBLE = {
    "redis_errors_total", "redis_node_obstacle", "redis_node_started_after_crash", "redis_operation", "redis_stack_problem",
    "redis_shard_without_primary", "redis_node_without_primary", "redis_shard_with_two_primaries",
    "redis_node_replaced_crashed_primary",
}  # fmt: skip
OF_OTHER_STACKS = {"redis_cluster_connections", "redis_node_standby_lag_seconds"}


def total(stack, metric):
    found = query(f'sum({metric}{{stack="{stack.name}"}})')
    return float(found[0]["value"][1]) if found else None


def check_that_every_rule_has_its_series(stack):
    spec = stack.access().inventory.declared
    used = {name for alert in ALERTS if alert.applies(spec) for name in re.findall(r"\b(redis_\w+)\{", alert.condition)}
    present = {series["metric"]["__name__"] for series in query(f'{{stack="{stack.name}"}}')}
    assert used - present - ONLY_IN_TROUBLE - OF_OTHER_STACKS == set()


def check_that_only_applications_count(stack):
    def await_figures(what, is_right):
        def missing():
            figures = total(stack, "redis_application_requests_per_second"), total(stack, "redis_application_clients")
            return "" if None not in figures and is_right(*figures) else str(figures)

        wait_until(what, missing, 3 * DIAGNOSIS_SECONDS, 1)

    await_figures("an idle stack", lambda requests, clients: (requests, clients) == (0, 0))
    client = application_client(stack.access())
    with client.pipeline(transaction=False) as writes:
        for number in range(1500):
            writes.set("key", number)
        writes.execute()
    await_figures("each write once", lambda requests, clients: 1300 < requests * DIAGNOSIS_SECONDS < 1700 and clients == 1)


def await_alerts(stack, receiver, expected):
    def missing():
        return ", ".join(sorted(expected - set(receiver.alerts)))

    wait_until("the alerts", missing, ALERT_SECONDS, 1)
    assert expected <= firing(stack.name)


def kinds_in_status(stack):
    status = json.loads(stack.script("status", "--json").failed(ExitCode.MISSED).output)
    return {problem["kind"] for problem in status["problems"]}


@pytest.mark.release
def test_what_status_reports_raises_an_alert(tmp_path, pytestconfig):
    build_image("monitoring")
    with serving(WebServer(bridge_address())) as receiver, serving(MailServer()) as mail:
        email = {"to": "ops@example.com", "sender": "redis@example.com", "server": mail.address}
        spec = {**SMALL, "topology": "sentinel", "replicas": 2, "monitoring": {"webhook": receiver.url, "email": email}}
        with throw_away_stack("agree", spec, tmp_path, pytestconfig) as stack:
            stack.up().ok()
            wait_until("all metrics", lambda: missing_nodes(stack), 2 * SCRAPE_SECONDS, 1)
            with Fleet(stack.access()) as fleet:
                raise_alerts(stack, fleet, receiver)
            wait_until("a mail about an end", lambda: "" if "[RESOLVED]" in "".join(mail.mails) else "none", SCRAPE_SECONDS)


def raise_alerts(stack, fleet, receiver):
    inventory = fleet.access.inventory
    now = roles(fleet.access)
    primary, first, second = sorted((node.name for node in inventory.data_nodes), key=now.get)
    forgetful, crashing, stopped = inventory.sentinels
    service = inventory.sentinel.service
    check_that_every_rule_has_its_series(stack)
    assert not firing(stack.name)

    fleet.links[forgetful.name].ask("SENTINEL", "REMOVE", service)
    fleet.links[first].ask("CONFIG", "SET", "appendonly", "no")
    stack.container(second).exec_run(["sh", "-c", "rm /data/appendonlydir/*.aof"])
    stack.container(stopped.name).restart()
    kill_servers(stack, [crashing])
    check_that_only_applications_count(stack)
    expected = {"RedisStackProblem", "RedisNotAsDeclared", "RedisDataFilesMissing", "RedisNodeCrashed"}
    await_alerts(stack, receiver, expected)
    assert set(receiver.alerts) == expected
    assert receiver.received(text=f"has a problem: {forgetful.name} watches nothing")
    crashed = query(f'ALERTS{{stack="{stack.name}", alertname="RedisNodeCrashed"}}')
    assert [series["metric"]["node"] for series in crashed] == [crashing.name]
    assert kinds_in_status(stack) == {"sentinel_view", "server_drift", "persistence"}

    # Sentinels would end the next faults with a failover.
    for sentinel in (crashing, stopped):
        fleet.links[sentinel.name].close()
        fleet.links[sentinel.name].ask("SENTINEL", "REMOVE", service)
    fleet.links[second].ask("BGREWRITEAOF")
    fleet.links[second].ask("CLIENT", "PAUSE", 600_000, "WRITE")
    fleet.links[primary].ask("SET", "key", "unseen")
    fleet.links[first].ask("REPLICAOF", "NO", "ONE")
    fleet.links[primary].ask("CLIENT", "PAUSE", 600_000, "WRITE")
    began = time.monotonic()
    await_alerts(stack, receiver, {"RedisSentinelsWithoutQuorum", "RedisReplicationLag", "RedisSplitBrain", "RedisWritesPaused"})
    assert total(stack, "redis_replica_lag_seconds") == pytest.approx(time.monotonic() - began, abs=5)
    assert kinds_in_status(stack) >= {"lagging", "several_primaries", "paused"}

    for name in (primary, second):
        fleet.links[name].ask("CLIENT", "UNPAUSE")
    cured = {"RedisReplicationLag", "RedisWritesPaused", "RedisDataFilesMissing"}
    wait_until("the end of the alerts", lambda: ", ".join(cured & firing(stack.name)), 3 * DIAGNOSIS_SECONDS, 1)
