"""The commands that the server of each engine version knows, by ACL category, as recorded from real servers."""

import json
from collections.abc import Iterable, Mapping
from functools import cache

from topologies.paths import COMMAND_LISTS
from topologies.spec.fields.engine import EngineSpec

MODULE_CATEGORIES = ("@json", "@search", "@timeseries", "@bloom", "@cuckoo", "@cms", "@topk", "@tdigest")
"""Of the modules in official images. Their commands have a dot in their names."""


@cache
def command_categories(engine: str, version: str) -> Mapping[str, frozenset[str]]:
    """Commands (`get`, `client|kill`) by category for an engine of that major.minor version; empty when it is not on record."""
    source = COMMAND_LISTS / f"{engine}-{version}.json"
    if not source.is_file():
        return {}
    return {name: frozenset(commands) for name, commands in json.loads(source.read_text())["categories"].items()}


def known_commands(engine: EngineSpec, wanted: Iterable[str]) -> Mapping[str, frozenset[str]]:
    """Commands by category of every version that the stack may run.

    Empty where only the server can judge some of the `wanted` commands and @categories: those that its image or a module may add.
    """
    recorded = [command_categories(engine.name, version) for version in engine.versions_to_check]
    known = {name: frozenset().union(*(found.get(name, ()) for found in recorded)) for found in recorded for name in found}
    commands = frozenset().union(*known.values())
    words = {"@all", *(f"@{name}" for name in known), *(command.partition("|")[0] for command in commands)}
    others = [word for word in wanted if word.partition("|")[0] not in words]
    are_of_modules = engine.modules != () and all(word in MODULE_CATEGORIES or "." in word for word in others)
    return {} if others and (are_of_modules or engine.is_known_from_image_only) else known
