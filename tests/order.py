"""The order in which two workers lose the least time waiting for their turns (turns.py)."""

from collections import defaultdict

import pytest

from tests.parts import estimate, scope_of


def for_two_workers(items: list[pytest.Item]) -> list[pytest.Item]:
    """Spread the monitored tests evenly among the others, and put the timed ones last. A class or file stays together.

    The longest come first, so that no worker is still busy with one when the timed tests begin.
    """
    scopes: dict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        scopes[scope_of(item.nodeid)].append(item)

    kinds: dict[tuple[bool, bool], list[str]] = defaultdict(list)
    for scope, tests in sorted(scopes.items(), key=lambda pair: -sum(map(estimate, pair[1]))):
        is_timed = all(test.get_closest_marker("timed") for test in tests)
        is_monitored = any(test.get_closest_marker("monitored") for test in tests)
        kinds[is_timed, is_monitored].append(scope)

    places = {
        scope: (is_timed, number / len(alike)) for (is_timed, _), alike in kinds.items() for number, scope in enumerate(alike)
    }
    return [item for scope in sorted(scopes, key=places.__getitem__) for item in scopes[scope]]
