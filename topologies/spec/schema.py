"""The JSON schema of a spec, for editors, and typed arguments for Python programs.

`python -m topologies.spec.schema` writes configs/spec.schema.json and topologies/spec/arguments.py.

It has fields, types, ranges and choices; what depends on several fields is checked in `checks/`.
"""

import json
from typing import Any

from topologies.paths import PACKAGE, PROJECT_FOLDER
from topologies.spec.arguments_text import arguments_text
from topologies.spec.durations import DURATION_PATTERN, SHORT_PATTERN
from topologies.spec.field_paths import EXTENDS
from topologies.spec.fields.stack import Spec
from topologies.spec.spellings import SHORTHANDS, UNIT_SECONDS
from topologies.spec.yaml_reader import EXTENSION

SCHEMA_FILE = PROJECT_FOLDER / "configs" / "spec.schema.json"
ARGUMENTS_FILE = PACKAGE / "spec" / "arguments.py"
NULL = {"type": "null"}


def _without_titles(value: Any) -> Any:
    """Drop the titles that pydantic derives from field names, because editors show them above the descriptions."""
    if isinstance(value, dict):
        return {key: _without_titles(item) for key, item in value.items() if not (key == "title" and isinstance(item, str))}
    return [_without_titles(item) for item in value] if isinstance(value, list) else value


def _with_durations(field: Any) -> Any:
    """The schema of a field that holds a time, with `1h30m` allowed wherever a number or a stored duration is."""
    if isinstance(field, list):
        return [_with_durations(item) for item in field]
    if not isinstance(field, dict):
        return field
    if field.get("pattern") == SHORT_PATTERN:
        return field | {"pattern": DURATION_PATTERN}
    if field.get("type") in ("number", "integer"):  # its limits apply to numbers only
        kinds = [{"type": field["type"]}, {"type": "string", "pattern": DURATION_PATTERN}]
        return {key: item for key, item in field.items() if key != "type"} | {"anyOf": kinds}
    return {key: _with_durations(item) for key, item in field.items()}


def _allow_other_spellings(schema: dict[str, Any]) -> None:
    """Add the durations and shorthands of `spellings.py`, so that editors and type checkers accept them."""
    for section_name, section in schema["$defs"].items():
        for name, field in section["properties"].items():
            if section_name in ("Objectives", "RotationSettings") or name.rpartition("_")[2] in UNIT_SECONDS:
                section["properties"][name] = _with_durations(field)
    for name, main_field in SHORTHANDS.items():
        field = schema["properties"][name]
        if reference := field.pop("$ref", None):
            section = schema["$defs"][reference.rpartition("/")[2]]
            words = {"enum": section["properties"][main_field]["enum"], "type": "string"}
            field |= {"anyOf": [{"$ref": reference}, words], "description": f"a section, or only its {main_field}"}
    schema["patternProperties"] = {f"^{EXTENSION}": {"description": "ignored; a place for YAML anchors"}}


def json_schema() -> dict[str, Any]:
    """The schema of a whole spec."""
    schema = _without_titles(Spec.model_json_schema(mode="validation"))
    _allow_other_spellings(schema)
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", "title": "Spec of a Redis topology", **schema}


def file_schema() -> dict[str, Any]:
    """The schema of one file, which may be a base or extend one: no field is required, and each may be `null`."""
    schema = json_schema()
    for section in (schema, *schema["$defs"].values()):
        section.pop("required", None)
        section["properties"] = {name: _or_null(field) for name, field in section["properties"].items()}
    extends = {"type": "string", "description": "another spec file, relative to this one, whose fields this one changes"}
    schema["properties"] = {EXTENDS: extends, **schema["properties"]}
    return schema


def _or_null(field: dict[str, Any]) -> dict[str, Any]:
    """The schema of a field with `null` allowed for it, and for its entries if it is a mapping."""
    notes = {key: item for key, item in field.items() if key in ("description", "default")}
    value = {key: item for key, item in field.items() if key not in notes}
    if isinstance(value.get("additionalProperties"), dict):
        value["additionalProperties"] = _or_null(value["additionalProperties"])
    kinds = value["anyOf"] if value.keys() == {"anyOf"} else [value]
    return {"anyOf": kinds if NULL in kinds else [*kinds, NULL], **notes}


def schema_text() -> str:
    """The schema as it is committed."""
    return json.dumps(file_schema(), indent=2) + "\n"


if __name__ == "__main__":
    SCHEMA_FILE.write_text(schema_text())
    ARGUMENTS_FILE.write_text(arguments_text(json_schema()))
