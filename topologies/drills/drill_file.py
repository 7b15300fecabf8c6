"""The public format of a drill file. It is the part of the catalogue's format that is safe with any values."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field, ValidationError, ValidationInfo, field_validator
from pydantic_core import ErrorDetails

from topologies.drills.definition import Drill, find
from topologies.drills.faults.plan import CURRENT_NAMES, FaultPlan, PublicOptions
from topologies.drills.faults.table import PUBLIC_FAULTS
from topologies.drills.faults.targets import TARGET_WORDS, is_target
from topologies.drills.limits import Limits
from topologies.errors import InvalidInput
from topologies.remedies import guide
from topologies.spec.failover_time import FaultKind
from topologies.spec.field_paths import near, takes
from topologies.spec.problems import show
from topologies.spec.spellings import as_number
from topologies.spec.yaml_reader import EXTENSION, YamlDocument, read_yaml
from topologies.util.user_files import LARGEST_CONFIGURATION, read_user_text

SUFFIXES = (".yaml", ".yml")
ONE_PRIMARY = re.compile(r"primary( of shard [0-9]+)?")
Seconds = Annotated[float, Field(ge=0, le=600, allow_inf_nan=False)]
LimitSeconds = Annotated[float, Field(ge=0, allow_inf_nan=False)]
KIND_IN_FILES: Mapping[str, FaultKind] = {"stop": "crash"}
"""A file may stop any nodes, and they stay down, so the drill waits for writes as long as after a crash."""


class _Section(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    @field_validator("*", mode="before")
    @classmethod
    def _read_numbers_as_in_a_spec(cls, value: object, info: ValidationInfo) -> object:
        field = str(info.field_name)
        if not takes(cls.model_fields[field], int, float):
            return value
        return as_number(value, "seconds" if field.endswith("_seconds") else None)


class FileFault(PublicOptions, _Section):
    """What is done to which nodes."""

    do: str = Field(description="the fault", json_schema_extra={"enum": [*PUBLIC_FAULTS]})
    target: str | None = Field(None, description=f"{TARGET_WORDS}; the default depends on the fault, and is mostly primary")

    @field_validator("do")
    @classmethod
    def _require_public_fault(cls, name: str) -> str:
        if name not in PUBLIC_FAULTS:
            meant = CURRENT_NAMES.get(name) or near(name, PUBLIC_FAULTS)
            raise ValueError(f"did you mean {meant}?" if meant else f"use {', '.join(PUBLIC_FAULTS)}")
        return name


class DrillFile(_Section):
    """A drill for `redis-topologies drill run FILE`."""

    title: str | None = Field(None, description="the heading of the report; default: the name of the file")
    description: str = Field("", description="a sentence below the heading")
    fault: FileFault
    steady_seconds: Seconds = Field(2.0, description="how long clients write before the fault")
    hold_seconds: Seconds = Field(1.0, description="how long the fault stays after writes are back, or cannot come back")
    max_downtime_seconds: LimitSeconds | None = Field(None, description="how long a shard may refuse writes; default: not judged")
    max_loss_seconds: LimitSeconds | None = Field(
        None, description="how many seconds of acknowledged writes a shard may lose; default: not judged"
    )


def json_schema() -> dict[str, Any]:
    schema = DrillFile.model_json_schema()
    for option in PublicOptions.model_fields:
        users = [name for name, declaration in PUBLIC_FAULTS.items() if option in declaration.options]
        field = schema["$defs"]["FileFault"]["properties"][option]
        field["description"] = f"{', '.join(users)}: {field['description']}"
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **schema,
        "patternProperties": {f"^{EXTENSION}": {"description": "ignored; a place for YAML anchors"}},
    }


def drill_named(name: str | Path) -> Drill:
    """The drill in a user's file, or the one of the catalogue with this name. Raises InvalidInput or UsageError."""
    if isinstance(name, Path) or "/" in name or name.lower().endswith(SUFFIXES):
        return read_drill_file(Path(name))
    return find(name)


def read_drill_file(path: Path) -> Drill:
    """Raises InvalidInput with every problem and its line."""
    try:
        document = read_yaml(read_user_text(path, LARGEST_CONFIGURATION), str(path))
    except OSError as error:
        raise InvalidInput(f"{path} cannot be read: {error}") from None
    if not isinstance(document.data, Mapping):
        raise InvalidInput(f"{path} is not a drill, because it has no fields; begin with `fault: {{do: crash}}`")
    problems = {finding.path: f"{finding.reason}; {finding.remedy}" for finding in document.problems}
    try:
        file = DrillFile.model_validate(document.data)
    except ValidationError as error:
        problems |= dict(map(_explain, error.errors()))
        raise _refusal(path, document, problems) from None
    problems |= dict(_fault_problems(file.fault))
    if problems:
        raise _refusal(path, document, problems)
    return _as_drill(file, path)


def _as_drill(file: DrillFile, path: Path) -> Drill:
    declaration = PUBLIC_FAULTS[file.fault.do]
    fault = {**file.fault.model_dump(), "target": file.fault.target or declaration.default_target}
    return Drill(
        name=re.sub(r"[^a-z0-9]+", "-", path.stem.lower()).strip("-") or "file",
        title=file.title or path.stem,
        description=file.description,
        kind=KIND_IN_FILES.get(declaration.name, declaration.kind),
        topologies=declaration.topologies,
        fault=FaultPlan.model_validate(fault),
        hits="all",
        steady_seconds=file.steady_seconds,
        hold_seconds=file.hold_seconds,
        limits=Limits(file.max_downtime_seconds, file.max_loss_seconds),
    )


def _fault_problems(fault: FileFault) -> Iterator[tuple[str, str]]:
    declaration = PUBLIC_FAULTS[fault.do]
    for option in sorted(fault.model_fields_set - {"do", "target", *declaration.options}):
        yield f"fault.{option}", f"has no effect on {fault.do}; remove it"
    if fault.target is None:
        return
    if not is_target(fault.target):
        yield "fault.target", f"is {show(fault.target)}; use {TARGET_WORDS}"
    elif declaration.needs_one_primary and not ONE_PRIMARY.fullmatch(fault.target):
        yield "fault.target", f"is {show(fault.target)}, but {fault.do} needs one primary; use primary, or primary of shard N"


def _explain(error: ErrorDetails) -> tuple[str, str]:
    """The field of an error, and the rest of its sentence."""
    field = ".".join(map(str, error["loc"]))
    value = error["input"]
    if error["type"] == "missing":
        return field, "is missing; write for example `fault: {do: crash}`"
    if error["type"] == "extra_forbidden":
        return field, _unknown_field(field)
    if error["type"] == "model_type":
        return field, f"is {show(value)}, but must be a section; write for example `fault: {{do: crash}}`"
    if error["type"] == "value_error":
        return field, f"is {show(value)}; {error['ctx']['error']}"
    return field, f"is {show(value)}, but {error['msg'].replace('Input should', 'must')}"


def _unknown_field(field: str) -> str:
    section, _, name = field.rpartition(".")
    known = FileFault.model_fields if section else DrillFile.model_fields
    internal = FaultPlan.model_fields if section else Drill.model_fields
    if name == "objectives":
        return "is only for the drills of the catalogue; use max_downtime_seconds and max_loss_seconds"
    if name in internal:
        return "is only for the drills of the catalogue; remove it"
    meant = near(name, known)
    return "is not a field; " + (f"did you mean {meant}?" if meant else f"use {', '.join(known)}")


def _refusal(path: Path, document: YamlDocument, problems: Mapping[str, str]) -> InvalidInput:
    sentences = []
    for field, rest in problems.items():
        section = field.rpartition(".")[0]
        line = document.lines.get(field) or document.lines.get(section) or "line 1"
        sentences.append((int(line.removeprefix("line ")), f"{line}: {field} {rest}"))
    in_order = tuple(sentence for _, sentence in sorted(sentences))
    return InvalidInput(f"{path} is not a valid drill; the format is in {guide('own-drills')}", in_order)
