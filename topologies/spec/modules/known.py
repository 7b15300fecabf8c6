"""The facts about JSON, Search, TimeSeries and Bloom, and what follows from them. Pure.

They were seen with the modules of Redis Stack 7.4 and Redis 8.8, and read in the sources of those of Redis 8.10.
"""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files
from itertools import pairwise
from pathlib import PurePosixPath
from typing import Any


@dataclass(frozen=True)
class Module:
    """One module. Commands are in lower case."""

    names: tuple[str, ...]
    """As servers report it. The first is that of Redis, a second that of its counterpart for Valkey."""
    short_name: str
    """As in `engine.modules`; the name of its file ends with it."""
    dumped_types: tuple[bytes, ...] = ()
    """Types of keys that are equal when their DUMPs are."""
    read_types: tuple[bytes, ...] = ()
    """Types whose DUMP differs between equal keys, or omits something. values.lua reads them."""
    arguments: tuple[str, ...] = ()
    """Added wherever the toolkit loads it. topologies/node/modules.sh has the same for nodes."""
    write_settings: tuple[str, ...] = ()
    """Its arguments that change what a write does, so that a replica needs the same."""
    write_parameters: tuple[str, ...] = ()
    """Prefixes of the server parameters that do the same, from Redis 8 on."""
    unflagged_writes: tuple[str, ...] = ()
    """Commands that change data, although some versions call them read-only."""
    unrepeatable: tuple[str, ...] = ()
    """Commands that can have another result on a server with the same keys."""
    administration: tuple[str, ...] = ()
    """Commands that belong in @admin, and that some versions leave out of it."""
    notifies: tuple[str, ...] = ()
    """Prefixes of the commands whose writes send keyspace notifications."""


JSON = Module(("ReJSON", "json"), "json", dumped_types=(b"ReJSON-RL",), notifies=("json.",))
SEARCH = Module(
    ("search",),
    "search",
    read_types=(b"trietype0",),
    unflagged_writes=(
        "ft.aliasadd", "ft.aliasupdate", "ft.aliasdel", "ft._aliasaddifnx", "ft._aliasdelifx", "ft.dictadd", "ft.dictdel",
    ),
    administration=("search.clusterset", "ft.config", "ft.debug"),
)  # fmt: skip
TIME_SERIES = Module(
    ("timeseries",),
    "timeseries",
    read_types=(b"TSDB-TYPE",),
    # Without this, DUMP omits compaction rules and their open buckets, and so does every move of slots. The typo is the module's.
    arguments=("DEUBG_FORCE_RULE_DUMP", "enable"),
    write_settings=(
        "COMPACTION_POLICY", "RETENTION_POLICY", "DUPLICATE_POLICY", "ENCODING", "CHUNK_TYPE", "CHUNK_SIZE_BYTES",
        "IGNORE_MAX_TIME_DIFF", "IGNORE_MAX_VAL_DIFF",
    ),
    write_parameters=("ts-compaction-", "ts-retention-", "ts-duplicate-", "ts-encoding", "ts-chunk-", "ts-ignore-"),
    unrepeatable=("ts.createrule", "ts.deleterule"),  # they change a second key, which they do not declare
    administration=("timeseries.clusterset", "timeseries.clustersetfromshard"),
    notifies=("ts.",),
)  # fmt: skip
BLOOM = Module(
    ("bf",),
    "bloom",
    dumped_types=(b"MBbloom--", b"MBbloomCF", b"CMSk-TYPE", b"bloomfltr"),
    read_types=(b"TopK-TYPE", b"TDIS-TYPE"),
    write_settings=("ERROR_RATE", "INITIAL_SIZE", "CF_MAX_EXPANSIONS"),
    write_parameters=("bf-", "cf-"),
    unflagged_writes=("cf.compact",),
    unrepeatable=("topk.add", "topk.incrby", "cms.merge", "tdigest.merge"),  # random decay; sources that are not declared
)
KNOWN = (JSON, SEARCH, TIME_SERIES, BLOOM)

VECTOR_SETS = "vectorset"
"""The name of the module that every Redis 8 has, and of its type."""
STORE_NOTHING = frozenset({"lua", "RedisCompat"})
"""Valkey 9.1 lists its script engine as a module. RedisCompat only lets Redis Stack load the files of Redis Enterprise."""
BUNDLED = frozenset(name for module in KNOWN for name in module.names)
"""The official images of Redis 8, and valkey-bundle, load these."""
READ_TYPES = frozenset(kind for module in KNOWN for kind in module.read_types)
READ_BY = frozenset(module.names[0] for module in KNOWN if module.read_types)
VALUE_READERS = files(__package__).joinpath("values.lua").read_bytes()  # in a container, the package is a zip archive
UNFLAGGED_WRITES = frozenset(command for module in KNOWN for command in module.unflagged_writes)
UNREPEATABLE = frozenset(command.upper().encode() for module in KNOWN for command in module.unrepeatable)
ADMINISTRATION = frozenset(command for module in KNOWN for command in module.administration)
NOTIFYING = tuple(prefix for module in KNOWN for prefix in module.notifies)


def module_versions(info: str | bytes) -> dict[str, int]:
    """The modules that can hold data, from a reply of INFO with the section `modules`. Version 1.12.2 is 11202."""
    text = info.decode(errors="replace") if isinstance(info, bytes) else info
    found = re.findall(r"^module:name=([^,\s]+)(?:,ver=(\d+))?", text, re.MULTILINE)
    return {name: int(version or 0) for name, version in found if name not in (VECTOR_SETS, *STORE_NOTHING)}


def loaded_modules(ask: Callable[..., Any]) -> dict[str, int]:
    """`module_versions` of the server to which `ask` sends commands."""
    return module_versions(ask("INFO", "modules"))


def module_of_type(kind: bytes) -> Module | None:
    return next((module for module in KNOWN if kind in (*module.dumped_types, *module.read_types)), None)


def module_of_entry(entry: str) -> Module | None:
    """The module that an entry of `engine.modules` names, by its path or its short name; None for an unknown one."""
    stem = PurePosixPath(entry.split(maxsplit=1)[0]).name.lower().removesuffix(".so")
    return next((module for module in KNOWN if stem.endswith(module.short_name)), None)


def is_loaded(module: Module, names: Collection[str]) -> bool:
    return any(name in names for name in module.names)


def load_arguments(entries: Iterable[str]) -> Iterator[str]:
    """The arguments with which a server loads modules, each given as a path and its own arguments."""
    for entry in entries:
        module = module_of_entry(entry)
        yield from ("--loadmodule", *entry.split(), *(module.arguments if module else ()))


def write_settings(module: Module, arguments: Sequence[str]) -> dict[str, str]:
    """Those of a module's arguments that change what a write does."""
    return {name.upper(): value for name, value in pairwise(arguments) if name.upper() in module.write_settings}


def write_parameters(module: Module, config: Mapping[str, str]) -> dict[str, str]:
    """Those of a server's parameters that change what the writes of a module do."""
    return {name: value for name, value in config.items() if name.startswith(module.write_parameters)}


def unchecked(names: Iterable[str]) -> list[str]:
    """What a copy by key cannot promise for these modules; nothing for known ones."""
    return [
        f"the module {name} is not known: its keys are copied as DUMP gives them, and whether it holds more was not checked"
        for name in sorted(set(names) - BUNDLED)
    ]


@dataclass(frozen=True)
class Uncategorised:
    """Commands that ACL rules must name one by one, because their category lacks them."""

    writes: tuple[str, ...] = ()
    administration: tuple[str, ...] = ()

    @classmethod
    def of(cls, described: Iterable[Sequence[Any]]) -> "Uncategorised":
        """From a server's reply to COMMAND, as text. A write is what the server flags as one."""
        commands = dict(_commands(described))
        writes = (name for name, words in commands.items() if "write" in words or name in UNFLAGGED_WRITES)
        return cls(
            tuple(sorted(name for name in writes if "@write" not in commands[name])),
            tuple(sorted(name for name in ADMINISTRATION & commands.keys() if "@admin" not in commands[name])),
        )

    def complete(self, rules: str) -> str:
        """ACL rules in which a category that is denied includes these commands, also where it is allowed again later."""
        members = {"write": self.writes, "admin": self.administration, "dangerous": self.administration}

        def name_them(rule: re.Match[str]) -> str:
            sign, category = rule[1], rule[2].lower()
            is_needed = sign == "-" or f"-@{category}" in rules[: rule.start()].lower()
            return " ".join([rule[0], *(f"{sign}{command}" for command in members[category] if is_needed)])

        return re.sub(r"(?<![^\s(])([+-])@(write|admin|dangerous)(?![^\s)])", name_them, rules, flags=re.IGNORECASE)


def _commands(described: Iterable[Sequence[Any]]) -> Iterator[tuple[str, frozenset[str]]]:
    """Each command and subcommand with its flags and categories."""
    for name, _, flags, _, _, _, *more in described:
        yield name.lower(), frozenset((*flags, *(more[0] if more else ())))
        yield from _commands(more[3] if len(more) > 3 else ())
