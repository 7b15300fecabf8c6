"""After the heal, a drill waits until the stack stays healthy."""

from types import SimpleNamespace
from typing import Any

import pytest

from topologies.drills import steady_state
from topologies.drills.steady_state import wait_until_steady


@pytest.mark.parametrize(
    ("begins", "ends", "waited", "problem"),
    [(0, 0, 1, None), (0, 3, 4, None), (0.5, 3, 4, None), (0, 9.5, 10.5, None), (0.5, 99, 10, "two primaries")],
    ids=["healthy", "failover", "failover that begins after the heal", "healthy just in time", "never healthy"],
)
def test_the_wait_ends_after_a_whole_healthy_second(
    monkeypatch: pytest.MonkeyPatch, begins: float, ends: float, waited: float, problem: str | None
) -> None:
    slept: list[float] = []
    clock = SimpleNamespace(monotonic=lambda: sum(slept), sleep=slept.append, process_time=lambda: 0)
    monkeypatch.setattr(steady_state, "time", clock)
    monkeypatch.setattr("topologies.util.waiting.time", clock)
    monkeypatch.setattr(steady_state, "find_problem", lambda _: "two primaries" if begins <= sum(slept) < ends else None)
    monkeypatch.setattr(steady_state, "observe_stack", lambda _: SimpleNamespace(nodes=()))
    access: Any = None
    assert wait_until_steady(access, 10, print, settle_seconds=1) == problem
    assert sum(slept) == waited


def test_looks_at_a_large_stack_take_a_fifth_of_a_processor(monkeypatch: pytest.MonkeyPatch) -> None:
    slept: list[float] = []
    used: list[float] = []

    def look(_access: Any) -> str | None:
        used.append(2)
        return "a replica is loading" if len(used) < 3 else None

    clock = SimpleNamespace(monotonic=lambda: sum(slept + used), sleep=slept.append, process_time=lambda: sum(used))
    monkeypatch.setattr(steady_state, "time", clock)
    monkeypatch.setattr("topologies.util.waiting.time", clock)
    monkeypatch.setattr(steady_state, "find_problem", look)
    access: Any = None
    assert wait_until_steady(access, 90, print) is None
    assert sum(slept) == 8 + 8
