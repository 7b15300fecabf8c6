"""When a spreader acts, and which one."""

import subprocess
import sys
from contextlib import nullcontext

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.unit.observations import formed, inventory_of, observed
from tests.unit.operations.converge.test_spread_primaries import hosts
from topologies.health.diagnosing.hosts import majority_warnings
from topologies.spec.majority_after_loss import survives_any_host
from topologies.spreader import agent
from topologies.spreader.steadiness import Steadiness
from topologies.stack.inventory import Access, Credentials

STEADY = 30
STACK = inventory_of("cluster", tls="required", hosts=hosts(3))
GATHERED = {1: "node-1-2"}


def moments_of_readiness(failures, until, away=20):
    """Each (second, host) is away for a while. Returns the seconds at which the stack has become steady."""
    steadiness, moments, was_steady = Steadiness("abc"), [], False
    for now in range(until):
        if silent := [host for second, host in failures if second <= now < second + away]:
            steadiness.note_trouble(now, silent)
        is_steady = not silent and steadiness.note_calm(now, STEADY)
        moments += [now] if is_steady and not was_steady else []
        was_steady = is_steady
    return moments


@given(st.lists(st.sampled_from("abc"), min_size=10, max_size=10))
def test_restarts_that_are_two_minutes_apart_are_never_taken_for_flapping(order):
    failures = [(120 * place, host) for place, host in enumerate(order, start=1)]
    assert moments_of_readiness(failures, 1320) == [STEADY, *(second + 20 + STEADY for second, _ in failures)]


def test_a_flapping_host_gets_primaries_once_and_again_when_it_has_calmed_down():
    failures = [(second, "a") for second in range(100, 1000, 70)]
    assert moments_of_readiness(failures, 1500) == [STEADY, 150, 940 + 20 + 10 * STEADY]


def test_different_hosts_may_restart_in_quick_succession():
    assert moments_of_readiness([(100, "a"), (155, "b"), (210, "c")], 300) == [STEADY, 150, 205, 260]


def test_a_host_that_an_operation_stops_has_not_failed():
    steadiness = Steadiness("abc")
    for now in (0, 20, 40):
        steadiness.note_calm(now, STEADY)
        steadiness.note_operation()
        steadiness.note_trouble(now + 1, ["a"])
    assert [steadiness.note_calm(now, STEADY) for now in (50, 79, 80)] == [False, False, True]


@given(st.data(), st.integers(3, 4), st.integers(3, 9))
def test_one_agent_at_a_time_acts_until_the_layout_is_safe(data, machines, shards):
    stack = inventory_of("cluster", tls="required", shards=shards, hosts=hosts(machines))
    leaders = {shard: f"node-{shard}-{data.draw(st.integers(1, 2))}" for shard in stack.shards}
    for _ in range(shards):
        seen = observed(stack, formed(stack, leaders))
        plans = [steps for host in stack.docker_hosts if (steps := agent.due_promotions(seen, stack, host))]
        assert len(plans) <= any(majority_warnings(seen, stack))
        leaders |= {stack.node(name).shard: name for steps in plans for name in steps}
    assert not plans
    assert not survives_any_host(shards, machines) or not any(majority_warnings(seen, stack))


@pytest.mark.parametrize(
    ("announced", "expected"),
    [([False] * 3, ["node-1-1"]), ([False, True], []), ([False, False, True], [])],
    ids=["nothing else runs", "an operation runs", "an operation begins at the same moment"],
)
def test_it_gives_way_to_an_operation(monkeypatch, announced, expected):
    answers, promoted = iter(announced), []
    monkeypatch.setattr(agent, "observe_fleet", lambda *_: observed(STACK, formed(STACK, GATHERED)))
    monkeypatch.setattr(agent, "Fleet", nullcontext)
    monkeypatch.setattr(agent, "announce", lambda *_: True)
    monkeypatch.setattr(agent, "is_announced", lambda *_: next(answers))
    monkeypatch.setattr(agent, "switchover", lambda _access, to, **_: promoted.append(to))
    access = Access(inventory=STACK, credentials=Credentials.of({}))
    spreader = agent.Spreader(access, STACK.node(GATHERED[1]).docker_host, None)
    spreader.work(0)
    spreader.work(STEADY)
    assert promoted == expected


def test_it_needs_no_library_that_its_image_lacks():
    program = f"import sys, {agent.__name__}; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert {"docker", "yaml", "rich", "typer", "pulumi"}.isdisjoint(loaded)
