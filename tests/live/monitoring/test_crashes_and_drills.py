"""Crashes that no application notices reach a person, drills check their alerts, and alerts end only with their cause.

The monitoring container, which all stacks share, is restarted.
"""

import json
from collections.abc import Iterator
from urllib.parse import urlsplit

import pytest

from tests.live.faults import kill_servers, roles
from tests.live.harness import Stack, build_image, engine, throw_away_stack
from tests.live.health.test_sync_loop import SPEC as SMALL_BUFFER
from tests.live.health.test_sync_loop import overflowing
from tests.live.incidents.leak import leak
from tests.live.ledger import fill
from tests.live.lifecycle import UP_SECONDS
from tests.live.monitored import SCRAPE_SECONDS, SMALL, alerts_check, command, firing, missing_nodes
from tests.live.receivers import WebServer, serving
from tests.live.two_sites import sites_on_one_engine
from tests.waiting import wait_until
from topologies.monitoring import image
from topologies.monitoring.shared_container import ask
from topologies.servers.node_connections import node_client

pytestmark = [pytest.mark.full, pytest.mark.release]

ALERT_SECONDS = 240


@pytest.fixture
def receiver() -> Iterator[WebServer]:
    with serving(WebServer()) as server:
        yield server


@pytest.fixture
def stack(receiver: WebServer, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Stack]:
    build_image("monitoring")
    spec = {
        **SMALL, "topology": "sentinel", "endpoint": {}, "monitoring": {"webhook": receiver.url},
        "backup": {"schedule": "0 3 * * *", "objectives": {"rehearsal_hours": 0.02}}, "limits": {"clients": 300},
    }  # fmt: skip
    with throw_away_stack("crashes", spec, tmp_path_factory.mktemp("crashes"), pytestconfig) as made:
        made.up().ok()
        wait_until("all metrics", lambda: missing_nodes(made), SCRAPE_SECONDS, 1)
        yield made


def await_status(receiver: WebServer, status: str, *names: str) -> None:
    def others() -> str:
        return ", ".join(name for name in names if receiver.latest(name).get("status") != status)

    wait_until(f"alerts to be {status}", others, ALERT_SECONDS, 1)


def check_a_crash_that_the_failover_hides_is_reported_with_its_runbook(stack: Stack, receiver: WebServer) -> None:
    assert "RedisNodeCrashed" not in firing(stack.name)
    assert alerts_check(stack, "crash-process") == "RedisNodeCrashed fired in time"
    await_status(receiver, "firing", "RedisNodeCrashed")
    url = urlsplit(receiver.latest("RedisNodeCrashed")["annotations"]["runbook_url"])
    assert (url.scheme, url.port) == ("http", image.PROMETHEUS_PORT)
    assert f'id="{url.fragment}"' in ask(url.path)


def check_a_primary_that_is_replaced_while_monitoring_still_reaches_it_is_reported(stack: Stack) -> None:
    assert alerts_check(stack, "isolate-primary") == "RedisFailover fired in time"
    assert command(stack, "kept", "list").code == 0, "the drill has removed the files with its own lost writes"


def check_a_full_endpoint_is_reported(stack: Stack, receiver: WebServer) -> None:
    with leak((stack.access().inventory.endpoints[0].address, 6379)):
        await_status(receiver, "firing", "RedisEndpointFull")


def check_alerts_outlast_missing_metrics_and_a_restart_of_monitoring(stack: Stack, receiver: WebServer) -> None:
    access = stack.access()
    keeper, looping = (name for name, role in roles(access).items() if role == "replica")
    (endpoint,) = (engine().containers.get(entry.container) for entry in access.inventory.endpoints)
    assert stack.container(keeper).exec_run("mkdir -p /data/kept/20260101T000000Z").exit_code == 0
    endpoint.kill()

    def crash_again() -> str:
        stack.wait_healthy(access, UP_SECONDS)
        kill_servers(stack, [access.inventory.node(looping)])
        return "" if "RedisRestartLoop" in firing(stack.name) else "not yet"

    wait_until("the restart loop", crash_again, ALERT_SECONDS, 12)
    await_status(receiver, "firing", "RedisRestartLoop", "RedisKeptFiles", "RedisEndpointDown", "RedisBackupProblem")
    assert "no backup was ever rehearsed" in receiver.latest("RedisBackupProblem")["annotations"]["summary"]

    since = len(receiver.requests)
    stack.container(keeper).stop()

    def summaries() -> str:
        text = command(stack, "alerts", "list").output
        return "" if "so the cause of RedisKeptFiles may still be there" in text else text

    wait_until("the alert to go on without metrics", summaries, ALERT_SECONDS, 3)
    stack.container(keeper).start()

    monitoring = engine().containers.get(image.CONTAINER)
    monitoring.stop()
    endpoint.start()
    monitoring.start()
    await_status(receiver, "resolved", "RedisEndpointDown")
    listed = json.loads(command(stack, "kept", "list", "--json").output)["folders"]
    command(stack, "kept", "discard", "--accept-loss").ok()
    ended = [request for request in receiver.requests[since:] if json.loads(request.text)["status"] == "resolved"]
    assert [request for request in ended if "RedisKeptFiles" in request.text] == [], "its cause was still there"
    assert [folder["node"] for folder in listed if folder["verdict"] != "covered"] == [keeper]


def check_a_drill_holds_its_fault_until_the_alert_fires(stack: Stack, receiver: WebServer) -> None:
    assert alerts_check(stack, "lose-majority") == "RedisSentinelsWithoutQuorum fired in time"
    await_status(receiver, "resolved", "RedisSentinelsWithoutQuorum", "RedisKeptFiles")


def test_the_alerts_of_a_stack_through_crashes_and_drills(stack, receiver):
    check_a_crash_that_the_failover_hides_is_reported_with_its_runbook(stack, receiver)
    check_a_primary_that_is_replaced_while_monitoring_still_reaches_it_is_reported(stack)
    check_a_full_endpoint_is_reported(stack, receiver)
    check_alerts_outlast_missing_metrics_and_a_restart_of_monitoring(stack, receiver)
    check_a_drill_holds_its_fault_until_the_alert_fires(stack, receiver)


def test_a_sync_that_never_ends_and_a_receiver_that_refuses_the_alert_are_reported(tmp_path, pytestconfig) -> None:
    build_image("monitoring")
    with serving(WebServer()) as refusing:
        refusing.statuses["/"] = 400
        spec = {**SMALL_BUFFER, "monitoring": {"webhook": refusing.url}}
        with throw_away_stack("looping", spec, tmp_path, pytestconfig) as looping:
            looping.up().ok()
            access, expected = looping.access(), {"RedisFullSyncLoop", "RedisAlertsUndelivered"}
            fill(access, "key", 1000)
            wait_until("all metrics", lambda: missing_nodes(looping), SCRAPE_SECONDS, 1)
            with node_client(access, access.inventory.node("node-1")) as primary, overflowing(primary):
                wait_until("the alerts", lambda: ", ".join(expected - firing(looping.name)), ALERT_SECONDS, 1)


def test_a_standby_that_hears_nothing_from_its_source_is_reported(tmp_path) -> None:
    build_image("monitoring")
    spec = {"topology": "standalone", "tls": "required"}
    with sites_on_one_engine(tmp_path, spec, {**spec, "monitoring": {}}) as sites:
        wait_until("all metrics", lambda: missing_nodes(sites.standby), SCRAPE_SECONDS, 1)
        assert not firing(sites.standby.name)
        sites.source.container("node-1").stop()
        wait_until("the alert", lambda: "" if "RedisStandbyLag" in firing(sites.standby.name) else "none", ALERT_SECONDS, 1)
