"""Carries the spec of one of our stacks into the spec of the stack that takes over from it. Pure."""

import copy
from collections.abc import Iterator, Mapping
from typing import Any

import yaml

from topologies.remedies import Blank, Remedy
from topologies.spec.engine_candidates import built_image, official_image
from topologies.spec.engine_versions import release
from topologies.spec.field_paths import all_fields, is_size
from topologies.spec.fields.backup import NEVER
from topologies.spec.fields.monitoring import HIDDEN
from topologies.spec.fields.stack import Spec
from topologies.spec.load import parse_spec
from topologies.spec.problems import SpecFinding
from topologies.util.byte_sizes import write_bytes

Field = tuple[str, ...]
"""A top-level field, or a section and the name of a field in it. Each is carried whole or not at all."""

FITTED = ("topology", "shards", "engine", "memory.maxmemory")
"""These follow from the data and the topology of the new stack."""
OF_THE_OLD_STACK = {
    "network.subnet": "both stacks run at the same time, and each needs its own",
    "network.port_base": "both stacks run at the same time, and each needs its own",
    "data.adopt_owner": "the new stack has new volumes",
    "change.accept_loss": "it was given for the old stack",
    "restore_from": "the new stack gets its data from the migration",
    "standby_of": "a standby cannot be the target of a migration",
}


def with_fields_of(old: Spec, fitted: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
    """Add to `fitted` every field of `old` that the new stack can have. Also returns a note about each other one."""
    carried: dict[Field, Any] = {}
    notes = []
    for field, value in _declared_fields(old):
        if reason := _why_not_carried(field, value, fitted["topology"]):
            notes.append(f"left out: {'.'.join(field)}, because {reason}")
        else:
            carried[field] = value

    while refused := _first_refused(fitted, carried):
        problem, fields = refused
        paths = ", ".join(".".join(field) for field in fields)
        notes.append(f"left out: {problem}" if paths == problem.path else f"left out: {paths}, because {problem}")
        for field in fields:
            del carried[field]

    if ("backup", "repository") in carried:
        notes.append(
            "backup.repository is that of the old stack, whose password the new one lacks; name a place of its own before `up`"
        )
    return _together(fitted, carried), notes


def _declared_fields(spec: Spec) -> Iterator[tuple[Field, Any]]:
    for name, value in _without_defaults(spec).items():
        if name in FITTED:
            continue
        if not isinstance(value, dict) or name in OF_THE_OLD_STACK:
            yield (name,), value
            continue
        if all_fields()[name].default is None:
            yield (name,), {}  # the section itself turns its feature on
        for inner, item in value.items():
            path = f"{name}.{inner}"
            if path not in FITTED and item not in (None, {}):
                is_bytes = path in all_fields() and is_size(all_fields()[path])
                yield (name, inner), write_bytes(item) if is_bytes else item

    server = release(spec.engine.name, spec.engine.version)
    if spec.engine.image and spec.engine.image not in (official_image(server), built_image(server)):
        yield ("engine", "image"), spec.engine.image
    if spec.engine.user:
        yield ("engine", "user"), spec.engine.user


def _without_defaults(spec: Spec) -> dict[str, Any]:
    """A stored spec has every field. Some defaults depend on other fields, and the new stack must derive its own."""
    fields = spec.model_dump(mode="json", exclude_defaults=True)
    stored = spec.as_data()
    memory = {"maxmemory": spec.memory.maxmemory, "eviction": spec.memory.eviction}
    sentinel = {"count": spec.sentinel.count, "down_after_seconds": spec.sentinel.down_after_seconds}
    causes = {"topology": spec.topology, "replicas": spec.replicas, "sentinel": sentinel, "memory": memory}
    derived = Spec.model_validate(causes).as_data()
    if stored["sentinel"]["quorum"] == derived["sentinel"]["quorum"]:
        fields.get("sentinel", {}).pop("quorum", None)
    if "backup" in fields:
        fields["backup"]["schedule"] = spec.backup.schedule or NEVER
    for section in ("memory", "replication"):
        fields.pop(section, None)
        if own := {name: value for name, value in stored[section].items() if value != derived[section][name]}:
            fields[section] = own
    return fields


def _why_not_carried(field: Field, value: Any, topology: str) -> str | None:
    if field == ("monitoring", "alertmanager") or (field[0] == "monitoring" and HIDDEN in str(value)):
        store = Remedy.PULUMI(None, "config", "set", "--secret", Blank("FIELD"), "--stack", Blank("NAME"))
        return f"it has a secret; copy it from the old spec, and store each secret with `{store.command()}`"
    if field[0] == "passwords" and not value.keys() & {"file", "env"}:
        return "its password is in the Pulumi settings or the program of the old stack"
    if field == ("parameters", "databases") and topology == "cluster":
        return "a cluster has one database"
    return OF_THE_OLD_STACK.get(".".join(field))


def _first_refused(fitted: Mapping[str, Any], carried: Mapping[Field, Any]) -> tuple[SpecFinding, list[Field]] | None:
    """A problem of the new spec, and the carried fields that cause it."""
    for problem in parse_spec(yaml.safe_dump(_together(fitted, carried))).findings.problems:
        for path in (problem.path, *problem.about):
            if fields := [field for field in carried if _is_affected(field, path)]:
                return problem, fields
    return None


def _is_affected(field: Field, path: str) -> bool:
    own = ".".join(field)
    is_inside = len(field) > 1 and path.startswith((f"{own}.", f"{own}["))
    return own == path or own.startswith(f"{path}.") or is_inside


def _together(fitted: Mapping[str, Any], carried: Mapping[Field, Any]) -> dict[str, Any]:
    data = copy.deepcopy(dict(fitted))
    for field, value in carried.items():
        match field:
            case (section, name):
                data[section] = {**data.get(section, {}), name: value}
            case (name,):
                data[name] = value
    return data
