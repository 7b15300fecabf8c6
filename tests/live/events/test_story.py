"""After a bad night has healed and the nodes were replaced, one screen of `events` tells what has happened."""

import contextlib
import json
import socket
import subprocess
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.live.docker_hosts import SPEC as ON_HOSTS
from tests.live.docker_hosts import Machines, stack_on
from tests.live.faults import roles
from tests.live.harness import Result, Stack, build_image, run, throw_away_stack
from tests.live.lost_writes import PROGRAM, TAG
from tests.live.monitored import firing, missing_nodes, query
from tests.waiting import wait_until
from topologies.errors import ExitCode, Unreachable
from topologies.servers.node_connections import Link, endpoint

pytestmark = [pytest.mark.full, pytest.mark.monitored]
COMMON = {"monitoring": {}, "parameters": {"enable-debug-command": "yes"}, "memory": {"maxmemory": "32mb"}}
SCHEDULE = {"schedule": "*/2 * * * *"}
SECONDS = 120
COLUMNS, ROWS = 80, 24
MAXCLIENTS = 60
FAILOVER, FLOOD, FULL = "RedisFailover", "RedisConnectionsRejected", "RedisMemoryAlmostFull"


def as_user(stack: Stack, user: str, *arguments: str) -> Result:
    """Each user has a state folder of their own. They share the backend and the Docker hosts."""
    env = stack.env | {"LOGNAME": user, "SUDO_USER": "", "COLUMNS": str(COLUMNS), "XDG_STATE_HOME": str(stack.folder / user)}
    return run([*PROGRAM, arguments[0], "--stack", stack.name, *arguments[1:]], env)


def link_to_primary(stack: Stack) -> Link:
    access = stack.access()
    stack.wait_healthy(access, SECONDS)
    primaries = [access.inventory.node(name) for name, role in roles(access).items() if role == "primary"]
    return Link(access, next(node for node in primaries if node.shard == 1))


def commit_spec(stack: Stack) -> str:
    git = ["git", "-C", str(stack.spec.parent), "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for words in (["init"], ["add", stack.spec.name], ["commit", "-m", "Declare the stack"]):
        subprocess.run([*git, *words], check=True, capture_output=True)
    return subprocess.check_output([*git, "rev-parse", "--short=7", "HEAD"], text=True).strip()


def flood_and_fill(stack: Stack, link: Link) -> None:
    """Both last until their alerts fire."""
    (_, maxclients) = link.ask("CONFIG", "GET", "maxclients")
    link.try_all([("SETRANGE", f"{TAG}secret-{number}", 200_000, "x") for number in range(200)])
    link.ask("CONFIG", "SET", "maxclients", MAXCLIENTS)
    with contextlib.ExitStack() as held:
        for _ in range(2 * MAXCLIENTS):
            held.enter_context(socket.create_connection(endpoint(link.node)))
        wait_until("the alerts", lambda: ", ".join({FLOOD, FULL} - firing(stack.name)), SECONDS, 1)
    link.ask("CONFIG", "SET", "maxclients", maxclients)
    link.ask("FLUSHALL")


def live_through_a_night(stack: Stack) -> list[str]:
    """Returns what `events` must say about it."""
    commit = commit_spec(stack)
    as_user(stack, "alice", "up").ok()
    wait_until("all metrics", lambda: missing_nodes(stack), SECONDS, 1)
    with link_to_primary(stack) as link, contextlib.suppress(Unreachable):
        crashed = link.node.name
        link.ask("SET", f"{TAG}secret", "value")
        link.ask("WAIT", 1, 1000)
        link.ask("DEBUG", "ASSERT")
    with link_to_primary(stack) as link:
        successor = link.node.name
        link.ask("EVAL", "local n = 0 for i = 1, 1e7 do n = n + 1 end", 1, f"{TAG}secret")
        as_user(stack, "bob", "events", "-v").ok().says(f"slow EVAL on {successor}")
        flood_and_fill(stack, link)
    print(as_user(stack, "bob", "events").output)
    as_user(stack, "bob", "up", "--set", "parameters.hz=30").ok()
    as_user(stack, "bob", "cli", "DEL", f"{TAG}secret").ok()
    as_user(stack, "alice", "up", "--set", "limits.files=12000").ok()
    machine = socket.gethostname().partition(".")[0]
    return [
        f"{crashed} crashed: assertion",
        f"unplanned failover {crashed} -> {successor}, no lost writes found",
        f"alert {FAILOVER} on {successor}",
        f"alert {FLOOD} on {successor}",
        f"alert {FULL} on",
        f"bob@{machine}: up, exit 0, git {commit}: parameters.hz unset -> 30",
        f"bob@{machine}: cli DEL",
        "-> 12000",
        "6 nodes restarted",
        "restarts have erased the slow log",
    ]


def wait_for_a_scheduled_backup(stack: Stack) -> None:
    """One that was due during the crash or the flood has failed, and the next one is two minutes away."""

    def missing() -> str:
        log = as_user(stack, "carol", "logs", "backup-agent", "--since", "1h").ok().output
        return "" if "created backup" in log else log

    wait_until("a scheduled backup", missing, 2 * SECONDS, 5)


def screen_with(stack: Stack, story: list[str]) -> list[str]:
    shown = as_user(stack, "carol", "events")
    print(shown.output)
    lines = shown.ok().says(*story).output.splitlines()
    as_json = as_user(stack, "carol", "events", "--json").ok().output
    events = json.loads(as_json)["events"]
    (failover,) = (event for event in events if event["kind"] == "failover")
    alerted = [event["subject"] for event in events if event["kind"] == "alert" and event["alert"] == FAILOVER]
    assert alerted == [failover["to"]], "the crash raises it, and no planned switchover does"
    for secret in ("secret", *(stack.access().credentials.password(user) for user in ("admin", "app"))):
        assert secret not in as_json
    return lines


def check_a_colleague_sees_the_same(stack: Stack) -> None:
    """That machine has neither monitoring nor the backup agent. A new fault raises an alert that no `up` has copied."""
    elsewhere = {"DOCKER_HOST": ON_HOSTS["hosts"]["a"]["docker"], "XDG_STATE_HOME": str(stack.folder / "dave")}
    access = stack.access()
    replicas = [access.inventory.node(name) for name, role in roles(access).items() if role == "replica"]
    with Link(access, next(node for node in replicas if node.shard == 2)) as link, contextlib.suppress(Unreachable):
        crashed = link.node.name
        link.ask("DEBUG", "ASSERT")

    def seen_from(env: dict[str, str], until: str) -> set[str]:
        shown = run([*PROGRAM, "events", "--stack", stack.name, "--until", until, "--json"], stack.env | env).ok()
        return {f"{event['at']} {event['text']}" for event in json.loads(shown.output)["events"]}

    def has_new_alert() -> bool:
        return bool(query(f'ALERTS{{stack="{stack.name}",alertname="RedisNodeCrashed",node="{crashed}"}}'))

    wait_until("the alert", lambda: "" if has_new_alert() else "none", SECONDS, 1)
    until = datetime.fromtimestamp(time.time() + 1, UTC).isoformat(timespec="seconds")
    wait_until("the same events", lambda: ", ".join(seen_from({}, until) ^ seen_from(elsewhere, until)), SECONDS, 5)
    told = "\n".join(seen_from(elsewhere, until))
    assert f"alert RedisNodeCrashed on {crashed} began" in told
    assert "scheduled backup" in told


def test_on_one_host_and_after_down(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    build_image("monitoring")
    spec = COMMON | {"topology": "sentinel", "replicas": 2, "backup": SCHEDULE}
    with throw_away_stack("story", spec, tmp_path, pytestconfig) as stack:
        story = live_through_a_night(stack)
        wait_for_a_scheduled_backup(stack)
        lines = screen_with(stack, [*story, "scheduled backup"])
        as_user(stack, "carol", "status").says("1 crash and 1 unplanned failover in the last 24 h")

        as_user(stack, "alice", "down").ok()
        print(as_user(stack, "carol", "events").ok().says(*story, "down, exit 0").output)
    assert len(lines) <= ROWS and max(map(len, lines)) <= COLUMNS


def test_on_three_hosts_and_without_one(machines: Machines, tmp_path: Path, pytestconfig: pytest.Config) -> None:
    build_image("monitoring")
    spec = ON_HOSTS | COMMON | {"cluster": {"node_timeout_seconds": 8}, "replicas": 1, "backup": SCHEDULE}
    with stack_on(machines, "story", tmp_path, pytestconfig, spec) as stack:
        stack.script("hosts", "join").ok()
        story = live_through_a_night(stack)
        lines = screen_with(stack, [*story, "scheduled backup"])
        check_a_colleague_sees_the_same(stack)

        machines.tell("lose", "3")
        try:
            partial = as_user(stack, "carol", "events").failed(ExitCode.UNKNOWN)
            print(partial.says("not read: the events of the nodes on host c", "parameters.hz unset -> 30").output)
        finally:
            machines.tell("restart", "3")
    assert len(lines) <= ROWS and max(map(len, lines)) <= COLUMNS
