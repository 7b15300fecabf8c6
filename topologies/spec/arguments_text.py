"""Writes `arguments.py`: the fields of a spec as typed arguments for Python programs, from the JSON schema."""

import textwrap
from collections.abc import Iterator, Mapping
from typing import Any

TOPOLOGIES = ("standalone", "replication", "sentinel", "cluster")
ONLY_IN: Mapping[str, tuple[str, ...]] = {
    "shards": ("cluster",),
    "cluster": ("cluster",),
    "sentinel": ("sentinel",),
    "endpoint": ("replication", "sentinel"),
    "standby_of": ("standalone", "replication", "sentinel"),
    "replicas": ("replication", "sentinel", "cluster"),
    "replication": ("replication", "sentinel", "cluster"),
}
"""Top-level fields that apply to some topologies only."""
OF_THE_COMPONENT = ("topology", "passwords")
"""Fields that the components declare themselves: one is their class, and the other takes Pulumi's outputs, too."""
HEADER = '''"""The fields of a spec as typed arguments. Written by `make generate`; do not edit."""

# fmt: off
# ruff: noqa: E501
from collections.abc import Mapping, Sequence
from typing import Literal, Required, TypedDict
'''
SIMPLE = {"string": "str", "integer": "int", "number": "float", "boolean": "bool", "null": "None"}


def arguments_text(schema: Mapping[str, Any]) -> str:
    """The module with one TypedDict per section, and one per topology."""
    sections = {_class_name(name): section for name, section in schema["$defs"].items()}
    fields = {name: field for name, field in schema["properties"].items() if name not in OF_THE_COMPONENT}
    common = {name: field for name, field in fields.items() if name not in ONLY_IN}
    parts = [HEADER, *(_typed_dict(name, "TypedDict", section) for name, section in _by_use(sections))]
    parts.append(_typed_dict("CommonArgs", "TypedDict", {"description": "Arguments of every topology.", "properties": common}))
    for topology in TOPOLOGIES:
        own = {name: fields[name] for name, topologies in ONLY_IN.items() if topology in topologies}
        described = {"description": f"Arguments of {topology.capitalize()}.", "properties": own}
        parts.append(_typed_dict(f"{topology.capitalize()}TopologyArgs", "CommonArgs", described))
    return "\n\n".join(parts)


def _class_name(definition: str) -> str:
    return f"{definition.removesuffix('Spec')}Args"


def _by_use(sections: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield the sections in dependency order."""
    done: set[str] = set()

    def visit(name: str) -> Iterator[tuple[str, Any]]:
        if name in done:
            return
        done.add(name)
        for other in sections:
            if other != name and other in _all_types(sections[name]):
                yield from visit(other)
        yield name, sections[name]

    for name in sections:
        yield from visit(name)


def _all_types(section: Mapping[str, Any]) -> str:
    return " ".join(f"{_type(field)} " for field in section.get("properties", {}).values()).replace("|", " ")


def _typed_dict(name: str, base: str, section: Mapping[str, Any]) -> str:
    lines = [f"class {name}({base}, total=False):", *_doc(section.get("description", ""))]
    if section.get("properties") and section.get("description"):
        lines.append("")
    for field, described in section.get("properties", {}).items():
        kind = _type(described)
        lines.append(f"    {field}: {f'Required[{kind}]' if field in section.get('required', ()) else kind}")
        lines += _doc(described.get("description", ""))
    return "\n".join(lines) + "\n"


def _doc(text: str) -> list[str]:
    text = text.replace("\\", "\\\\").partition("\n")[0]
    return textwrap.wrap(f'"""{text}"""', 125, initial_indent="    ", subsequent_indent="    ") if text else []


def _type(schema: Mapping[str, Any]) -> str:
    """The Python type of a value that the schema allows; types of mappings and lists are covariant, so that plain data fits."""
    if "$ref" in schema:
        return _class_name(schema["$ref"].rpartition("/")[2])
    if "anyOf" in schema:
        return " | ".join(dict.fromkeys(_type(one) for one in schema["anyOf"]))
    if "const" in schema or "enum" in schema:
        words = schema.get("enum", [schema.get("const")])
        return f"Literal[{', '.join(_quoted(word) for word in words)}]"
    if schema.get("type") == "array":
        items = schema.get("items") or {"anyOf": schema.get("prefixItems", [{"type": "string"}])}
        return f"Sequence[{_type(items)}]"
    if schema.get("type") == "object":
        values = schema.get("additionalProperties", True)
        keys = _type(schema.get("propertyNames", {"type": "string"}))
        return f"Mapping[{keys}, {'object' if values is True else _type(values)}]"
    return SIMPLE[schema["type"]]


def _quoted(word: object) -> str:
    return f'"{word}"' if isinstance(word, str) else repr(word)
