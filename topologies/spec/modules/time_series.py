"""Time series and their compaction rules. Functions take `ask`, which sends a command and returns its reply in bytes.

A series and the destinations of its rules are a *family*. A write to the series changes the others without naming them, and the
module drops a rule as soon as it misses one end. So a family is copied as a whole, and must be in one slot.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from redis.crc import key_slot

from topologies.spec.modules.known import TIME_SERIES, loaded_modules

Ask = Callable[..., Any]
Family = Sequence[bytes]
"""The source first."""

SCRIPT = (Path(__file__).parent / "time_series.lua").read_bytes()
NAME, TYPE = TIME_SERIES.names[0], TIME_SERIES.read_types[0]
SCAN_COUNT, KEYS_PER_CALL = 1000, 400
RULE_COMMANDS = frozenset({b"TS.CREATERULE", b"TS.DELETERULE"})
"""Their second argument is a key too."""
COUNTERS = ("ts.incrby", "ts.decrby")
QUERIES = ("ts.mget", "ts.mrange", "ts.mrevrange", "ts.queryindex")
FIRST_WITH_OWN_TIMES = FIRST_TO_FIND_SHARDS = 81000
COUNTER_FAULT = (
    "TS.INCRBY and TS.DECRBY without TIMESTAMP take the time anew on each replica and at each load of an append-only file, so "
    "samples move and merge there, while the last value stays right (RedisTimeSeries#2109, fixed in 8.10)"
)


@dataclass(frozen=True)
class Links:
    """What TS.INFO says about the family of a series. A rule is its destination, bucket, aggregation and alignment."""

    source: bytes | None
    rules: Sequence[Sequence[Any]]

    @classmethod
    def of(cls, info: Sequence[Any]) -> "Links":
        fields = dict(zip(info[::2], info[1::2], strict=True))
        return cls(fields[b"sourceKey"], [(*rule, 0)[:4] for rule in fields[b"rules"]])  # no alignment before version 1.8


def has_time_series(ask: Ask) -> bool:
    return NAME in loaded_modules(ask)


def dumps_rules(ask: Ask) -> bool:
    """Whether a server was started with the argument that puts rules into DUMP, or needs none."""
    modules = (dict(zip(flat[::2], flat[1::2], strict=True)) for flat in ask("MODULE", "LIST"))
    return all(TIME_SERIES.arguments[0].encode() in one[b"args"] for one in modules if one[b"name"] == NAME.encode())


def families_of(ask: Ask, keys: Sequence[bytes]) -> list[Family]:
    """The families to which some of these keys belong. Needs Redis 7.0."""
    steps = (keys[start : start + KEYS_PER_CALL] for start in range(0, len(keys), KEYS_PER_CALL))
    return list({family[0]: family for step in steps for family in ask("EVAL_RO", SCRIPT, 0, "families", *step)}.values())


def all_families(ask: Ask, try_all: Callable[[list[Any]], Sequence[Any]]) -> Iterator[Family]:
    """The families in the selected database, without a script. `try_all` may return errors among its replies."""
    cursor = None
    while cursor != b"0":
        cursor, keys = ask("SCAN", cursor or 0, "COUNT", SCAN_COUNT, "TYPE", TYPE)
        for key, info in zip(keys, try_all([("TS.INFO", key) for key in keys]) if keys else (), strict=True):
            if isinstance(info, list) and (rules := Links.of(info).rules):
                yield [key, *(rule[0] for rule in rules)]


def link(ask: Ask, source: bytes, rules: Iterable[Sequence[Any]], is_copy: bool) -> list[bytes]:
    """Give a series the rules that it lacks; returns the destinations for which that was refused.

    For a series that `is_copy`, the open buckets are computed from its samples. One that is in use begins them with its next.
    """
    return list(ask("EVAL", SCRIPT, 0, "link", source, int(is_copy), *(word for rule in rules for word in rule)))


def keeps_rules(ask: Ask) -> bool:
    """Whether DUMP and RESTORE keep a rule. Tried on an empty server that nobody else uses."""
    ask("TS.CREATE", "source")
    ask("TS.CREATE", "destination")
    ask("TS.CREATERULE", "source", "destination", "AGGREGATION", "sum", 1)
    ask("RESTORE", "source", 0, ask("DUMP", "source"), "REPLACE")
    rules = Links.of(ask("TS.INFO", "source")).rules
    ask("DEL", "source", "destination")
    return bool(rules)


def slot_problem(families: Iterable[Family]) -> str | None:
    """Why a cluster cannot hold these families; None when it can. Pure."""
    for source, *destinations in families:
        if apart := next((key for key in destinations if key_slot(key) != key_slot(source)), None):
            old, new = (key.decode(errors="backslashreplace") for key in (source, apart))
            return (
                f"the series {old} is compacted into {new}, and a cluster needs both in one slot: RENAME such series at the "
                "source so that they share a {tag}, or use a topology with one shard"
            )
    return None


def takes_own_time(command: Sequence[bytes]) -> bool:
    """Whether a replicated command writes its sample at the time at which it runs. Pure."""
    if command[0].lower().decode(errors="replace") not in COUNTERS:
        return False
    options = [word.upper() for word in command[3:]]
    return b"TIMESTAMP" not in options[:-1] or options[options.index(b"TIMESTAMP") + 1] == b"*"


def has_counter_fault(versions: Mapping[str, int], commands: Iterable[str]) -> bool:
    """Whether COUNTER_FAULT may affect a server that has run these commands. Pure."""
    return 0 < versions.get(NAME, 0) < FIRST_WITH_OWN_TIMES and not set(COUNTERS).isdisjoint(commands)


def partial_queries(versions: Mapping[str, int], commands: Collection[str]) -> list[str]:
    """Those of these commands that a node of a cluster answers from its own keys alone. Pure."""
    return [name for name in QUERIES if name in commands] if 0 < versions.get(NAME, 0) < FIRST_TO_FIND_SHARDS else []
