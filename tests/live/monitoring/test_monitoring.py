"""Two stacks share the monitoring container: one encrypted and with sentinels, one that leaves while the other is watched."""

import http.client
import json
import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.live.faults import roles
from tests.live.harness import Stack, build_image, engine, throw_away_stack
from tests.live.lifecycle import UP_SECONDS
from tests.live.monitored import SCRAPE_SECONDS, SMALL, firing, missing_nodes, page_in_browser, query
from tests.live.receivers import MailServer, WebServer, serving
from tests.waiting import wait_until
from topologies.monitoring import image
from topologies.monitoring.operations import mark_operation
from topologies.monitoring.prometheus import DASHBOARDS
from topologies.monitoring.shared_container import ask, is_watched, watched_stacks
from topologies.monitoring.targets import backup_targets

ALERT_SECONDS = 5


@pytest.fixture
def receiver() -> Iterator[WebServer]:
    with serving(WebServer()) as server:
        yield server


@pytest.fixture
def mail_server() -> Iterator[MailServer]:
    with serving(MailServer()) as server:
        yield server


@pytest.fixture
def stacks(
    receiver: WebServer, mail_server: MailServer, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
) -> Iterator[tuple[Stack, Stack]]:
    build_image("monitoring")
    folder = tmp_path_factory.mktemp("monitoring")
    email = {"to": "ops@example.com", "sender": "redis@example.com", "server": mail_server.address}
    guarded = {
        **SMALL, "topology": "sentinel", "tls": "required", "monitoring": {"webhook": receiver.url, "email": email},
        "backup": {"schedule": "0 3 * * *"},
    }  # fmt: skip
    with ExitStack() as open_stacks:
        made = []
        for topic, spec in (("watched", guarded), ("leaves", {**SMALL, "topology": "standalone"})):
            made.append(open_stacks.enter_context(throw_away_stack(topic, spec, folder, pytestconfig)))
            made[-1].up().ok()  # one after the other: its name was chosen so that its subnet is free now
        yield made[0], made[1]


def fail_over(stacks: tuple[Stack, Stack], receiver: WebServer) -> float:
    """Kills the primary of the first stack, and returns the time at which it had a successor."""
    stack = stacks[0]
    access = stack.access()
    wait_until("all metrics", lambda: missing_nodes(stack), SCRAPE_SECONDS, 1)
    (primary,) = (name for name, role in roles(access).items() if role == "primary")
    assert not receiver.alerts
    stack.container(primary).kill()
    stack.wait_promoted(access, primary, UP_SECONDS)
    return time.monotonic()


def check_every_node_of_every_stack_is_watched_and_nothing_is_wrong(stacks: tuple[Stack, Stack]) -> None:
    wait_until("all metrics", lambda: "".join(map(missing_nodes, stacks)), SCRAPE_SECONDS, 1)
    for stack in stacks:
        assert not firing(stack.name)


def check_the_page_shows_every_stack_in_a_browser(stacks: tuple[Stack, Stack], tmp_path: Path) -> None:
    shown = page_in_browser(tmp_path)
    for stack in stacks:
        section = shown.partition(f'data-stack="{stack.name}"')[2].partition("</section>")[0]
        assert all(f"<td>{node.name}</td>" in section for node in stack.access().inventory.nodes)
        assert ">down<" not in section


def check_nobody_else_can_read_the_passwords(stacks: tuple[Stack, Stack]) -> None:
    password = stacks[0].access().credentials.password("monitor")
    container = engine().containers.get(image.CONTAINER)
    assert password not in json.dumps([container.attrs, container.top()])
    assert password not in container.logs().decode()
    assert password not in ask("/api/v1/status/config") + ask("/api/v1/targets") + ask("/api/v1/status/flags")


def check_a_stack_leaves_and_the_other_is_still_watched(stacks: tuple[Stack, Stack]) -> None:
    stays, leaves = stacks
    before = [container.id for container in leaves.containers()]
    leaves.write_spec({"topology": "standalone", **{name: value for name, value in SMALL.items() if name != "monitoring"}})
    leaves.up().ok()
    assert [container.id for container in leaves.containers()] == before
    assert not is_watched(leaves.name)
    wait_until("the end of its metrics", lambda: query(f'redis_node_up{{stack="{leaves.name}"}}'), 10)
    assert is_watched(stays.name)
    assert not missing_nodes(stays)


def check_the_alert_comes_by_mail_too(mail_server: MailServer) -> None:
    wait_until("the mail", lambda: "" if any("RedisFailover" in mail for mail in mail_server.mails) else "none", 30)


def check_every_panel_of_the_dashboards_has_data(stacks: tuple[Stack, Stack]) -> None:
    """After a failover and a backup; the phases of a drill are noted as a drill does."""
    stack = stacks[0]
    stack.script("backup", "create", "--no-digest").ok()
    dashboards = [json.loads(file.read_text()) for file in DASHBOARDS.glob("*.json")]
    queries = {target["expr"] for shown in dashboards for panel in shown["panels"] for target in panel.get("targets", ())}
    queries |= {shown["expr"] for one in dashboards for shown in one.get("annotations", {}).get("list", ())}

    def without_data() -> str:
        return "; ".join(sorted(one for one in queries if not query(one.replace("$stack", stack.name))))

    with mark_operation(stack.access().inventory, "drill crash-primary"):
        wait_until("data for every panel", without_data, 2 * SCRAPE_SECONDS, 2)


def check_the_metrics_of_both_agents_have_the_content_type_that_prometheus_3_demands(stacks: tuple[Stack, Stack]) -> None:
    (backups,) = backup_targets(stacks[0].access().inventory)
    for address in (*backups["targets"], f"{image.LOOPBACK}:{image.AGENT_PORT}"):
        connection = http.client.HTTPConnection(address, timeout=10)
        connection.request("GET", "/metrics")
        assert connection.getresponse().getheader("Content-Type", "").startswith("text/plain; version=0.0.4")
        connection.close()


def check_the_container_goes_with_its_last_stack(stacks: tuple[Stack, Stack]) -> None:
    stack = stacks[0]
    stack.destroy().ok()
    names = [container.name for container in engine().containers.list(all=True, ignore_removed=True)]
    watched = watched_stacks()
    assert stack.name not in watched
    assert image.CONTAINER not in names or watched


@pytest.mark.skipif(not shutil.which("chromium"), reason="chromium is not installed")
def test_two_stacks_are_watched_until_they_leave(stacks, receiver, tmp_path, mail_server):
    check_every_node_of_every_stack_is_watched_and_nothing_is_wrong(stacks)
    check_the_page_shows_every_stack_in_a_browser(stacks, tmp_path)
    check_nobody_else_can_read_the_passwords(stacks)
    check_a_stack_leaves_and_the_other_is_still_watched(stacks)
    fail_over(stacks, receiver)
    check_the_alert_comes_by_mail_too(mail_server)
    check_every_panel_of_the_dashboards_has_data(stacks)
    check_the_metrics_of_both_agents_have_the_content_type_that_prometheus_3_demands(stacks)
    check_the_container_goes_with_its_last_stack(stacks)


@pytest.mark.timed
def test_a_failover_is_reported_within_seconds(stacks: tuple[Stack, Stack], receiver: WebServer) -> None:
    failover = fail_over(stacks, receiver)
    wait_until("the alert", lambda: "" if "RedisFailover" in receiver.alerts else "none", 2 * ALERT_SECONDS)
    assert receiver.alerts["RedisFailover"] - failover < ALERT_SECONDS
