"""Writes docs/guide/spec.md from the models of a spec: make generate

In the template, `{{ memory restart }}` stands for the reference of these top-level fields. A description that ends with
`; default: …` says what holds where the model has no default, or where it depends on other fields.
"""

import inspect
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from string import Template
from typing import Any, get_args

from annotated_types import Ge
from pydantic import SecretStr
from pydantic.fields import FieldInfo

from toolchain.manual.markdown import table
from topologies.paths import PROJECT_FOLDER
from topologies.spec.checks.memory import MIN_MAXMEMORY_BYTES
from topologies.spec.checks.sentinel import MIN_TIMEOUT_SECONDS
from topologies.spec.checks.shape import MIN_SHARDS
from topologies.spec.field_paths import (
    ANY_NAME,
    FREE_SECTIONS,
    all_fields,
    bounds,
    by_word,
    choices,
    is_section,
    is_size,
    section_of,
    takes,
)
from topologies.spec.fields.stack import MAX_SECONDS, Spec, TopologyName
from topologies.spec.ports_and_subnets import MAX_SHARDS
from topologies.spec.spellings import time_unit
from topologies.util.byte_sizes import write_bytes

PAGE = PROJECT_FOLDER / "docs" / "guide" / "spec.md"
TEMPLATE = Path(__file__).with_name("spec.md.in")
FIELDS = re.compile(r"^\{\{ ([a-z_ ]+) \}\}$", re.MULTILINE)
DEFAULT = "; default: "
NO_DEFAULT = "–"
CHECKED_RANGES: Mapping[str, str] = {
    "shards": f"{MIN_SHARDS} to {MAX_SHARDS}",
    "memory.maxmemory": f"{write_bytes(MIN_MAXMEMORY_BYTES)} or more",
    "sentinel.down_after_seconds": f"{MIN_TIMEOUT_SECONDS} to {MAX_SECONDS}",
    "cluster.node_timeout_seconds": f"{MIN_TIMEOUT_SECONDS} to {MAX_SECONDS}",
}
"""Fields of which `spec/checks/` allows less than the model."""


def constraints(info: FieldInfo) -> list[Any]:
    """Limits and validators of a field, with those of each type in a union."""
    return [*info.metadata, *(found for part in get_args(info.annotation) for found in FieldInfo.from_annotation(part).metadata)]


def kind(path: str, info: FieldInfo) -> str:
    """The type of a field in the words of the page; empty for one that takes only fixed words."""
    if is_size(info):
        return "size"
    if time_unit(path) or path.startswith("rotation."):
        return "time"
    names = {bool: "switch", int: "integer", float: "number", SecretStr: "secret", str: "text"}
    return next((name for type_, name in names.items() if takes(info, type_)), "" if choices(info) else "list")


def allowed_range(path: str, info: FieldInfo) -> str:
    if path in CHECKED_RANGES:
        return CHECKED_RANGES[path]
    if is_size(info):
        least = max(int(str(found.ge)) for found in constraints(info) if isinstance(found, Ge))
        return f"{write_bytes(least)} or more" if least else ""
    return bounds(info)


def values(path: str, info: FieldInfo) -> str:
    if words := by_word(info):
        word = next(iter(words))
        return values(f"{path}.{word}", words[word])
    if is_section(info):
        return "section"
    return ", ".join(filter(None, (kind(path, info), allowed_range(path, info), *(f"`{word}`" for word in choices(info)))))


def model_default(info: FieldInfo) -> str:
    """The default of the model, as a spec writes it."""
    if info.is_required():
        return "required"
    if info.default_factory or info.default is None:
        return NO_DEFAULT
    if is_section(info):
        return ""
    if isinstance(info.default, bool):
        return f"`{str(info.default).lower()}`"
    if isinstance(info.default, tuple):
        return f"`{[list(pair) for pair in info.default]}`"
    return f"`{write_bytes(info.default) if is_size(info) else info.default}`"


def docstring(info: FieldInfo) -> str:
    model = section_of(info)
    return inspect.cleandoc(model.__doc__ or "") if model else ""


def rows(name: str) -> Iterator[Sequence[str]]:
    """The rows of a top-level field and of all fields in it. The docstring of a top-level section is its introduction."""
    for path, info in all_fields().items():
        description = info.description or (docstring(info) if path not in (name, f"{name}.{ANY_NAME}") else "")
        if path.partition(".")[0] == name and description and name not in FREE_SECTIONS:
            meaning, _, default = description.partition(DEFAULT)
            yield f"`{path}`", values(path, info), default or model_default(info), meaning


def introduction(name: str) -> str:
    """The docstring of a section, or the description of one that has no fields."""
    info = all_fields()[name]
    text = f"{info.description}." if name in FREE_SECTIONS else docstring(info)
    return text[:1].upper() + text[1:]


def reference(names: Sequence[str]) -> str:
    found = [row for name in names for row in rows(name)]
    fields = table(("field", "values", "default", "meaning"), found) if found else ""
    return "\n\n".join(filter(None, (*map(introduction, names), fields)))


def restart_defaults() -> str:
    def default(topology: str, policy: str) -> str:
        return f"`{Spec.model_validate({'topology': topology, 'persistence': {'policy': policy}}).restart_policy}`"

    topologies, policies = get_args(TopologyName), choices(all_fields()["persistence.policy"])
    return table(
        ("`persistence.policy`", *topologies),
        ((f"`{policy}`", *(default(topology, policy) for topology in topologies)) for policy in policies),
    )


def page() -> str:
    """The text of the page."""
    text = Template(TEMPLATE.read_text()).substitute(restart_defaults=restart_defaults())
    return FIELDS.sub(lambda found: reference(found[1].split()), text)


if __name__ == "__main__":
    PAGE.write_text(page())
