"""The order in which two workers lose the least time waiting for their turns (turns.py)."""

from collections import defaultdict

import pytest

from tests.parts import estimate, scope_of


def for_two_workers(items: list[pytest.Item]) -> list[pytest.Item]:
    """Spread the monitored tests evenly among the others, and put the timed ones last. A class or file stays together.

    A timed test waits for the other worker, so the longest files come first, and those with some timed tests after the rest.
    """
    scopes: dict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        scopes[scope_of(item.nodeid)].append(item)

    kinds: dict[tuple[int, bool], list[str]] = defaultdict(list)
    for scope, tests in sorted(scopes.items(), key=lambda pair: -sum(map(estimate, pair[1]))):
        timed = [test.get_closest_marker("timed") for test in tests]
        stage = 2 if all(timed) else 1 if any(timed) else 0
        is_monitored = any(test.get_closest_marker("monitored") for test in tests)
        kinds[stage, is_monitored].append(scope)

    places = {scope: (stage, number / len(alike)) for (stage, _), alike in kinds.items() for number, scope in enumerate(alike)}
    return [item for scope in sorted(scopes, key=places.__getitem__) for item in scopes[scope]]
