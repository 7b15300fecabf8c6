"""Reads the spec of `verify FILE`, and judges all of it as `check` does, also the sections that a throwaway stack leaves out."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic import SecretStr, ValidationError

from topologies.spec.checks.backup import known_time_zones
from topologies.spec.field_paths import all_fields, takes
from topologies.spec.fields.backup import PEM_BEGIN
from topologies.spec.fields.stack import MemorySpec, Spec
from topologies.spec.load import check_document
from topologies.spec.overrides import overridden
from topologies.spec.problems import SpecFinding, SpecFindings
from topologies.spec.spec_files import read_spec
from topologies.spec.yaml_reader import YamlDocument
from topologies.throwaway.isolation import isolated
from topologies.util.byte_sizes import write_bytes
from topologies.util.user_files import read_pem

MAXMEMORY = "memory.maxmemory"
BACKLOG = "replication.backlog"
TIME_ZONE = "backup.time_zone"
NEUTRAL_VALUES = {TIME_ZONE: "UTC"}


@dataclass(frozen=True)
class SpecFile:
    """`fitted` has a sentence for each value in `data` that is lower than the file's, although no override names it."""

    data: dict[str, Any]
    warnings: tuple[SpecFinding, ...]
    fitted: tuple[str, ...] = ()


def read_spec_file(file: Path, overrides: Mapping[str, str], base: Path) -> SpecFile:
    """Read a spec whose relative paths begin at `base`. Raises InvalidInput.

    An override that lowers maxmemory is for a small machine, so the file is judged with the maxmemory of production.
    """
    document = read_spec(file)
    findings = _findings(document, overrides, base)
    data = overridden(document, overrides).data
    others = {path: value for path, value in overrides.items() if path != MAXMEMORY}
    wanted = _maxmemory(data)
    declared = _maxmemory(overridden(document, others).data)
    if wanted is None or declared is None or wanted >= declared:
        findings.raise_if_invalid(str(file))
        return SpecFile(data, findings.warnings)

    findings = _findings(document, others, base)
    findings.raise_if_invalid(str(file))
    backlog = Spec.model_validate(isolated(data)).replication.backlog
    fitting = wanted // 4
    if BACKLOG in overrides or "backlog" not in data.get("replication", {}) or backlog <= fitting:
        return SpecFile(data, findings.warnings)
    data["replication"]["backlog"] = fitting
    sentence = f"{BACKLOG} is {write_bytes(fitting)} in place of {write_bytes(backlog)}, to fit the lower {MAXMEMORY}"
    return SpecFile(data, findings.warnings, (sentence,))


def _findings(document: YamlDocument, overrides: Mapping[str, str], base: Path) -> SpecFindings:
    """What `check` finds, except for the files and secrets that only production has."""
    findings = check_document(document, overrides, base=base).findings
    excused = [problem for problem in findings.problems if _needs_production(problem)]
    others = tuple(problem for problem in findings.problems if problem not in excused)
    if others or not excused:
        return SpecFindings(others, findings.warnings)
    # A field that cannot be read keeps checks from running, so they run again without its file or receiver.
    removed = {".".join(problem.path.split(".")[:2]): NEUTRAL_VALUES.get(problem.path, "null") for problem in excused}
    kept = {path: value for path, value in overrides.items() if path.rpartition(".")[0] not in removed}
    return check_document(document, kept | removed, base=base).findings


def _needs_production(problem: SpecFinding) -> bool:
    if problem.path == "backup.ca":
        value = problem.value
        return isinstance(value, str) and PEM_BEGIN not in value and not _is_readable(value)
    if problem.path == TIME_ZONE:
        return not known_time_zones()  # many images of jobs lack tzdata
    field = all_fields().get(problem.path)
    return field is not None and takes(field, SecretStr)


def _is_readable(name: str) -> bool:
    try:
        read_pem(Path(name).expanduser())
    except OSError, ValueError:
        return False
    return True


def _maxmemory(data: Mapping[str, Any]) -> int | None:
    """In bytes; None if the section is not valid."""
    try:
        return MemorySpec.model_validate(data.get("memory", {})).maxmemory
    except ValidationError:
        return None
