"""Passwords and certificates are replaced while applications go on; nobody is locked out when that is interrupted."""

import contextlib
import json
import os
import re
import signal
import stat
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import ClassVar

import pytest

from tests.conftest import FIGURE
from tests.drills.drilling import FAST, answers, journal_of, run_drill
from tests.live.harness import ROOT, Stack, engine, throw_away_stack
from tests.live.ledger import fill, lost
from tests.live.lifecycle import UP_SECONDS, Record
from tests.waiting import wait_until
from topologies.drills.judge.verdict import Verdict
from topologies.errors import ExitCode
from topologies.servers.node_connections import node_client
from topologies.servers.timeouts import DEFAULT_TIMEOUTS
from topologies.servers.tls_handshake import PEM_END
from topologies.stack.inventory import Access

SMALL = {"memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}}
SPEC = {"topology": "replication", "replicas": 1, "rotation": {"grace": "0s"}, "tls": "required", **SMALL}
MORE_SECRETS = {**SPEC, "topology": "sentinel", "engine": {"name": "valkey", "version": "9.1"}}
"""Sentinels know passwords, too, and write them to their files; Valkey has commands and settings of its own."""
REQUESTS = 35_000
"""Of each drill."""
DRILL_SECONDS = 480
"""At most; the clients leave little processor time for the updates."""
KEY_BODY = re.compile(r"BEGIN (?:EC )?PRIVATE KEY-----[\\\\n]+([A-Za-z0-9+/]{40,64})")
"""In JSON, also nested."""
SHARED_FOLDERS = ("/tmp", "/var/tmp", "/dev/shm", "/var/log", str(Path.home()), str(ROOT))  # noqa: S108 - only read


class Rotating:
    """Subclassed by each topology with failover. The release suite runs all drills of rotation on plain replication."""

    topology: ClassVar[str]
    drill: ClassVar[str]

    @pytest.fixture(scope="class")
    @classmethod
    def stack(cls, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
        spec, settings = {"topology": cls.topology, "tls": "required", **SMALL}, FAST.get(cls.topology, {})
        with throw_away_stack(f"rotate-{cls.topology}", spec, tmp_path_factory.mktemp("s"), request.config, **settings) as made:
            made.up().ok()
            yield made

    @pytest.mark.timed
    def test_no_request_fails(self, stack: Stack, tmp_path: Path, record_property: Record) -> None:
        result = run_drill(stack, self.drill, tmp_path, "--workload", "session", seconds=DRILL_SECONDS).ok()
        journal = journal_of(result, tmp_path)
        (unnoticed,) = [one for repetition in journal.repetitions if (one := repetition.check("unnoticed"))]
        requests = int(unnoticed.figures["requests"] or 0)
        record_property(FIGURE, f"{stack.name}: {self.drill}: none of {requests:,} requests failed")
        assert requests >= REQUESTS, journal.notes


@pytest.mark.full
class TestSentinel(Rotating):
    topology = "sentinel"
    drill = "rotate-passwords"  # sentinels keep the nodes' passwords

    def test_a_client_that_has_waited_for_one_sentinel_finds_the_next(self, stack: Stack) -> None:
        stack.script("rotate", "certificates", seconds=UP_SECONDS).ok()
        states = [stack.container(node.name).attrs["State"] for node in stack.access().inventory.sentinels]
        for former, next_one in pairwise(states):
            both_ran = datetime.fromisoformat(next_one["FinishedAt"]) - datetime.fromisoformat(former["StartedAt"])
            assert both_ran.total_seconds() >= 2 * DEFAULT_TIMEOUTS.connect_seconds


@pytest.mark.full
class TestCluster(Rotating):
    topology = "cluster"
    drill = "rotate-ca"  # the bus uses certificates, and no password


@pytest.fixture(scope="module", params=[SPEC], ids=["replication"])
def stack(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with throw_away_stack("rotation", request.param, tmp_path_factory.mktemp("rotation"), request.config) as made:
        made.up().ok()
        yield made


def logins(access: Access, former: Access) -> list[tuple[bool, bool]]:
    """For each data node, whether it accepts the password of `access`, and whether it accepts that of `former`."""

    def accepts(known: Access, name: str) -> bool:
        client = node_client(known, access.inventory.node(name), "app")
        try:
            return bool(client.ping())
        except Exception:
            return False
        finally:
            client.close()

    return [(accepts(access, node.name), accepts(former, node.name)) for node in access.inventory.data_nodes]


def updating(stack: Stack) -> str:
    """Which lock a running `pulumi up` holds; empty when none runs."""
    backend = Path(stack.env["PULUMI_BACKEND_URL"].removeprefix("file://").partition("?")[0])
    return ", ".join(str(lock) for lock in backend.glob(".pulumi/locks/**/*.json"))


def test_a_killed_rotation_locks_nobody_out_and_the_next_call_continues(stack: Stack) -> None:
    former = stack.access()
    command = [sys.executable, "scripts/rotate.py", "--stack", stack.name, "passwords", "--grace", "45s"]
    with subprocess.Popen(command, cwd=ROOT, env=stack.env, stderr=subprocess.PIPE, text=True, start_new_session=True) as begun:
        assert begun.stderr
        next(line for line in begun.stderr if "is used by" in line)
        assert stack.access().credentials != former.credentials, "a client that fetches it now gets the old password"
        assert "old passwords are valid until" in next(begun.stderr)
        begun.send_signal(signal.SIGKILL)
    wait_until("the Pulumi that it had started", lambda: updating(stack), 60)
    assert logins(stack.access(), former) == [(True, True)] * 2
    stack.up().ok()
    assert logins(stack.access(), former) == [(True, True)] * 2, "an update in between keeps both passwords"
    assert stack.script("drift").code == ExitCode.OK
    stack.script("rotate", "passwords").ok()
    assert logins(stack.access(), former) == [(True, False)] * 2


@pytest.mark.full
@pytest.mark.parametrize("what", ["passwords", "ca"])
def test_a_node_that_was_down_at_the_end_of_a_grace_period_is_started_and_rejoins(stack: Stack, what: str) -> None:
    former = stack.access()
    command = [sys.executable, "scripts/rotate.py", "--stack", stack.name, what, "--grace", "15s"]
    with subprocess.Popen(command, cwd=ROOT, env=stack.env, stderr=subprocess.PIPE, text=True) as rotation:
        wait_until("the grace period", lambda: "" if "ends" in stack.stack_file.read_text() else "not begun", 90)
        stack.container("node-2").kill()
        said = rotation.communicate()[1]
    assert rotation.returncode == ExitCode.OK, said
    stack.wait_healthy(stack.access(), UP_SECONDS)
    access = stack.access()
    assert logins(access, former) == [(True, False)] * 2
    assert access.inventory.ca.count(PEM_END) == 1


def secrets_of(stack: Stack) -> set[str]:
    """All passwords, and a line of each private key."""
    exported = stack.pulumi("stack", "export", "--show-secrets", "--stack", stack.name).ok().output
    keys = set(KEY_BODY.findall(exported))
    assert len(keys) > len(stack.access().inventory.nodes), "those of the nodes and of the authority"
    return keys | {password.get_secret_value() for password in stack.access().credentials.passwords.values()}


@contextlib.contextmanager
def watched_arguments() -> Iterator[set[str]]:
    """The arguments of all processes on this machine, those in containers too, as every user of it can see them."""
    seen: set[str] = set()
    ended = threading.Event()

    def watch() -> None:
        while not ended.wait(0.005):
            for process in Path("/proc").glob("[0-9]*/cmdline"):
                with contextlib.suppress(OSError):
                    seen.add(process.read_text(errors="replace"))

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield seen
    finally:
        ended.set()
        thread.join()


def files_for_everybody(since: float) -> Iterator[Path]:
    """Files changed after `since` that every user of this machine can read."""
    for top in (*SHARED_FOLDERS, engine().info()["DockerRootDir"]):
        for folder, inner, names in os.walk(top):
            if not Path(folder).stat().st_mode & stat.S_IXOTH:
                inner.clear()
                continue
            for path in (Path(folder, name) for name in names):
                with contextlib.suppress(OSError):
                    found = path.lstat()
                    if stat.S_ISREG(found.st_mode) and found.st_mode & stat.S_IROTH and found.st_mtime >= since:
                        yield path


@pytest.mark.full
def test_a_backup_and_a_node_from_before_a_rotation_work_after_it(stack: Stack) -> None:
    ledger = fill(stack.access(), "before", 200)
    stack.script("backup", "create").ok()
    stack.container("node-2").stop()
    stack.script("rotate", "passwords").failed(ExitCode.UNREACHABLE).says("node-2 would miss the new secrets")
    stack.container("node-2").start()
    stack.wait_healthy(stack.access(), UP_SECONDS)
    for what in ("passwords", "ca"):
        stack.script("rotate", what).ok()
    stack.container("node-2").restart()
    stack.wait_healthy(stack.access(), UP_SECONDS)
    stack.script("restore", "--accept-loss").ok()
    assert lost(stack.access(), ledger) == []


@pytest.mark.full
def test_without_a_grace_period_the_drill_fails(stack: Stack, tmp_path: Path) -> None:
    result = run_drill(stack, "rotate-passwords", tmp_path)
    verdict, sentence = answers(journal_of(result, tmp_path))["check unnoticed"]
    assert (result.code, verdict) == (ExitCode.MISSED, Verdict.FALSE), sentence
    assert "auth" in sentence or "wrongpass" in sentence


@pytest.mark.full
@pytest.mark.parametrize("stack", [MORE_SECRETS], ids=["sentinel"], indirect=True)
@pytest.mark.timed
def test_nobody_else_can_read_a_secret_while_the_stack_is_worked_on(stack: Stack, tmp_path: Path) -> None:
    began, secrets = time.time(), secrets_of(stack)
    with watched_arguments() as arguments:
        said = [stack.script("rotate", what, "--grace", "0s").ok().text for what in ("passwords", "ca")]
        secrets |= secrets_of(stack)
        commands = (("status",), ("drift",), ("digest",), ("backup", "create"), ("backup", "verify"), ("switchover",))
        said += [stack.script(*command).ok().text for command in commands]
        said.append(run_drill(stack, "crash-replica", tmp_path).ok().text)
    state = [path.read_text(errors="replace") for path in (stack.folder / "state").rglob("*") if path.is_file()]
    logs = [container.logs().decode(errors="replace") for container in stack.containers()]
    inspected = [json.dumps(container.attrs) for container in stack.containers()]
    files = [f"{path}: {path.read_text(errors='replace')}" for path in files_for_everybody(began)]
    reports = [path.read_text(errors="replace") for path in tmp_path.rglob("*") if path.is_file()]
    places = {
        "arguments": arguments, "output": said, "state": state, "logs": logs, "docker inspect": inspected, "files": files,
        "reports": reports,
    }  # fmt: skip
    found = {place: [text[:200] for text in texts if any(one in text for one in secrets)] for place, texts in places.items()}
    assert not any(found.values()), found
