"""What scenarios are made of, and which values fit together. Pure.

The first value of each dimension is the plainest one. To search something new, add its value here, and its meaning to
`scenario.spec_of`, `accidents.py` or `commands.py`.
"""

from collections.abc import Collection, Mapping

from tests.explore.commands import COMMANDS

Choice = Mapping[str, str]
"""A value for some or all dimensions."""
Needs = Mapping[str, Collection[str]]
"""The values that other dimensions may have."""

NONE = "none"
SETTINGS = {
    "topology": ("standalone", "replication", "sentinel", "cluster"),
    "replicas": ("0", "1", "2"),
    "persistence": ("aof", "rdb", NONE, "both"),
    "lag-limit": ("off", "on"),
    "eviction": ("noeviction", "volatile-lru", "allkeys-lru"),
    "expiring-keys": ("off", "on"),
    "tls": ("off", "on"),
    "endpoint": ("off", "on"),
    "engine": ("redis", "valkey"),
    "backups": ("off", "on"),
    "standby": ("off", "on"),
}
ACCIDENTS = ("stop", "kill", "crash", "hang", "lag", "wipe", "remove", "roll-back", "fill-disk", "fill-memory")
TARGETS = ("primary", "replica", "shard", "majority", "everything", "standby")
SIGNALS = ("sigkill", "sighup", "sigint")
ORDERS = ("in-order", "in-reverse")

DIMENSIONS: dict[str, tuple[str, ...]] = {
    **SETTINGS,
    "accident": ACCIDENTS,
    "target": TARGETS,
    "second-accident": (NONE, *ACCIDENTS),
    "second-target": (NONE, *TARGETS),
    "wait": ("off", "on"),
    "command": tuple(COMMANDS),
    "timing": ("in-outage", "before", "struck", "after"),
    "signal": (NONE, *SIGNALS),
    "return": (NONE, *ORDERS),
    "repeat": ("off", "on"),
}
"""`timing` says when the command runs: before the accidents, while the first one strikes, in the outage, or after the return.

`signal` ends the command halfway. With `wait`, the stack has time to react to each accident. Without a `return`, the nodes stay
away until the advice brings them back. With `repeat`, the command runs once more at the end.
"""

LEFT_TO_CHANCE = ("second-accident", "second-target", "wait", "return", "repeat")
"""Dimensions whose pairs are no goal. Otherwise nearly all scenarios would have two accidents, of which one hides the other."""
WEIGHTS = {
    ("topology", "cluster"): 3,
    ("replicas", "1"): 4,
    ("persistence", "aof"): 4,
    ("eviction", "noeviction"): 4,
    ("tls", "off"): 3,
    ("endpoint", "off"): 3,
    ("engine", "redis"): 2,
    ("target", "primary"): 3,
    ("target", "replica"): 2,
    ("second-accident", NONE): 15,
    ("signal", NONE): 9,
    ("repeat", "off"): 3,
}
"""How often a value is taken where coverage leaves the choice; the default is 1. They favor what most users have."""

WITH_REPLICAS = {"replicas": ("1", "2")}
WITH_FILES = {"persistence": ("aof", "rdb", "both")}
NEEDS_OF_TARGETS: dict[str, Needs] = {
    "replica": WITH_REPLICAS,
    "shard": {"topology": ("sentinel", "cluster"), **WITH_REPLICAS},  # elsewhere that is a primary, or everything
    "majority": {"topology": ("sentinel", "cluster")},
    "standby": {"standby": ("on",)},
}
NEEDS_OF_ACCIDENTS: dict[str, Needs] = {"roll-back": WITH_FILES, "fill-disk": WITH_FILES}
TARGETS_OF_ACCIDENTS = {
    "lag": ("replica", "standby"),
    "fill-memory": ("primary",),
    "fill-disk": ("primary", "replica", "shard", "standby"),
}


def _needs_of_accidents(accident: str, target: str) -> dict[tuple[str, str], Needs]:
    accidents = {
        (accident, name): {**NEEDS_OF_ACCIDENTS.get(name, {}), target: TARGETS_OF_ACCIDENTS.get(name, TARGETS)}
        for name in ACCIDENTS
    }
    return accidents | {(target, name): needs for name, needs in NEEDS_OF_TARGETS.items()}


NEEDS: dict[tuple[str, str], Needs] = {
    ("topology", "standalone"): {"replicas": ("0",)},
    ("topology", "replication"): WITH_REPLICAS,
    ("topology", "sentinel"): WITH_REPLICAS,
    ("lag-limit", "on"): WITH_REPLICAS,
    ("endpoint", "on"): {"topology": ("replication", "sentinel")},
    ("standby", "on"): {"topology": ("standalone", "replication", "sentinel"), "tls": ("on",)},
    **_needs_of_accidents("accident", "target"),
    **_needs_of_accidents("second-accident", "second-target"),
    ("second-accident", NONE): {"second-target": (NONE,)},
    **{("command", name): command.needs for name, command in COMMANDS.items()},
    ("timing", "struck"): {"signal": (NONE,)},
    ("timing", "after"): {"return": ORDERS},
}


def fit(first: tuple[str, str], second: tuple[str, str]) -> bool:
    """Whether neither of two (dimension, value) rules the other out."""
    return all(value in NEEDS.get(one, {}).get(name, (value,)) for one, (name, value) in ((first, second), (second, first)))


def is_valid(choice: Choice) -> bool:
    return all(fit(first, second) for first in choice.items() for second in choice.items())
