"""Lays one part of a spec over another: a file over its base, or an override over the file.

Mappings merge, other values replace, and `null` removes a field or a section, which then has its default.
"""

from typing import Any

from topologies.spec.error_messages import path_of
from topologies.spec.field_paths import all_fields, general_path, names_in
from topologies.spec.spellings import SHORTHANDS
from topologies.spec.yaml_reader import YamlDocument


def merge(below: YamlDocument, above: YamlDocument) -> None:
    """Change `below` by the fields of `above`. Both are whole specs in the standard spelling."""
    below.data = _merged(below.data, above.data, (), above.blanks)
    below.lines.update(above.lines)
    for section, field in SHORTHANDS.items():  # `persistence: rdb` gives persistence.policy
        given = above.data.get(section)
        if isinstance(given, dict) and field in given and f"{section}.{field}" not in above.lines:
            below.lines[f"{section}.{field}"] = above.lines[section]
    below.problems += above.problems
    for path in above.nulls:
        if not _is_misspelt(path):  # validation refuses it, where it would silently remove nothing
            remove(below, path)


def remove(document: YamlDocument, path: tuple[str, ...]) -> None:
    """Remove a field or a section, if the document has it."""
    section = document.data
    for name in path[:-1]:
        section = section.get(name) if isinstance(section, dict) else None
    if isinstance(section, dict):
        section.pop(path[-1], None)
    inside = f"{path_of(path)}."
    document.lines = {field: line for field, line in document.lines.items() if not field.startswith(inside)}


def _is_misspelt(path: tuple[str, ...]) -> bool:
    has_fixed_names = bool(names_in(path_of(path[:-1])))
    return has_fixed_names and general_path(path_of(path)) not in all_fields()


def _merged(old: Any, new: Any, path: tuple[str, ...], blanks: list[tuple[str, ...]]) -> Any:
    if isinstance(old, dict) and isinstance(new, dict):
        return old | {name: _merged(old.get(name), value, (*path, name), blanks) for name, value in new.items()}
    # A section whose lines are all commented out must not remove what the base has.
    return old if path in blanks else new
