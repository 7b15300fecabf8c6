"""Single fields of a spec that are set elsewhere, by `up --set persistence.aof.fsync=always` or `pulumi config set`."""

import copy
import json
from collections.abc import Iterator, Mapping
from typing import Any

from topologies.errors import InvalidInput
from topologies.remedies import Remedy
from topologies.spec.error_messages import path_of
from topologies.spec.field_paths import FREE_SECTIONS, all_fields, general_path, listed, may_be_secret, names_in, near
from topologies.spec.merging import merge, remove
from topologies.spec.problems import HIDDEN, NO_VALUE, SpecFinding, show
from topologies.spec.spellings import standard_spelling
from topologies.spec.yaml_reader import YamlDocument, read_yaml

PLACE = "pulumi config"


def apply_overrides(document: YamlDocument, overrides: Mapping[str, str]) -> None:
    """Put overrides (field path -> YAML) into the data of a spec; adds to its problems what is wrong with them."""
    for name in sorted(overrides, key=lambda name: (name.count("."), name)):  # a section before its fields
        document.problems += _apply(document, name, overrides[name])


def overridden(document: YamlDocument, overrides: Mapping[str, str]) -> YamlDocument:
    """A copy of a document with the overrides in it."""
    changed = YamlDocument(copy.deepcopy(document.data), dict(document.lines), list(document.problems))
    apply_overrides(changed, overrides)
    return changed


def describe_overrides(stack: str, overrides: Mapping[str, str], spec: YamlDocument) -> str:
    """List the overrides, each with the values of `spec` that it hides: an edit of those changes nothing."""
    lines = []
    for name, text in sorted(overrides.items()):
        hidden = ", ".join(_hidden_values(spec, name, text))
        override = f"{name}={HIDDEN if may_be_secret(name) else text}"
        lines.append(f"{override} hides {hidden}" if hidden else override)
    unset = Remedy.UP(stack, "--unset", min(overrides))
    return "\n  ".join((f"set over the spec of stack {stack}:", *lines, f"to end that: {unset.command()}"))


def _hidden_values(spec: YamlDocument, name: str, text: str) -> Iterator[str]:
    remaining = dict(_values(overridden(spec, {name: text}).data))
    for path, value in _values(spec.data):
        is_filled = value == {} and any(other.startswith(f"{path}.") for other in remaining)
        if remaining.get(path) != value and not is_filled:
            yield f"{path}: {HIDDEN if may_be_secret(path) else show(value)}"


def _values(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    """The path and the value of each field. An empty section is a value, and so is a secret that has fields of its own."""
    field = ".".join(path)
    is_free_secret = bool(path) and may_be_secret(field) and not names_in(field)
    if isinstance(value, dict) and value and not is_free_secret:
        for name, inner in value.items():
            yield from _values(inner, (*path, str(name)))
    else:
        yield field, value


def _apply(document: YamlDocument, name: str, text: str) -> Iterator[SpecFinding]:
    parts = _path(name)
    if parts[0] == "hosts" and parts[2:] == ("drained",) and parts[1] not in (document.data.get("hosts") or {}):
        return  # `redis-topologies hosts drain` has left it, and the host was removed from the file since
    in_free_section = parts[0] in FREE_SECTIONS and len(parts) == 2
    if general_path(path_of(parts)) not in all_fields() and not in_free_section:
        yield _unknown(name)
        return
    if parts[0] == "users" and in_free_section and text != "null":
        text = json.dumps(text)  # ACL rules are text, though & and * have a meaning in YAML
    try:
        value = read_yaml(text, f"the override {name}", parts)
    except InvalidInput as error:
        yield SpecFinding(name, text, f"but {error!s}", "quote it", where=PLACE)
        return
    yield from value.problems
    if parts in value.nulls:
        remove(document, parts)
        return
    section = document.data
    for part in parts[:-1]:
        section = {} if section.get(part) is None else section[part]
        if not isinstance(section, dict):
            return  # the section itself is wrong, which is reported with it
    data = standard_spelling(value.data, parts)
    for part in reversed(parts):
        data = {part: data}
    lines = dict.fromkeys((path_of(parts), *value.lines), PLACE)
    merge(document, YamlDocument(data, lines, nulls=value.nulls))


def _path(name: str) -> tuple[str, ...]:
    """The path of an override; names of server parameters and users may contain dots."""
    head, _, rest = name.partition(".")
    return (head, rest) if head in FREE_SECTIONS and rest else tuple(name.split("."))


def _unknown(name: str) -> SpecFinding:
    known = [path for path in all_fields() if path not in FREE_SECTIONS]
    section, _, last = name.rpartition(".")
    inside = names_in(section) if section else ()
    same_end = [path for path in known if path.rpartition(".")[2] == last]
    if meant := near(last, inside):
        remedy = f"did you mean {section}.{meant}?"
    elif inside:
        remedy = f"use {listed(inside)} in {section}"
    elif meant := near(name, known):
        remedy = f"did you mean {meant}?"
    else:
        remedy = f"did you mean {listed(same_end)}?" if same_end else f"use {listed(names_in(''))}"
    return SpecFinding(path_of(_path(name)), NO_VALUE, "is not a field of a spec", remedy, where=PLACE)
