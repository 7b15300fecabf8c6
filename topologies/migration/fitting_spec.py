"""Writes the spec of a stack that can take over from a source, and says what will not work there. Pure."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import yaml

from topologies.migration.carried_spec import with_fields_of
from topologies.migration.module_obstacles import module_entries
from topologies.migration.served import allowed_by, changed_parameters, needed_app_commands
from topologies.migration.source import no_return_to
from topologies.migration.source_facts import OFTEN_DISABLED, SourceFacts
from topologies.security.acl_rules import DATA_NODES
from topologies.spec.app_commands import exposure_notes
from topologies.spec.engine_versions import (
    UNRECORDED_VERSIONS,
    reads_data_of,
    release,
    tested_versions,
    version_key,
    version_notes,
)
from topologies.spec.fields.stack import ReplicationSpec, Spec
from topologies.spec.load import parse_spec
from topologies.spec.modules.known import BUNDLED
from topologies.spec.server_commands import command_categories
from topologies.spec.user_names import APPLICATION_USER, DEFAULT_USER, SERVICE_USERS
from topologies.stack.inventory import DEFAULT_DATABASES
from topologies.util.byte_sizes import MIB, write_bytes

SMALLEST_BYTES = 256 * MIB
ROOM = 2
"""A source without a limit gets a target with room for so many times its data."""
FEWEST_SHARDS = 3


@dataclass(frozen=True)
class FittingSpec:
    """A spec as data, and what a user has to know about it."""

    data: Mapping[str, Any]
    notes: tuple[str, ...]

    @property
    def text(self) -> str:
        return yaml.safe_dump(dict(self.data), sort_keys=False, width=200)


def fitting_spec(facts: SourceFacts, topology: str | None = None, old: Spec | None = None) -> FittingSpec:
    """A spec that has room for the source and behaves like it; by default with the same topology.

    `old` is the spec of a source that is one of our stacks.
    """
    topology = topology or facts.topology
    shards = max(FEWEST_SHARDS, facts.shards) if topology == "cluster" else 1
    data: dict[str, Any] = {"topology": topology, **({"shards": shards} if topology == "cluster" else {})}
    if topology == facts.topology and facts.replicas:
        data["replicas"] = min(4, facts.replicas)
    if topology == "sentinel":
        data["endpoint"] = {}
    data["engine"] = _engine(facts)
    if entries := module_entries(facts):
        data["engine"] |= {"modules": entries}
    total = int(facts.config.get("maxmemory") or 0) * facts.shards or facts.data_bytes * ROOM
    full = facts.data_bytes // shards + (0 if topology == "standalone" else ReplicationSpec().backlog)  # it counts as used memory
    each = max(SMALLEST_BYTES, -(-max(total // shards, full) // MIB) * MIB)
    data["memory"] = {"maxmemory": write_bytes(each), "eviction": facts.config.get("maxmemory-policy") or "noeviction"}
    data |= _persistence(facts.config)
    notes = [*_memory_note(facts, each, shards)]
    if commands := needed_app_commands(facts):
        data["app_commands"] = commands
        notes += exposure_notes(commands)
    users = {n: rules for n, rules in facts.users.items() if n not in (DEFAULT_USER, APPLICATION_USER, *SERVICE_USERS)}
    for section, wanted in (("users", users), ("parameters", _parameters(facts, topology))):
        accepted = {}
        for name, value in wanted.items():
            if problem := _problem({**data, section: {name: value}}, f"{section}.{name}"):
                notes.append(f"left out: {problem}")
            else:
                accepted[name] = value
        data |= {section: accepted} if accepted else {}
    if old:
        data, left_out = with_fields_of(old, data)
        notes += left_out
    notes += version_notes(facts.engine, data["engine"]["version"]) if "version" in data["engine"] else ()
    return FittingSpec(data, (*notes, *unfit(facts, Spec.model_validate(data))))


def unfit(facts: SourceFacts, spec: Spec) -> Iterator[str]:
    """What of the source will not work in a stack with this spec, or not as before."""
    own, target = release(facts.engine, facts.version), release(spec.engine.name, spec.engine.version)
    if own.name == target.name and not reads_data_of(target, own):
        yield (
            f"the source has {own}, and the stack the older {target}: newer commands and types are missing there. To keep them, "
            f'set engine.version to "{_engine(facts).get("version", own.version)}"'
        )
    if bundled := sorted(facts.module_versions.keys() & BUNDLED):
        yield (
            f"the source has the modules {', '.join(bundled)}, which the stack needs for their keys and commands: the official "
            "images of Redis 8 and valkey-bundle load them; see engine.modules"
        )
    for name in sorted(facts.module_versions.keys() - BUNDLED):
        yield f"the source has the module {name}: if applications use it, name an image with it; see engine.modules"
    if spec.topology == "cluster" and facts.topology != "cluster":
        yield from _several_keys_note(facts)
        yield "applications need a cluster client, for example redis.cluster.RedisCluster"
    if problem := no_return_to(facts.engine, facts.version):
        yield f"after the cut-over {problem}"
    elif facts.module_versions and not reads_data_of(own, target):
        yield f"after the cut-over, `back` refuses while the stack has keys of modules: {own} cannot read those of {target}"
    yield from _no_longer_disabled(facts, spec)
    if facts.scripts:
        yield f"the {facts.scripts:,} cached Lua scripts do not move: applications must load them again when they get NOSCRIPT"
    for what in facts.hidden:
        yield f"this login may not read {what}; compare them yourself"


def _several_keys_note(facts: SourceFacts) -> Iterator[str]:
    rule = "A cluster refuses them unless all keys are in one slot; give keys that belong together the same {tag}"
    if facts.several_keys is None:
        yield f"the source does not answer COMMAND INFO, so look yourself for commands with several keys. {rule}"
    elif facts.several_keys:
        names = sorted(facts.several_keys, key=lambda name: (-facts.calls[name], name))
        listed = ", ".join(f"{name.upper()} ({facts.calls[name]:,})" for name in names)
        yield f"applications use commands that can have several keys: {listed}. {rule}"


def _memory_note(facts: SourceFacts, each: int, shards: int) -> Iterator[str]:
    """Say so if the stack gets more memory than the source may use, or a limit that the source lacks."""
    limit, given = int(facts.config.get("maxmemory") or 0) * facts.shards, write_bytes(each)
    stack = f"{given} on each of {shards} shards" if shards > 1 else given
    if not limit:
        yield f"the source has no maxmemory, and the stack gets {stack}; raise memory.maxmemory if the data will outgrow that"
    elif each > -(-limit // shards // MIB) * MIB:
        reason = (
            f"`migrate plan` proposes at least {write_bytes(SMALLEST_BYTES)}"
            if each == SMALLEST_BYTES
            else "the data and the replication backlog must fit"
        )
        yield f"maxmemory is raised from {write_bytes(limit)} in all at the source to {stack}, because {reason}"


def _no_longer_disabled(facts: SourceFacts, spec: Spec) -> Iterator[str]:
    """The commands that the source has removed or denies to applications, and who may run them in the stack."""
    categories = command_categories(spec.engine.name, spec.engine.versions_to_check[0])

    def allowed(rules: str) -> set[str]:
        return {name.partition("|")[0] for name in allowed_by(rules, categories) if not name.endswith("|help")}

    rules = {APPLICATION_USER: DATA_NODES[APPLICATION_USER], **spec.users}
    if facts.disabled:
        yield f"the source has disabled or renamed {_commands(facts.disabled)}; a stack keeps every command under its name"
    former = facts.users.get(APPLICATION_USER) or facts.users.get(DEFAULT_USER)
    denied = set(OFTEN_DISABLED) - allowed(former) if former and allowed(former) else set()
    for user, words in rules.items():
        if gained := sorted(allowed(words) & {*facts.disabled, *(denied if user == APPLICATION_USER else ())}):
            where = "give applications a user in `users` with" if user == APPLICATION_USER else f"add to users.{user}:"
            denial = " ".join(f"-{name}" for name in gained)
            yield f"{user} may run {_commands(gained)} in the stack, but not at the source. To forbid that, {where} {denial}"


def _commands(names: Iterable[str]) -> str:
    return ", ".join(name.upper() for name in names)


def _engine(facts: SourceFacts) -> dict[str, str]:
    """The same engine, and never an older version. Without a version, a stack gets at least the unrecorded one."""
    own = version_key(facts.version)
    if own <= version_key(UNRECORDED_VERSIONS[facts.engine]):
        return {"name": facts.engine}
    tested = [version for version in tested_versions(facts.engine) if version_key(version) >= own]
    return {"name": facts.engine, "version": tested[-1] if tested else facts.major_minor}


def _persistence(config: Mapping[str, str]) -> dict[str, Any]:
    """The default keeps everything in an append-only file, which is at least what the source does; a cache keeps nothing."""
    if config.get("save") == "" and config.get("appendonly") == "no":
        return {"persistence": {"policy": "none"}}
    fsync = config.get("appendfsync", "everysec") if config.get("appendonly") == "yes" else "everysec"
    return {} if fsync == "everysec" else {"persistence": {"aof": {"fsync": fsync}}}


def _parameters(facts: SourceFacts, topology: str) -> dict[str, Any]:
    found: dict[str, Any] = changed_parameters(facts)
    needed = max(facts.keys, default=0) + 1
    if topology != "cluster" and needed > DEFAULT_DATABASES:
        found["databases"] = needed
    else:
        found.pop("databases", None)
    return found


def _problem(data: Mapping[str, Any], path: str) -> str:
    """Why a spec does not take a field; empty when it does."""
    found = parse_spec(yaml.safe_dump(dict(data))).findings.problems
    return next((str(one) for one in found if one.path == path or path in one.about), "") or (str(found[0]) if found else "")
