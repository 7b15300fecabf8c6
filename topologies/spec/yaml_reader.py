"""Reads YAML by the rules of its version 1.2, and remembers in which line each field is.

So `no`, `0700` and `1:30` stay what they look like. A field that is text stays text: `version: 8.0` means "8.0". Only plain
values, lists and mappings are accepted. As in a Compose file, `<<:` merges mappings, and top-level `x-` fields only hold anchors.
"""

import re
from dataclasses import dataclass, field
from typing import Any

import yaml

from topologies.errors import InvalidInput
from topologies.spec.error_messages import path_of
from topologies.spec.field_paths import is_text_field
from topologies.spec.problems import NO_VALUE, SpecFinding, refuse

MOST_VALUES = 20_000
"""More than any spec has. Aliases can make a small file huge."""

_TAG = "tag:yaml.org,2002:"
_BOOL = {"true": True, "false": False}
_MERGE = "<<"
_NULL = object()
EXTENSION = "x-"
_PASTED = (
    ("\t", "replace the tab in line {} with spaces"),
    ("[\u00a0\u2007\u202f]", "replace the no-break space in line {} with a normal one"),
    ("^```", "remove the Markdown fence in line {}"),
    (r"^\s*[\w.-]+:\w+\s*$", "put a space after the colon in line {}"),
)


class _TooManyValues(Exception):
    pass


class _Loader(yaml.SafeLoader):
    """Recognises plain values as YAML 1.2 does, and schedules without quotes, which YAML refuses: `@daily`, `*/5 * * * *`."""

    yaml_implicit_resolvers = {}  # noqa: RUF012 - PyYAML's own class attribute
    _nodes = 0

    def compose_node(self, parent: yaml.Node | None, index: yaml.Node | int | None) -> yaml.Node:
        self._nodes += 1
        if self._nodes > 2 * MOST_VALUES:  # names are nodes, too
            raise _TooManyValues
        return super().compose_node(parent, index)

    def check_plain(self) -> bool:
        return self.peek() == "@" or bool(super().check_plain())

    def fetch_alias(self) -> None:
        if self.peek(1) in " /":
            self.fetch_plain()
        else:
            super().fetch_alias()


for _name, _pattern, _first in (
    ("null", r"~|null|Null|NULL|", ["~", "n", "N", ""]),
    ("bool", r"true|True|TRUE|false|False|FALSE", list("tTfF")),
    ("int", r"[-+]?[0-9]{1,300}", list("-+0123456789")),
    ("float", r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?", list("-+.0123456789")),
    ("float", r"[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN)", list("-+.")),
):
    _Loader.add_implicit_resolver(_TAG + _name, re.compile(f"^(?:{_pattern})$"), _first)


@dataclass
class YamlDocument:
    """One document: its data, the line of each field by path, and what is wrong with single fields.

    `nulls` are the fields whose value is `null` or `~`, and `blanks` those with nothing after the colon. Both are None in `data`.
    """

    data: Any = None
    lines: dict[str, str] = field(default_factory=dict)
    problems: list[SpecFinding] = field(default_factory=list)
    nulls: list[tuple[str, ...]] = field(default_factory=list)
    blanks: list[tuple[str, ...]] = field(default_factory=list)


def read_yaml(text: str, source: str, path: tuple[str, ...] = ()) -> YamlDocument:
    """Read one document, whose data belongs at `path` of a spec. Raises InvalidInput that names the `source` and the place."""
    reader = _Reader()
    try:
        reader.document.data = reader.read(_compose(text, source), path)
    except RecursionError:
        raise InvalidInput(f"{source} refers to itself by an alias (*name); write the values out") from None
    except _TooManyValues:
        raise InvalidInput(f"{source} has more than the limit of {MOST_VALUES} values; does it use aliases (*name)?") from None
    document = reader.document
    document.data = _without_marks(document.data, path, document)
    return document


def _without_marks(value: Any, path: tuple[str, ...], document: YamlDocument) -> Any:
    """Replace each `_NULL` with None, and note the nulls and blanks. Only now is it known which ones a `<<:` has left."""
    if isinstance(value, dict):
        return {name: _without_marks(item, (*path, name), document) for name, item in value.items()}
    if isinstance(value, list):
        return [_without_marks(item, path, YamlDocument()) for item in value]
    if value is _NULL:
        document.nulls.append(path)
        return None
    if value is None:
        document.blanks.append(path)
    return value


def _compose(text: str, source: str) -> yaml.Node | None:
    try:
        return yaml.compose(text, _Loader)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        place = f" in line {mark.line + 1}, column {mark.column + 1}" if mark else ""
        what = " ".join(part for part in (error.context, error.problem) if part)
        raise InvalidInput(f"{source} is not YAML{place}: {what}; {_remedy(text)}") from None
    except yaml.YAMLError as error:
        raise InvalidInput(f"{source} is not YAML: {' '.join(str(error).split())}; save it as plain UTF-8 text") from None
    except RecursionError:
        raise InvalidInput(f"{source} is nested too deeply; write it flat") from None


def _remedy(text: str) -> str:
    """What helps against a syntax error. Pasted text often has a cause that is hard to see, in a line before the error."""
    for number, line in enumerate(text.splitlines(), start=1):
        code = line.partition("#")[0]
        for pattern, remedy in _PASTED:
            if re.search(pattern, code):
                return remedy.format(number)
    return "check indentation, colons and quotes there"


class _Reader:
    """Turns YAML nodes into plain data."""

    def __init__(self) -> None:
        self.document = YamlDocument()
        self.count = 0

    def read(self, node: yaml.Node | None, path: tuple[str, ...]) -> Any:
        self.count += 1
        if self.count > MOST_VALUES:
            raise _TooManyValues
        if isinstance(node, yaml.MappingNode):
            return self._mapping(node, path)
        if isinstance(node, yaml.SequenceNode):
            return [self.read(item, path) for item in node.value]
        return self._scalar(node, path) if isinstance(node, yaml.ScalarNode) else None

    def _mapping(self, node: yaml.MappingNode, path: tuple[str, ...]) -> dict[str, Any]:
        found: dict[str, Any] = {}
        first_lines: dict[str, int] = {}
        merges: list[yaml.Node] = []
        for key, value in node.value:
            name = key.value if isinstance(key, yaml.ScalarNode) else "?"
            if name == _MERGE:
                merges += value.value if isinstance(value, yaml.SequenceNode) else [value]
                continue
            if not path and name.startswith(EXTENSION):
                continue
            inner, line = (*path, name), key.start_mark.line + 1
            if name in found:
                self._refuse(inner, f"is given twice, in lines {first_lines[name]} and {line}", "keep one")
            self.document.lines.setdefault(path_of(inner), f"line {line}")
            first_lines.setdefault(name, line)
            found[name] = self.read(value, inner)
        for merge in merges:
            if isinstance(merge, yaml.MappingNode):
                found |= {name: value for name, value in self.read(merge, path).items() if name not in found}
            else:
                self._refuse(path, f"has a {_MERGE} that names no mapping", f"write {_MERGE}: *name for a mapping marked &name")
        return found

    def _scalar(self, node: yaml.ScalarNode, path: tuple[str, ...]) -> Any:
        kind, text = node.tag.removeprefix(_TAG), str(node.value)
        if path[:1] == ("users",) and _has_anchor(node):
            self._refuse(path, "begins with &, which YAML takes for the name of an anchor", "put quotes around the rules")
        if kind == "null":
            return _NULL if text else None
        if kind in ("bool", "int", "float") and not is_text_field(path):
            return _value(kind, text.lower())
        if kind not in ("str", "bool", "int", "float"):
            self._refuse(path, f"has the YAML tag {node.tag.replace(_TAG, '!!')}", "write a plain value")
        return text

    def _refuse(self, path: tuple[str, ...], reason: str, remedy: str) -> None:
        self.document.problems.append(refuse(path_of(path) or "the spec", NO_VALUE, reason, remedy))


def _value(kind: str, text: str) -> bool | int | float:
    if kind == "bool":
        return _BOOL[text]
    return int(text) if kind == "int" else float(text.replace(".inf", "inf").replace(".nan", "nan"))


def _has_anchor(node: yaml.ScalarNode) -> bool:
    text, start = node.start_mark.buffer or "", node.start_mark.pointer or 0
    return text[start : start + 1] == "&"
