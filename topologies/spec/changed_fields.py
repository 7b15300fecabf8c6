"""The fields in which two specs differ, with their values as a person writes them. Pure."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel

from topologies.spec.field_paths import is_size
from topologies.spec.fields.stack import Spec
from topologies.util.byte_sizes import write_bytes


@dataclass(frozen=True)
class ChangedField:
    path: str
    old: str
    new: str


def changed_fields(deployed: Spec, declared: Spec) -> list[ChangedField]:
    """A field of the engine that `declared` leaves open keeps its value. Secrets are masked, so their changes do not show."""
    before, after = dict(_values(_with_counts(deployed))), dict(_values(_with_counts(declared)))
    changes: list[ChangedField] = []
    for path in {**after, **before}:
        old, new = before.get(path, "unset"), after.get(path, "unset")
        if old == new or (path.startswith("engine.") and _keeps_engine(path, deployed, declared)):
            continue
        if not any(path.startswith(f"{section.path}.") for section in changes):  # a new section is one change
            changes.append(ChangedField(path, old, new))
    return changes


def _with_counts(spec: Spec) -> Spec:
    """The spec with the numbers of shards and replicas that it leaves to its topology."""
    shards = spec.shard_count if spec.topology == "cluster" else None
    return spec.model_copy(update={"shards": shards, "replicas": spec.replica_count})


def _keeps_engine(path: str, deployed: Spec, declared: Spec) -> bool:
    engine = declared.engine
    match path.removeprefix("engine."):
        case "name":
            return bool(engine.image)
        case "version":
            return bool(engine.image) or engine.allows(deployed.engine.version)
        case "user":
            return False
        case "image":
            return not engine.image
        case "modules":  # the deployed spec has paths in place of their names
            return engine.modules is None or bool(engine.modules) == bool(deployed.engine.modules)
        case _:
            return True


def _values(model: BaseModel, prefix: str = "") -> Iterator[tuple[str, str]]:
    """The path and the text of each field that has a value. A section that is present is `on`."""
    dumped = model.model_dump(mode="json")
    for name, field in type(model).model_fields.items():
        value, path = getattr(model, name), f"{prefix}{name}"
        if isinstance(value, BaseModel) and isinstance(dumped.get(name), dict):
            yield path, "on"
            yield from _values(value, f"{path}.")
        elif isinstance(value, int) and is_size(field):
            yield path, write_bytes(value)
        else:
            yield from _plain_values(dumped.get(name), path)


def _plain_values(value: Any, path: str) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _plain_values(item, f"{path}.{key}")
    elif isinstance(value, float):
        yield path, f"{value:g}"
    elif value is not None:
        yield path, value if value and isinstance(value, str) else json.dumps(value)
