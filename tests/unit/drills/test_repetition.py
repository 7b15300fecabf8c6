"""After the heal, a drill waits until the stack stays healthy."""

from types import SimpleNamespace
from typing import Any

import pytest

from topologies.drills import repetition, steady_state
from topologies.drills.repetition import wait_until_steady


@pytest.mark.parametrize(
    ("begins", "ends", "waited", "problem"),
    [(0, 0, 1, None), (0, 3, 4, None), (0.5, 3, 4, None), (0, 9.5, 10.5, None), (0.5, 99, 10.25, "two primaries")],
    ids=["healthy", "failover", "failover that begins after the heal", "healthy just in time", "never healthy"],
)
def test_the_wait_ends_after_a_whole_healthy_second(
    monkeypatch: pytest.MonkeyPatch, begins: float, ends: float, waited: float, problem: str | None
) -> None:
    slept: list[float] = []
    monkeypatch.setattr(repetition, "time", SimpleNamespace(monotonic=lambda: sum(slept), sleep=slept.append))
    monkeypatch.setattr(steady_state, "find_problem", lambda _: "two primaries" if begins <= sum(slept) < ends else None)
    access: Any = None
    assert wait_until_steady(access, 10, print, settle_seconds=1) == problem
    assert sum(slept) == waited
