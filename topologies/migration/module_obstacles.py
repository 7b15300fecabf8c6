"""Whether a target can take what the modules of a source hold. `plan` and `run` ask the same questions."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from topologies.migration.source import Source
from topologies.migration.source_facts import HIDDEN_INDEXES, SourceFacts
from topologies.migration.source_server import binary_connection
from topologies.servers.replies import databases_with_keys, info_fields
from topologies.servers.server_connection import BinaryConnection, Refused, worked
from topologies.spec.engine_versions import version_key
from topologies.spec.fields.engine import ALL_MODULES, EngineSpec
from topologies.spec.modules import known, search, time_series
from topologies.spec.modules.known import BUNDLED, KNOWN, Module

ANY = "?"
"""The name of a module that a spec gives by an unknown path, or leaves to an image of the user's."""


@dataclass(frozen=True)
class TargetModules:
    """The modules of a target. `arguments` lacks those whose arguments are not known."""

    names: frozenset[str] = frozenset()
    arguments: Mapping[str, Sequence[str]] | None = None
    is_cluster: bool = False
    serves_one_shard: bool = False
    """It has several shards, and a Search that sees only one of them."""
    config: Mapping[str, str] = field(default_factory=dict)
    """Its parameters; empty until it runs."""

    @classmethod
    def running(cls, target: Source, facts: SourceFacts) -> "TargetModules":
        with binary_connection(target.primaries[0], target.login) as connection:
            is_split = facts.shards > 1 and search.has_search(connection.ask) and search.serves_one_shard(connection.ask)
        return cls(frozenset(facts.module_versions), facts.module_arguments, target.topology == "cluster", is_split, facts.config)

    @classmethod
    def declared(cls, engine: EngineSpec, is_cluster: bool) -> "TargetModules":
        """What a stack that is not deployed yet will have, if it gets the official image or the one that it names."""
        entries = (ALL_MODULES,) if engine.modules is None else engine.modules
        arguments: dict[str, Sequence[str]] = {}
        if ALL_MODULES in entries and (engine.image or (engine.name == "redis" and version_key(engine.version) >= (8, 0))):
            arguments = dict.fromkeys((*BUNDLED, *([ANY] if engine.image else [])), ())
        for entry in (entry for entry in entries if entry != ALL_MODULES):
            module = known.module_of_entry(entry)
            arguments |= dict.fromkeys(module.names if module else (ANY,), entry.split()[1:])
        return cls(frozenset(arguments), arguments, is_cluster)

    def can_hold(self, kind: bytes) -> bool:
        """For a type of an unknown module, any unknown module will do here: `run` tries the keys before it changes anything."""
        module = known.module_of_type(kind)
        return known.is_loaded(module, self.names) if module else not self.names <= BUNDLED

    def lacks(self, facts: SourceFacts) -> list[str]:
        """The modules of a source that may have to be here, and are not."""
        present = {*self.names, *(name for module in KNOWN if known.is_loaded(module, self.names) for name in module.names)}
        return sorted(facts.module_versions.keys() - present)


def other_settings(facts: SourceFacts, target: TargetModules) -> Iterator[Module]:
    """The modules that are loaded with other settings for writes on each side. Pure."""
    for module in KNOWN:
        sides = [(found or {}).get(module.names[0]) for found in (facts.module_arguments, target.arguments)]
        settings = [known.write_settings(module, side) for side in sides if side is not None]
        if len(settings) == 2 and settings[0] != settings[1]:
            yield module


def other_parameters(facts: SourceFacts, target: TargetModules, module: Module) -> dict[str, str]:
    """The source's parameters for the writes of a module, where the target has other values. Pure."""
    of_source = known.write_parameters(module, facts.config)
    return {name: value for name, value in of_source.items() if target.config.get(name, value) != value}


def entry_like_source(module: Module, facts: SourceFacts) -> str:
    """The entry of `engine.modules` with the source's settings for writes. Pure."""
    settings = known.write_settings(module, (facts.module_arguments or {}).get(module.names[0], ()))
    return " ".join((module.short_name, *(word for pair in settings.items() for word in pair)))


def module_entries(facts: SourceFacts) -> list[str]:
    """The value of `engine.modules` with the source's settings for writes; empty if it has none. Pure."""
    entries = [entry for module in KNOWN if (entry := entry_like_source(module, facts)) != module.short_name]
    return [ALL_MODULES, *entries] if entries else []


def state_obstacles(source: Source, facts: SourceFacts, target: TargetModules) -> Iterator[str]:
    """Search indexes and compaction rules that the target cannot hold."""
    if facts.indexes and not known.is_loaded(known.SEARCH, target.names):
        yield (
            f"the source has the Search indexes {', '.join(facts.indexes)}, and the target lacks that module: name it in "
            "engine.modules, or drop them"
        )
    elif facts.indexes and target.serves_one_shard:
        yield f"the source has the Search indexes {', '.join(facts.indexes)}, and {search.ONE_SHARD_ONLY}"
    needs_slots = target.is_cluster and source.topology != "cluster" and time_series.NAME in facts.module_versions
    if needs_slots and (problem := time_series.slot_problem(_families(source))):
        yield problem


def _families(source: Source) -> Iterator[time_series.Family]:
    with binary_connection(source.primaries[0], source.login) as connection:
        for database in databases_with_keys(info_fields(bytes(connection.ask("INFO", "keyspace")).decode())):
            connection.ask("SELECT", database)
            yield from time_series.all_families(connection.ask, lambda commands: ask_each(connection, commands))


def ask_each(connection: BinaryConnection, commands: Sequence[Sequence[Any]]) -> list[Any]:
    """The replies to commands about keys that may be gone by now; None for those."""
    replies: list[Any] = []
    for reply in connection.try_all(commands):
        is_gone = isinstance(reply, Refused) and ("does not exist" in str(reply) or "WRONGTYPE" in str(reply))
        replies.append(None if is_gone else worked(reply))
    return replies


def module_notes(facts: SourceFacts, is_mirrored: bool) -> Iterator[str]:
    """What a migration from this source cannot promise for its modules. Pure."""
    yield from known.unchecked(facts.module_versions)
    if time_series.has_counter_fault(facts.module_versions, facts.calls):
        yield f"the source's {time_series.COUNTER_FAULT}. That includes the samples written while the migration runs"
    if is_mirrored and HIDDEN_INDEXES in facts.hidden:
        yield "this login may not run FT._LIST, so no Search index, alias or dictionary is copied: allow that, or create them"
    elif is_mirrored and known.is_loaded(known.SEARCH, facts.module_versions):
        yield (
            "only a replica learns Search's aliases and dictionaries, and an index's PHONETIC, EF_RUNTIME and TEMPORARY: they "
            "are not copied from this source, so create them yourself"
        )
    if is_mirrored and time_series.NAME in facts.module_versions:
        yield "the open bucket of each compaction rule is computed again, from the samples that its series still has"
