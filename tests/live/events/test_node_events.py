"""`events` names each start, end and change of primary with its cause, and `logs` finds the lines of that time."""

import contextlib
import json
from datetime import UTC, datetime

import pytest

from tests.live.faults import roles
from tests.live.harness import Stack
from tests.live.lost_writes import CUT_REPLICAS, TAG
from tests.live.monitored import command
from tests.live.outages import SETTLE_SECONDS, SPECS
from tests.waiting import wait_until
from topologies.errors import ExitCode, Unreachable
from topologies.servers.node_connections import Link

DEBUG = {"parameters": {"enable-debug-command": "yes"}, "memory": {"maxmemory": "32mb"}}


def events(stack: Stack, *kinds: str) -> list[dict]:
    found = json.loads(command(stack, "events", "--json").output)["events"]
    return [event for event in found if event["kind"] in kinds]


def await_texts(stack: Stack, kinds: tuple[str, ...], *expected: str) -> None:
    def missing() -> str:
        texts = [event["text"] for event in events(stack, *kinds)]
        is_complete = len(texts) == len(expected) and all(part in text for part, text in zip(expected, texts, strict=True))
        return "" if is_complete else f"{texts} in place of {expected}"

    wait_until("the events", missing, SETTLE_SECONDS, 1)


def primary(stack: Stack) -> str:
    access = stack.access()
    stack.wait_healthy(access, SETTLE_SECONDS)
    return next(name for name, role in roles(access).items() if role == "primary" and access.inventory.node(name).shard == 1)


def link_to(stack: Stack, node: str) -> Link:
    access = stack.access()
    return Link(access, access.inventory.node(node))


def send_fatal(stack: Stack, node: str, *words: object) -> None:
    with contextlib.suppress(Unreachable), link_to(stack, node) as link:
        link.ask(*words)


@pytest.mark.parametrize("topology", ["sentinel", "cluster"])
def test_planned_and_unplanned_changes_of_primary_are_told_apart(start, topology: str) -> None:
    stack = start(SPECS[topology] | DEBUG | {"replicas": 1})
    first = primary(stack)
    stack.script("switchover").ok()
    second = primary(stack)
    stack.container(second).restart(timeout=30)
    assert primary(stack) == first
    planned = (
        f"planned switchover {first} -> {second}, no writes lost",
        f"planned switchover {second} -> {first}, no writes lost",
    )
    await_texts(stack, ("switchover", "failover", "crash"), *planned)
    assert "events" not in stack.script("status").ok().output

    with link_to(stack, first) as link:
        link.ask("SET", f"{TAG}key", "value")
        link.ask("WAIT", 1, 1000)
    send_fatal(stack, first, "DEBUG", "ASSERT")
    crash = f"{first} crashed: assertion '"
    failover = f"unplanned failover {first} -> {second}, no lost writes found"
    await_texts(stack, ("switchover", "failover", "crash"), *planned, crash, failover)
    assert primary(stack) == second
    stack.script("status").ok().says("1 crash and 1 unplanned failover in the last 24 h")

    stack.container(second).pause()
    wait_until("the failover", lambda: "" if roles(stack.access()).get(first) == "primary" else "none", SETTLE_SECONDS)
    command(stack, "events").failed(ExitCode.UNKNOWN).says(f"not read: the slow log of {second}")
    stack.container(second).unpause()
    primary(stack)
    await_texts(stack, ("failover",), failover, f"unplanned failover {second} -> {first}")
    print(command(stack, "events").ok().output)


def test_each_end_of_a_server_has_its_cause_and_lost_writes_are_named(start) -> None:
    stack = start(SPECS["replication"] | DEBUG | {"replicas": 1, "endpoint": {}})
    assert primary(stack) == "node-1"
    with link_to(stack, "node-1") as link:
        link.ask("EVAL", "local n = 0 for i = 1, 2e7 do n = n + 1 end", 1, "secret-key", b"secret-value\xff")
        link.try_all(CUT_REPLICAS)
        link.ask("SET", "secret-key", "x" * 1000)
    shown = command(stack, "events", "-v").ok().says("slow EVAL on node-1")
    assert "secret" not in shown.output + command(stack, "events", "--json").output

    stack.container("node-1").kill()
    killed = "node-1 crashed: its container was killed"
    await_texts(stack, ("crash",), killed)
    stack.script("switchover", "--accept-loss", "--to", "node-2")
    await_texts(stack, ("failover",), "unplanned failover node-1 -> node-2, writes may be lost")
    stack.container("node-1").start()
    await_texts(stack, ("crash", "failover"), killed, "of writes lost")
    assert events(stack, "failover")[0]["lost_bytes"] > 1000

    began = datetime.now(UTC).isoformat()
    send_fatal(stack, "node-1", "DEBUG", "SEGFAULT")
    segfault = "node-1 crashed: signal 11 (SIGSEGV)"
    await_texts(stack, ("crash",), killed, segfault)
    ended = datetime.now(UTC).isoformat()
    primary(stack)
    with link_to(stack, "node-2") as link:
        link.ask("CONFIG", "SET", "maxmemory", 0)
    send_fatal(stack, "node-2", "EVAL", "local t = {} for i = 1, 2000 do t[i] = string.rep('x', 1e6) .. i end", 0)
    await_texts(stack, ("crash",), killed, segfault, "node-2 crashed: out of memory (OOM kill at ")
    print(command(stack, "events").says("restarts have erased the slow log").output)

    window = ("--since", began, "--until", ended)
    crash_report = stack.script("logs", "node-1", *window).ok().says("BUG REPORT START", "crashed by signal: 11")
    assert "cut" not in crash_report.errors
    cut = stack.script("logs", "node-1", *window, "--tail", "5").ok().says("cut to the last 5 lines of node-1")
    assert cut.output.splitlines() == crash_report.output.splitlines()[-5:]
    assert "BUG REPORT" not in stack.script("logs", "node-1", "--until", began).ok().output
    assert "endpoint |" in stack.script("logs", "endpoint").ok().output
    stack.script("logs", "--since", "1h").ok().says("the log of node-1 begins with its container", "endpoint |", "node-2 |")
