"""Every kind of receiver gets its alerts, and one that does not is noticed. All receivers are servers on loopback."""

import json
import os
import shutil
import ssl
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.live.following import follow
from tests.live.harness import Stack, build_image, engine, throw_away_stack
from tests.live.monitored import SCRAPE_SECONDS, SMALL, command, firing, missing_nodes, page_in_browser, query
from tests.live.receivers import HANG_UP, MailServer, WebServer, serving
from tests.waiting import wait_until
from topologies.errors import ExitCode, Unreachable
from topologies.monitoring import image
from topologies.monitoring.shared_container import ask
from topologies.remedies import Remedy
from topologies.security.certificate_authority import issue, new_authority
from topologies.servers.node_connections import Link

pytestmark = [
    pytest.mark.full,
    pytest.mark.may_skip,
    pytest.mark.skipif(os.geteuid() != 0, reason="a mail server on port 465 needs root"),
]

SECRET = "s3cret-token"
PATHS = {
    "webhook": f"/hook/{SECRET}",
    "slack": f"/services/T01/B01/{SECRET}",
    "slack-2": f"/slack/{SECRET}",
    "teams": f"/teams?sig={SECRET}",
    "discord": f"/discord/{SECRET}",
    "pagerduty": "/pagerduty",
    "telegram": "/bot-api",
    "opsgenie": "/opsgenie/",
}
HEARTBEAT = f"/heartbeat/{SECRET}"
AUTHORITY = new_authority("mail")
NEXT_HEARTBEAT_SECONDS = 90


@pytest.fixture
def web() -> Iterator[WebServer]:
    with serving(WebServer()) as server:
        yield server


@pytest.fixture
def mail(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MailServer]:
    certificate = tmp_path_factory.mktemp("mail") / "server.pem"
    certificate.write_text(issue(AUTHORITY, "mail", ["localhost"]))
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(certificate)
    with serving(MailServer(465, tls)) as server:
        yield server


def spec_with(web: WebServer, mail: MailServer, **more_kinds: Any) -> dict[str, Any]:
    url = {name: web.url + path for name, path in PATHS.items()}
    letter = {"to": "ops@example.com", "smarthost": mail.address, "tls_config": {"ca": AUTHORITY.certificates}}
    monitoring = {
        "webhook": url["slack"],
        "slack": url["slack-2"],
        "teams": url["teams"],
        "discord": url["discord"],
        "pagerduty": {"routing_key": SECRET, "url": url["pagerduty"]},
        "telegram": {"bot_token": f"1:{SECRET}", "chat_id": -1001234567890, "api_url": url["telegram"]},
        "email": {"to": "ops@example.com", "sender": "redis@example.com", "server": mail.address, "ca": AUTHORITY.certificates},
        "alertmanager": {
            "webhook_configs": [{"url": url["webhook"]}],
            "opsgenie_configs": [{"api_key": SECRET, "api_url": url["opsgenie"]}],
            "email_configs": [{**letter, "from": "other@example.com", "require_tls": True}],
            **more_kinds,
        },
        "heartbeat": web.url + HEARTBEAT,
    }
    return {**SMALL, "topology": "standalone", "monitoring": monitoring}


@pytest.fixture
def stack(
    web: WebServer, mail: MailServer, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
) -> Iterator[Stack]:
    build_image("monitoring")
    with throw_away_stack("notified", spec_with(web, mail), tmp_path_factory.mktemp("notified"), pytestconfig) as made:
        made.up().ok()
        wait_until("all metrics", lambda: missing_nodes(made), SCRAPE_SECONDS, 1)
        yield made


def check_a_test_alert_arrives_at_every_receiver(stack: Stack, web: WebServer, mail: MailServer) -> None:
    tested = json.loads(command(stack, "alerts", "test", "--json").ok().output)["receivers"]
    assert {receiver["name"]: receiver["arrived"] for receiver in tested} == dict.fromkeys([*PATHS, "email", "email-2"], True)
    for name, path in PATHS.items():
        assert web.received(path, "nothing is wrong"), name
    assert sum("RedisTestAlert" in letter for letter in mail.mails) == 2


def check_each_receiver_gets_its_own_format(stack: Stack, web: WebServer) -> None:
    body = {name: json.loads(web.received(path)[0].text) for name, path in PATHS.items()}
    assert f"redis-topologies alerts list --stack {stack.name}" in body["slack"]["attachments"][0]["text"]
    assert body["teams"]["attachments"][0]["content"]["type"] == "AdaptiveCard"
    assert "RedisTestAlert" in body["discord"]["embeds"][0]["title"]
    assert (body["pagerduty"]["routing_key"], body["pagerduty"]["payload"]["severity"]) == (SECRET, "warning")
    assert body["telegram"]["chat_id"] == "-1001234567890"
    assert body["webhook"]["receiver"] == stack.name


def check_a_healthy_stack_sends_heartbeats_and_no_alert(stack: Stack, web: WebServer) -> None:
    wait_until("a heartbeat", lambda: "" if web.received(HEARTBEAT) else "none", NEXT_HEARTBEAT_SECONDS)
    assert not firing(stack.name)
    command(stack, "alerts", "list").ok().says("no alert")
    stack.script("status").ok()
    assert len(web.received(text="RedisMonitoringHeartbeat")) == len(web.received(HEARTBEAT))


def test_receivers_that_work(stack, web, mail):
    check_a_test_alert_arrives_at_every_receiver(stack, web, mail)
    check_each_receiver_gets_its_own_format(stack, web)
    check_a_healthy_stack_sends_heartbeats_and_no_alert(stack, web)


def check_the_test_names_them(stack: Stack) -> None:
    tested = command(stack, "alerts", "test").failed(ExitCode.MISSED)
    tested.says("webhook: did not arrive: unexpected status code 400", "telegram: did not arrive", "slack: arrived")
    assert SECRET not in tested.text


def check_status_names_them(stack: Stack) -> None:
    status = stack.script("status").failed(ExitCode.MISSED)
    status.says("alerts do not reach webhook: unexpected status code 400", f"alerts test --stack {stack.name}")


def check_the_page_names_them_and_shows_their_answer_as_text(stack: Stack, tmp_path: Path) -> None:
    shown = page_in_browser(tmp_path).partition(f'data-stack="{stack.name}"')[2]
    assert "notifications do not reach webhook: unexpected status code 400" in shown
    assert "&lt;b&gt;nothing at" in shown


def check_the_other_receivers_are_told(stack: Stack, web: WebServer) -> None:
    wait_until("the alert", lambda: "" if web.received(PATHS["slack"], "do not reach webhook") else "none", 90)
    command(stack, "alerts", "list").failed(ExitCode.MISSED).says("RedisAlertsUndelivered")


def check_no_secret_shows_anywhere(stack: Stack) -> None:
    container = engine().containers.get(image.CONTAINER)
    log = container.logs().decode()
    assert "telegram" in log
    state = "".join(file.read_text() for file in (stack.folder / "state").rglob("*.json"))
    series = json.dumps(query("redis_alert_delivery_failed"))
    seen = (log, state, series, json.dumps([container.attrs, container.top()]), ask("/api/v1/status/config"))
    assert [SECRET in text for text in (*seen, stack.script("status", "--json").text)] == [False] * 6


def check_receivers_that_work_again_end_the_problem(stack: Stack, web: WebServer) -> None:
    status = stack.script("status").failed(ExitCode.MISSED)
    web.statuses.clear()
    follow(Remedy.TEST_ALERTS, status, stack.env).ok()
    stack.script("status").ok()


@pytest.mark.skipif(not shutil.which("chromium"), reason="chromium is not installed")
def test_receivers_that_fail(stack, tmp_path, web):
    web.statuses |= {PATHS["webhook"]: 400, PATHS["telegram"]: HANG_UP}
    check_the_test_names_them(stack)
    check_status_names_them(stack)
    check_the_page_names_them_and_shows_their_answer_as_text(stack, tmp_path)
    check_the_other_receivers_are_told(stack, web)
    check_no_secret_shows_anywhere(stack)
    check_receivers_that_work_again_end_the_problem(stack, web)


def test_a_silence_holds_back_alerts_but_no_tests_or_heartbeats(stack: Stack, web: WebServer) -> None:
    silenced = command(stack, "alerts", "silence", "2h").ok().says("all alerts", "silenced until")
    web.requests.clear()
    access = stack.access()
    link = Link(access, access.inventory.nodes[0])
    link.ask("CONFIG", "SET", "maxclients", 1)
    with pytest.raises(Unreachable):
        Link(access, link.node).ask("PING")
    link.ask("CONFIG", "SET", "maxclients", access.inventory.parameters["data"]["maxclients"])
    alert = "RedisConnectionsRejected"
    wait_until("the alert", lambda: "" if alert in firing(stack.name) else "none", 2 * SCRAPE_SECONDS)
    command(stack, "alerts", "list").failed(ExitCode.MISSED).says(alert, "silenced")
    stack.script("status").ok().says("all alerts are silenced until")
    command(stack, "alerts", "test").ok()
    assert not web.received(text=alert)
    follow(Remedy.END_SILENCE, silenced, stack.env).ok().says("ended 1 silence")
    wait_until("its notification", lambda: "" if web.received(PATHS["discord"], alert) else "none", SCRAPE_SECONDS)
    wait_until("a heartbeat", lambda: "" if web.received(HEARTBEAT) else "none", NEXT_HEARTBEAT_SECONDS)


def test_a_block_that_alertmanager_refuses_changes_nothing(stack: Stack, web: WebServer, mail: MailServer) -> None:
    stack.write_spec(spec_with(web, mail, webex_configs=[{"api_url": web.url, "room": SECRET}]))
    refused = stack.up().failed().says("Alertmanager refuses the receivers", "field room not found")
    assert SECRET not in refused.text
    command(stack, "alerts", "test").ok()


def test_status_tells_when_monitoring_does_not_run(stack: Stack) -> None:
    container = engine().containers.get(image.CONTAINER)
    container.stop()
    try:
        stack.script("status").failed(ExitCode.MISSED).says("no alert can come", f"up --stack {stack.name}")
    finally:
        container.start()
