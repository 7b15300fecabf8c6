"""Splits the slower tests into parts of about equal length, for `make test-full PART=2/N`."""

import re
from collections import defaultdict
from collections.abc import Mapping

import pytest

ESTIMATE_SECONDS = 25.0
"""The assumed duration of a test without the marker `separate`."""


def split(seconds: Mapping[str, float], count: int) -> list[dict[str, float]]:
    """Deal the groups out to `count` parts: the longest first, each to the shortest part."""
    parts: list[dict[str, float]] = [{} for _ in range(count)]
    for group in sorted(seconds, key=lambda name: (-seconds[name], name)):
        min(parts, key=lambda part: sum(part.values()))[group] = seconds[group]
    return parts


def parse_part(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d+)/(\d+)", text)
    if not found or not 1 <= int(found[1]) <= int(found[2]):
        raise pytest.UsageError(f"{text!r} names no part; write K/N with K from 1 to N, as in: make test-full PART=2/64")
    return int(found[1]), int(found[2])


def scope_of(test: str) -> str:
    """The class of a test, or else its file."""
    return test.partition("[")[0].rpartition("::")[0]


def group_of(item: pytest.Item) -> str:
    """Tests of a class or file may share a stack, so they stay in one part unless marked otherwise."""
    if item.get_closest_marker("separate"):
        return item.nodeid
    if marker := item.get_closest_marker("stack_per"):
        return f"{scope_of(item.nodeid)}[{item.callspec.indices[marker.args[0]]}]"
    return scope_of(item.nodeid)


def estimate(item: pytest.Item) -> float:
    marker = item.get_closest_marker("separate")
    return marker.kwargs["seconds"] if marker else ESTIMATE_SECONDS


def part_of(items: list[pytest.Item], part: str) -> list[pytest.Item]:
    """The tests of part `K/N`."""
    number, count = parse_part(part)
    seconds: dict[str, float] = defaultdict(float)
    for item in items:
        seconds[group_of(item)] += estimate(item)
    chosen = split(seconds, count)[number - 1]
    return [item for item in items if group_of(item) in chosen]
