"""The lifecycle tests with TLS on each engine besides the default one, and on each topology at least once."""

import pytest

from tests.live.lifecycle import Lifecycle

LIVES = (
    ("sentinel", "redis", "7.0"),
    ("standalone", "redis", "7.4"),
    ("replication", "redis", "8.0"),
    ("cluster", "valkey", "8.1"),
    ("replication", "valkey", "9.1"),
)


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
    }
    return type(name, (Lifecycle,), attributes)


for _case in LIVES:
    _class = _life(*_case)
    globals()[_class.__name__] = _class
del _class
