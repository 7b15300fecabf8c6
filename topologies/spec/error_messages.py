"""Turns pydantic's errors into sentences: the value, why it cannot work, and what to write instead."""

from collections.abc import Iterable, Mapping
from typing import Any

from pydantic.fields import FieldInfo
from pydantic_core import ErrorDetails

from topologies.remedies import guide
from topologies.spec.field_paths import (
    EXTENDS,
    FREE_SECTIONS,
    all_fields,
    bounds,
    choices,
    general_path,
    listed,
    may_be_secret,
    names_in,
    near,
    takes,
)
from topologies.spec.problems import HIDDEN, NO_VALUE, SpecFinding, show
from topologies.spec.spellings import as_flag, time_unit

MISSING = "is missing"
"""The reason of a finding about a required field."""
SAVE_POINTS = "write save points as [seconds, changes], for example [[3600, 1], [60, 10000]]"
_PATTERNS = {
    "engine.version": ("must be major.minor", 'write for example version: "8.8"'),
    "hosts.NAME.docker": ("must name how the engine is reached", "write for example ssh://deploy@10.0.0.1"),
    "sentinel.service": ("may hold letters, digits, dots, hyphens and underscores alone", "use a name such as main"),
}
_SINGLE_VALUES = {
    "parameters": ("but a server parameter has a single value", "write text, a number, true or false"),
    "users": ("but must be the ACL rules of that user", 'write for example "~report:* +@read +@connection"'),
}
_PASSWORD_SOURCE = (
    "but must name one place where the password is, because a spec holds no secret",
    "write for example passwords: {app: {file: app.password}}, or {env: NAME} or {config: NAMESPACE:NAME} for a user",
)
_OF_COMPOSE_NETWORKS = ("name", "external")
"""What people write to put a stack into the network of their Compose project."""
_KEY = "[key]"
"""Last part of an error's location when it is about the name of a field, not its value."""
_NOT_OURS = "default_factory_not_called"
"""A default that depends on a wrong field, which has a sentence of its own."""


def path_of(location: Iterable[int | str]) -> str:
    """('persistence', 'rdb', 'save', 0) -> 'persistence.rdb.save[0]'."""
    text = ""
    for part in location:
        name = part if isinstance(part, int) else show(part)
        text += f"[{name}]" if isinstance(part, int) else f".{name}" if text else str(name)
    return text


def field_path(location: tuple[int | str, ...]) -> str:
    """The field of the spec with the error, without list positions and the parts that pydantic adds for unions."""
    if location and location[0] in FREE_SECTIONS:
        return path_of(location[:2])
    known = all_fields()
    length = len(location)
    while length > 1 and general_path(path_of(location[:length])) not in known:
        length -= 1
    return path_of(location[:length])


def _options(path: str, info: FieldInfo) -> str:
    """What to write instead."""
    if words := choices(info):
        return f"use {listed(('seconds (0 or more)', *words) if takes(info, int, float) else words)}"
    if path.startswith("persistence.rdb.save"):
        return SAVE_POINTS
    if path in ("memory.maxmemory", "replication.backlog", "replication.replica_buffer"):
        return "write for example 256mb or 2gb"
    if limits := bounds(info):
        return f"use {limits}"
    return f"see {general_path(path)} in {guide('spec')}"


def _kind(path: str, info: FieldInfo, error: str) -> str:
    """Why a value of the wrong type, or outside the range, cannot work."""
    if choices(info) and not error.startswith(("greater_than", "less_than")):
        return "which is not possible here"
    if path.startswith("persistence.rdb.save"):
        return "but is not a pair of whole numbers from 1 up" if path.endswith("]") else "but must be a list of save points"
    if error.startswith(("greater_than", "less_than")):
        return "which is out of range"
    for start, kind in (("int", "a whole number"), ("float", "a number"), ("finite", "a number"), ("bool", "true or false")):
        if error.startswith(start):
            return f"but must be {kind}"
    return "but must be text"


def _unknown(location: tuple[int | str, ...]) -> SpecFinding:
    section, name = path_of(location[:-1]), str(location[-1])
    known = names_in(section)
    where = f"a field of {section}" if section else "a field of a spec"
    meant = near(name, known if section or name == EXTENDS else (*known, EXTENDS))
    if section == "network" and name in _OF_COMPOSE_NETWORKS:
        remedy = f"a stack has a network of its own; to use it from a Compose project, see {guide('compose')}"
    elif meant:
        remedy = f"did you mean {meant}?"
    elif elsewhere := [path for path in all_fields() if path.rpartition(".")[2] == name]:
        remedy = f"did you mean {listed(elsewhere)}?"
    else:
        remedy = f"use {listed(known)}"
    return SpecFinding(path_of(location), NO_VALUE, f"is not {where}", remedy)


def explain(errors: Iterable[ErrorDetails], data: Mapping[str, Any]) -> tuple[SpecFinding, ...]:
    """One finding per refused field of `data`, in the order of the errors."""
    found: dict[str, SpecFinding] = {}
    for error in errors:
        if error["type"] == _NOT_OURS:
            continue
        if error["loc"][:1] == ("passwords",) and len(error["loc"]) <= 2:  # the value may be the password itself
            finding = SpecFinding(path_of(error["loc"]), HIDDEN, *_PASSWORD_SOURCE)
        else:
            finding = _explain(error, data)
        found.setdefault(finding.path, finding)
    return tuple(found.values())


def _explain(error: ErrorDetails, data: Mapping[str, Any]) -> SpecFinding:
    location, kind, value = error["loc"], error["type"], error["input"]
    if kind == "extra_forbidden":
        return _unknown(location)
    if location and location[-1] == _KEY and location[0] not in FREE_SECTIONS:
        return _unknown(location[:-1])
    field = field_path(location)
    info = all_fields().get(general_path(field))
    if len(location) > 1 and location[0] in _SINGLE_VALUES:
        return SpecFinding(field, value, *_SINGLE_VALUES[str(location[0])])
    if info is None:
        return SpecFinding(path_of(location) or "spec", value, f"which is refused: {error['msg']}", f"see {guide('spec')}")
    if kind == "missing" and field == path_of(location):
        return SpecFinding(field, NO_VALUE, MISSING, _options(field, info))
    shown, value = _outermost(location, field, value, data)
    return SpecFinding(shown, HIDDEN if may_be_secret(field) else value, *_judgement(error, field, info, shown))


def _judgement(error: ErrorDetails, field: str, info: FieldInfo, shown: str) -> tuple[str, str]:
    """Reason and remedy for a value of a known field."""
    kind, value = error["type"], error["input"]
    if kind in ("model_type", "model_attributes_type", "dict_type", "mapping_type"):
        inside = names_in(field)
        remedy = f"write its fields below it, for example {field}.{inside[0]}" if inside else "write name: value below it"
        return "but is a section of several fields", remedy
    if kind == "value_error":
        context: Mapping[str, Any] = error.get("ctx", {})
        reason, _, remedy = str(context["error"]).partition("; ")
        return f"which {reason}", remedy
    if kind == "string_pattern_mismatch" and general_path(field) in _PATTERNS:
        reason, remedy = _PATTERNS[general_path(field)]
        return f"but {reason}", remedy
    if ambiguous := _ambiguity(value, general_path(field), info):
        return ambiguous
    meant = near(value, choices(info)) if isinstance(value, str) else ""
    return _kind(shown, info, kind), f"did you mean {meant}?" if meant else _options(field, info)


def _ambiguity(value: Any, field: str, info: FieldInfo) -> tuple[str, str] | None:
    """Reason and remedy for text that has several meanings, where a guess could be the opposite of what was meant."""
    if not isinstance(value, str):
        return None
    if choices(info) and as_flag(value) is not None:
        return "but this field is a choice, not a switch", _options(field, info)
    if field.startswith("rotation."):
        reason = "but has no unit" if value.isdecimal() else "which is not a time in known units"
        return reason, "write a number and s, m, h or d, for example 1h or 90d"
    if (unit := time_unit(field)) and (value[:1].isdigit() or not choices(info)):
        return "which is not a time", f"write a number of {unit}, or a time in ms, s, m, h or d such as 30s or 1h30m"
    return None


def _outermost(location: tuple[int | str, ...], field: str, value: Any, data: Mapping[str, Any]) -> tuple[str, Any]:
    """Path and value to show: the wrong pair of a list of save points, otherwise the whole field."""
    position = next((index for index, part in enumerate(location) if isinstance(part, int)), None)
    if position is None:
        return field, value
    found: Any = data
    for part in location[: position + 1]:
        found = found[part]
    return f"{field}[{location[position]}]", found
