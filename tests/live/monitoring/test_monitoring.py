"""Two stacks share the monitoring container: one encrypted and with sentinels, one that leaves while the other is watched."""

import json
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer
from threading import Thread

import pytest

from tests.live.faults import roles
from tests.live.harness import Stack, build_image, engine, throw_away_stack
from tests.live.lifecycle import UP_SECONDS
from tests.live.monitored import SCRAPE_SECONDS, SMALL, firing, missing_nodes, query
from tests.waiting import wait_until
from topologies.monitoring import image
from topologies.monitoring.operations import noted
from topologies.monitoring.prometheus import DASHBOARDS
from topologies.monitoring.shared_container import PAGE_ADDRESS, ask, is_watched, watched_stacks
from topologies.security.certificate_authority import NODE_LIFE, Authority, issue
from topologies.servers.node_connections import Link

ALERT_SECONDS = 5


class Receiver:
    """A web server that notes when alerts arrive."""

    def __init__(self) -> None:
        self.alerts: dict[str, float] = {}
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                for alert in body["alerts"]:
                    receiver.alerts.setdefault(alert["labels"]["alertname"], time.monotonic())
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}/"
        Thread(target=self._server.serve_forever, daemon=True).start()


class MailServer:
    """Speaks as much SMTP as it takes to receive a message."""

    def __init__(self) -> None:
        self.mails: list[str] = []
        server = self

        class Handler(StreamRequestHandler):
            def handle(self) -> None:
                self.wfile.write(b"220 ready\r\n")
                while command := self.rfile.readline().decode().strip().upper():
                    if command == "DATA":
                        self.wfile.write(b"354 go on\r\n")
                        server.mails.append("".join(iter(lambda: self.rfile.readline().decode(), ".\r\n")))
                    self.wfile.write(b"221 bye\r\n" if command == "QUIT" else b"250 ok\r\n")

        self._server = ThreadingTCPServer(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        self.address = f"localhost:{self._server.server_address[1]}"
        Thread(target=self._server.serve_forever, daemon=True).start()


@pytest.fixture(scope="module")
def receiver() -> Receiver:
    return Receiver()


@pytest.fixture(scope="module")
def mail_server() -> MailServer:
    return MailServer()


@pytest.fixture(scope="module")
def stacks(
    receiver: Receiver, mail_server: MailServer, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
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


def test_every_node_of_every_stack_is_watched_and_nothing_is_wrong(stacks: tuple[Stack, Stack]) -> None:
    wait_until("all metrics", lambda: "".join(map(missing_nodes, stacks)), SCRAPE_SECONDS, 1)
    for stack in stacks:
        assert not firing(stack.name)


@pytest.mark.skipif(not shutil.which("chromium"), reason="chromium is not installed")
def test_the_page_shows_every_stack_in_a_browser(stacks: tuple[Stack, Stack], tmp_path: Path) -> None:
    options = ["--headless=new", "--disable-gpu", "--disable-background-networking", "--no-first-run"]
    options += [f"--user-data-dir={tmp_path}", "--virtual-time-budget=5000", "--dump-dom"]
    if os.geteuid() == 0:
        options.append("--no-sandbox")
    shown = subprocess.run(["chromium", *options, PAGE_ADDRESS], capture_output=True, text=True, timeout=60, check=True).stdout
    for stack in stacks:
        section = shown.partition(f'data-stack="{stack.name}"')[2].partition("</section>")[0]
        assert all(f"<td>{node.name}</td>" in section for node in stack.access().inventory.nodes)
        assert ">down<" not in section


def test_nobody_else_can_read_the_passwords(stacks: tuple[Stack, Stack]) -> None:
    password = stacks[0].access().credentials.password("monitor")
    container = engine().containers.get(image.CONTAINER)
    assert password not in json.dumps([container.attrs, container.top()])
    assert password not in container.logs().decode()
    assert password not in ask("/api/v1/status/config") + ask("/api/v1/targets") + ask("/api/v1/status/flags")


def test_a_stack_leaves_and_the_other_is_still_watched(stacks: tuple[Stack, Stack]) -> None:
    stays, leaves = stacks
    before = [container.id for container in leaves.containers()]
    leaves.write_spec({"topology": "standalone", **{name: value for name, value in SMALL.items() if name != "monitoring"}})
    leaves.up().ok()
    assert [container.id for container in leaves.containers()] == before
    assert not is_watched(leaves.name)
    wait_until("the end of its metrics", lambda: query(f'redis_node_up{{stack="{leaves.name}"}}'), 10)
    assert is_watched(stays.name)
    assert not missing_nodes(stays)


@pytest.mark.timed
def test_a_failover_is_reported_within_seconds(stacks: tuple[Stack, Stack], receiver: Receiver) -> None:
    stack = stacks[0]
    access = stack.access()
    (primary,) = (name for name, role in roles(access).items() if role == "primary")
    assert not receiver.alerts
    stack.container(primary).kill()
    stack.wait_promoted(access, primary, UP_SECONDS)
    promoted = time.monotonic()
    wait_until("the alert", lambda: "" if "RedisFailover" in receiver.alerts else "none", 2 * ALERT_SECONDS)
    assert receiver.alerts["RedisFailover"] - promoted < ALERT_SECONDS


def test_the_alert_comes_by_mail_too(mail_server: MailServer) -> None:
    wait_until("the mail", lambda: "" if any("RedisFailover" in mail for mail in mail_server.mails) else "none", 30)


def test_every_panel_of_the_dashboards_has_data(stacks: tuple[Stack, Stack]) -> None:
    """After a failover and a backup; the phases of a drill are noted as a drill does."""
    stack = stacks[0]
    stack.script("backup", "create", "--no-digest").ok()
    dashboards = [json.loads(file.read_text()) for file in DASHBOARDS.glob("*.json")]
    queries = {target["expr"] for shown in dashboards for panel in shown["panels"] for target in panel.get("targets", ())}
    queries |= {shown["expr"] for one in dashboards for shown in one.get("annotations", {}).get("list", ())}

    def without_data() -> str:
        return "; ".join(sorted(one for one in queries if not query(one.replace("$stack", stack.name))))

    with noted(stack.access().inventory, "drill crash-primary"):
        wait_until("data for every panel", without_data, 2 * SCRAPE_SECONDS, 2)


def test_a_certificate_that_expires_soon_is_reported(stacks: tuple[Stack, Stack], receiver: Receiver) -> None:
    stack = stacks[0]
    exported = json.loads(stack.pulumi("stack", "export", "--show-secrets", "--stack", stack.name).ok().output)
    resources = exported["deployment"]["resources"]
    secret = next(found["outputs"]["authority"] for found in resources if "authority" in found.get("outputs", {}))
    access = stack.access()
    node = access.inventory.data_nodes[-1]
    issued = datetime.now(UTC) - NODE_LIFE + timedelta(days=2)
    old = issue(Authority(**json.loads(secret["plaintext"])), node.name, [node.address, "127.0.0.1"], issued)
    stack.container(node.name).exec_run(["sh", "-c", 'printf %s "$0" > /tmp/old.pem', old])
    link = Link(access, node)
    assert link.ask("CONFIG", "SET", "tls-cert-file", "/tmp/old.pem", "tls-key-file", "/tmp/old.pem") == "OK"  # noqa: S108
    link.ask("CLIENT", "KILL", "USER", "monitor")  # its next connection sees the certificate
    wait_until("the alert", lambda: "" if "RedisCertificateExpires" in receiver.alerts else "none", SCRAPE_SECONDS)


@pytest.mark.full
def test_sentinels_without_quorum_are_reported(stacks: tuple[Stack, Stack], receiver: Receiver) -> None:
    for sentinel in stacks[0].access().inventory.sentinels[1:]:
        stacks[0].container(sentinel.name).kill()
    wait_until("the alert", lambda: "" if "RedisSentinelsWithoutQuorum" in receiver.alerts else "none", 90)


def test_the_container_goes_with_its_last_stack(stacks: tuple[Stack, Stack]) -> None:
    stack = stacks[0]
    stack.destroy().ok()
    names = [container.name for container in engine().containers.list(all=True, ignore_removed=True)]
    watched = watched_stacks()
    assert stack.name not in watched
    assert image.CONTAINER not in names or watched
