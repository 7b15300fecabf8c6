"""The lifecycle tests with TLS on the oldest Redis and on Valkey. test_whole_life.py runs on every tested engine."""

import pytest

from tests.live.lifecycle import Lifecycle

LIVES = (("sentinel", "redis", "7.0"), ("replication", "valkey", "9.1"))
SAME_ON_EVERY_ENGINE = (
    "test_a_second_preview_and_a_second_up_change_nothing",
    "test_a_container_removed_by_hand_is_made_again_with_its_data",
    "test_destroy_leaves_nothing_when_the_spec_says_delete",
)
"""Their subject is Docker and Pulumi, so only tests/live/provision runs them."""


def _life(topology: str, engine: str, version: str) -> type[Lifecycle]:
    """A test class for one topology on one engine."""
    name = f"Test{topology.capitalize()}{engine.capitalize()}{version.replace('.', '')}"
    attributes = {
        "topology": topology,
        "engine": {"engine.name": engine, "engine.version": version},
        "settings": {"tls": "required"},
        "pytestmark": [pytest.mark.full],
        "__module__": __name__,
        "__doc__": f"The life of a {topology} on {engine} {version}.",
        **dict.fromkeys(SAME_ON_EVERY_ENGINE),
    }
    return type(name, (Lifecycle,), attributes)


for _case in LIVES:
    _class = _life(*_case)
    globals()[_class.__name__] = _class
del _class
