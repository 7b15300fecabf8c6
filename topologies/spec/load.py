"""Loads a spec: YAML and overrides in; a valid `Spec`, or every problem at once, out."""

import copy
import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from topologies.errors import InvalidInput
from topologies.remedies import Message, Remedy, advised
from topologies.spec.checks import check
from topologies.spec.error_messages import explain, field_path
from topologies.spec.field_paths import listed, near
from topologies.spec.fields.stack import Spec
from topologies.spec.overrides import apply_overrides
from topologies.spec.problems import SpecFinding, SpecFindings
from topologies.spec.spellings import SHORTHANDS, standard_spelling
from topologies.spec.yaml_reader import YamlDocument, read_yaml
from topologies.util.user_files import encoding_of

LONGEST_FILE = 1024 * 1024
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
    loaded = parse_spec(read_text(path), overrides, source=str(path), base=base)
    loaded.findings.raise_if_invalid(str(path))
    if loaded.spec is None:
        raise InvalidInput(f"{path} is not a valid spec")
    return loaded.spec


def parse_spec(
    text: str,
    overrides: Mapping[str, str] | None = None,
    *,
    source: str = "the spec",
    stack: str = ANY_STACK,
    base: Path | None = None,
) -> Loaded:
    """Read a spec from text; one wrong field does not hide the problems of others. Raises InvalidInput when it is not YAML."""
    document = read_yaml(text, source)
    if document.data is None:
        raise InvalidInput(f"{source} is empty; write at least one line, for example topology: cluster")
    if not isinstance(document.data, dict):
        kind = "a list" if isinstance(document.data, list) else "a single value"
        raise InvalidInput(f"{source} holds {kind} where a mapping is needed; write for example topology: cluster")
    document.data = standard_spelling(document.data)
    apply_overrides(document, overrides or {})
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
    return Loaded(None if found.problems else spec, found.located(_places(document.lines)))


def _places(lines: Mapping[str, str]) -> dict[str, str]:
    """Where each field was given; `persistence: rdb` gives persistence.policy."""
    return {**{f"{section}.{field}": lines[section] for section, field in SHORTHANDS.items() if section in lines}, **lines}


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


def read_text(path: Path) -> str:
    """The text of a spec file; raises InvalidInput with the files that exist."""
    try:
        content = path.read_bytes()
    except FileNotFoundError:
        raise InvalidInput(advised(f"there is no file {path}; ", _others(path))) from None
    except IsADirectoryError:
        raise InvalidInput(advised(f"{path} is a folder, not a spec; ", _others(path / "spec.yaml"))) from None
    except OSError as error:
        raise InvalidInput(f"{path} cannot be read: {error.strerror}; check its permissions") from None
    return decode(content, str(path))


def decode(content: bytes, source: str) -> str:
    """The text of a spec, whatever the locale is; raises InvalidInput."""
    if len(content) > LONGEST_FILE:
        raise InvalidInput(f"{source} has {len(content)} bytes, so it is not a spec; is it the right file?")
    try:
        return content.decode(encoding_of(content))
    except UnicodeDecodeError as error:
        raise InvalidInput(f"{source} is not UTF-8 text (byte {error.start + 1}); save it as UTF-8") from None


def _others(path: Path) -> str | Message:
    """What to use in place of a file that does not exist."""
    folder = path.parent
    if not folder.is_dir():
        return f"the folder {folder} does not exist either; name an existing YAML file"
    names = sorted(other.name for other in (*folder.glob("*.yaml"), *folder.glob("*.yml")))
    if not names:
        return advised(f"{folder} has no YAML file; name an existing one", Remedy.INIT(None, "shop", when="to write one"))
    meant = near(path.name, names)
    return f"did you mean {folder / meant}?" if meant else f"in {folder} are {listed(names)}"
