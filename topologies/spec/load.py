"""Loads a spec: YAML and overrides in; a valid `Spec`, or every problem at once, out."""

import copy
import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from topologies.errors import InvalidInput
from topologies.spec.checks import check
from topologies.spec.error_messages import explain, field_path
from topologies.spec.fields.stack import Spec
from topologies.spec.overrides import apply_overrides, overridden
from topologies.spec.problems import SpecFinding, SpecFindings
from topologies.spec.spec_files import read_spec, spec_document
from topologies.spec.spellings import standard_spelling
from topologies.spec.yaml_reader import YamlDocument

ANY_STACK = "spec"
"""Name of the stack where only a file is checked."""


@dataclass(frozen=True)
class Loaded:
    """The result of loading a spec: None when it has problems."""

    spec: Spec | None
    findings: SpecFindings


def load_spec(path: Path, overrides: Mapping[str, str] | None = None, base: Path | None = None) -> Spec:
    """The spec in a file, with single fields overridden (`persistence.aof.fsync` -> `always`).

    A relative `backup.ca` is looked for in `base` first. Raises InvalidInput that lists every problem at once.
    """
    loaded = check_document(read_spec(path), overrides, base=base)
    loaded.findings.raise_if_invalid(str(path))
    if loaded.spec is None:
        raise InvalidInput(f"{path} is not a valid spec")
    return loaded.spec


def parse_spec(text: str, overrides: Mapping[str, str] | None = None, *, stack: str = ANY_STACK) -> Loaded:
    """Read and check a spec that is in no file. Raises InvalidInput when it is not YAML."""
    return check_document(spec_document(text, "the spec"), overrides, stack=stack)


def check_document(
    document: YamlDocument, overrides: Mapping[str, str] | None = None, *, stack: str = ANY_STACK, base: Path | None = None
) -> Loaded:
    """Check the fields of a spec with its overrides; one wrong field does not hide the problems of others."""
    document = overridden(document, overrides or {})
    backup = document.data.get("backup")
    if base and isinstance(backup, dict) and os.path.isfile(found := base / str(backup.get("ca"))):  # noqa: PTH113 - any text
        backup["ca"] = str(found)
    return _checked(document, stack)


def spec_from_data(data: Mapping[str, Any], source: str, stack: str, overrides: Mapping[str, str] | None = None) -> Spec:
    """The spec that a program declares as plain data; raises InvalidInput that lists every problem at once."""
    document = YamlDocument(standard_spelling(data))
    apply_overrides(document, overrides or {})
    loaded = _checked(document, stack)
    loaded.findings.raise_if_invalid(source)
    if loaded.spec is None:
        raise InvalidInput(f"{source} is not a valid spec")
    return loaded.spec


def _checked(document: YamlDocument, stack: str) -> Loaded:
    spec, refused, wrong_fields = _validate(document.data)
    found = SpecFindings(problems=(*document.problems, *refused))
    if spec is not None:
        checked = check(spec, stack)
        found = SpecFindings(
            problems=(*found.problems, *(one for one in checked.problems if not _mentions(one, wrong_fields))),
            warnings=tuple(one for one in checked.warnings if not _mentions(one, wrong_fields)),
        )
    return Loaded(None if found.problems else spec, found.located(document.lines))


def _validate(data: dict[str, Any]) -> tuple[Spec | None, tuple[SpecFinding, ...], frozenset[str]]:
    """The spec without its wrong fields, so that the others can be checked; the problems; the paths of the wrong fields."""
    try:
        return Spec.model_validate(data), (), frozenset()
    except ValidationError as error:
        errors = error.errors(include_url=False)
    rest = copy.deepcopy(data)
    for one in errors:
        _remove(rest, one["loc"])
    wrong = frozenset(field_path(one["loc"]) for one in errors if one["type"] != "extra_forbidden")
    problems = explain(errors, data)
    try:
        return Spec.model_validate(rest), problems, wrong
    except ValidationError:
        return None, problems, wrong


def _remove(data: dict[str, Any], location: tuple[int | str, ...]) -> None:
    """Remove the field at `location`, or the innermost one around it that can be removed."""
    section: Any = data
    for position, part in enumerate(location, start=1):
        if not isinstance(section, dict) or part not in section:
            return
        if position == len(location) or not isinstance(section[part], dict):
            del section[part]
            return
        section = section[part]


def _mentions(finding: SpecFinding, wrong_fields: Iterable[str]) -> bool:
    """Whether a finding is about a field whose wrong value was replaced by the default."""
    return any(
        path == wrong or path.startswith(f"{wrong}.") or wrong.startswith(f"{path}.")
        for path in (finding.path, *finding.about)
        for wrong in wrong_fields
    )
