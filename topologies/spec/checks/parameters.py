"""The `parameters` of a spec: names, types and ranges against what the declared engine version knows."""

import re
from collections.abc import Iterator, Sequence

from topologies.remedies import Remedy
from topologies.spec.data_parameters import MODULE_PARAMETER
from topologies.spec.field_paths import listed, near
from topologies.spec.fields.engine import EngineSpec
from topologies.spec.fields.stack import ParameterValue, Spec
from topologies.spec.ports_and_subnets import DATA_PORT, ENDPOINT_PORT_OFFSET, FIRST_DATA_OCTET
from topologies.spec.problems import HIDDEN, NO_VALUE, SpecFinding, refuse, warn
from topologies.spec.server_parameters import (
    OWNED,
    SERVER_SIZE,
    Parameter,
    ParameterTable,
    parameter_table,
    parameter_text,
    recorded,
)
from topologies.util.byte_sizes import parse_bytes

LOWEST_PORT = 1024 + FIRST_DATA_OCTET
TUNABLE_TLS = ("tls-cipher", "tls-prefer", "tls-protocols", "tls-session")
UNLISTED = ("key-load-delay", "rdb-key-save-delay", "loading-process-events-interval-bytes")
"""Servers hide these from `CONFIG GET *`, and so from the recorded lists. They let a test stack load as slowly as a large one."""
_SAFE_NAME = re.compile(r"^[a-z0-9][a-z0-9._-]*$")
_UNSAFE_VALUE = re.compile(r"[\x00-\x1f\x7f\"'\\]")
_SECRET = re.compile(r"pass|auth$")


def parameters(spec: Spec) -> Iterator[SpecFinding]:
    """Check the parameters against the recorded tables.

    Those that no table covers are tried on a server before any node gets them (`provision/preflight/parameter_trial.py`).
    """
    engine = spec.engine
    tables = [parameter_table(engine.name, version) for version in engine.versions_to_check]
    yield from _eviction(spec, tables)
    for name, value in spec.parameters.items():
        judges = [None] if _may_be_of_image(engine, name, tables) else tables
        problems = [next(_problems(spec, name, value, known), None) for known in judges]
        if problems[0] and all(problems):
            yield problems[0]
    if spec.parameters and not all(tables):
        versions = listed(f"{name} {version}" for name, version in recorded())
        yield warn(
            "engine.version",
            engine.version,
            f"whose parameters are not on record, so {listed(spec.parameters)} cannot be checked here",
            f"`{Remedy.UP().command()}` tries them on a server first; on record are {versions}",
            "parameters",
        )


def _may_be_of_image(engine: EngineSpec, name: str, tables: Sequence[ParameterTable | None]) -> bool:
    if any(known and known.find(name) for known in tables):
        return False
    if name in UNLISTED:
        return True
    return engine.is_known_from_image_only or (engine.modules != () and bool(MODULE_PARAMETER.match(name)))


def _eviction(spec: Spec, tables: Sequence[ParameterTable | None]) -> Iterator[SpecFinding]:
    def has_policy(known: ParameterTable | None) -> bool:
        return known is None or spec.memory.eviction in known.parameters["maxmemory-policy"].choices

    if not any(map(has_policy, tables)) and not (spec.engine.image and spec.engine.is_version_open):
        able = [f"{name} {version}" for name, version in recorded() if has_policy(parameter_table(name, version))]
        remedy = f"use {spec.memory.eviction.partition('-')[0]}-lru, or an engine that has it: {listed(able)}"
        yield refuse("memory.eviction", spec.memory.eviction, f"but {spec.engine.title} has no such policy", remedy, "engine")


def _problems(spec: Spec, name: str, value: ParameterValue, known: ParameterTable | None) -> Iterator[SpecFinding]:
    """Yield the first problem of one parameter, if any."""
    path = f"parameters.{name}"
    shown = HIDDEN if _SECRET.search(name) else value
    current = known.aliases.get(name, name) if known else name
    if not _SAFE_NAME.fullmatch(name):
        meant = near(name.lower(), known.parameters) if known else ""
        remedy = f"did you mean {meant}?" if meant else "use letters, digits and hyphens"
        yield refuse("parameters", name, "which cannot be the name of a parameter", remedy)
    elif name == "port":
        yield refuse(path, shown, "but nodes listen on 6379 in the stack's network", _port_advice(spec, value))
    elif owned := OWNED.get(current) or OWNED.get(name):
        yield refuse(path, shown, f"but {owned[0]}", owned[1])
    elif name.startswith("tls-") and not name.startswith(TUNABLE_TLS):
        yield refuse(path, shown, "but the toolkit sets up TLS", "use tls: preferred or tls: required")
    elif name.startswith("tls-") and not spec.tls.is_on:
        yield refuse(path, shown, "but has no effect without TLS", "remove it, or use tls: preferred or tls: required")
    elif isinstance(value, str) and _UNSAFE_VALUE.search(value):
        yield refuse(path, shown, "but a value cannot hold quotes, backslashes or line breaks", "write it without them")
    elif known is None:
        return
    elif current != name:
        yield refuse(path, shown, f"but {name} is an old name of {current}", f"use parameters.{current}")
    elif (parameter := known.find(name)) is None:
        yield _unknown(name, known)
    elif wrong := _wrong_value(parameter, value):
        yield refuse(path, shown, *wrong)


def _port_advice(spec: Spec, value: ParameterValue) -> str:
    port = int(value) if str(value).isdecimal() and int(value) >= LOWEST_PORT else DATA_PORT
    what, offset = ("the endpoint", ENDPOINT_PORT_OFFSET) if spec.endpoint else ("the first node", FIRST_DATA_OCTET)
    return f"remove it; to publish {what} on port {port} of the Docker host, use network.port_base: {port - offset}"


def _unknown(name: str, known: ParameterTable) -> SpecFinding:
    engine, version = known.engine, known.version
    elsewhere = [f"{e} {v}" for e, v in recorded() if (other := parameter_table(e, v)) and other.find(name)]
    if elsewhere:
        remedy = f"remove it, or use an engine that knows it: {listed(elsewhere)}"
    elif meant := near(name, known.parameters):
        remedy = f"did you mean {meant}?"
    else:
        remedy = "remove it; CONFIG GET * lists those that a server has"
    return refuse(f"parameters.{name}", NO_VALUE, f"is not a parameter of {engine} {version}", remedy)


def _wrong_value(parameter: Parameter, value: ParameterValue) -> tuple[str, str] | None:
    """Why the server would refuse the value, and what to write; None for a valid one."""
    text, kind = parameter_text(value), parameter.kind
    if kind == "flag":
        return None if text in ("yes", "no") else ("but must be yes or no", "use yes or no")
    if kind == "choice":
        return None if text in parameter.choices else ("which is not possible here", f"use {listed(parameter.choices)}")
    if kind == "text" or (kind == "memory-or-percent" and re.fullmatch(r"\d{1,3}%", text)):
        return None
    limits = parameter.limits
    allowed = f"use {limits[0]} to {limits[1]}" if limits else "use a whole number"
    number = _number(kind, text)
    if number is None:
        return ("but must be a size", "use for example 64mb") if "memory" in kind else ("but must be a whole number", allowed)
    return ("which is out of range", allowed) if limits and not limits[0] <= number <= limits[1] else None


def _number(kind: str, text: str) -> int | None:
    """Parse a number as the server does, in bytes for a size. Returns None if it is invalid."""
    if "memory" in kind:
        size = parse_bytes(text) if SERVER_SIZE.fullmatch(text) else None
        return size if isinstance(size, int) else None
    return int(text) if re.fullmatch(r"-?(?:0|[1-9]\d{0,18})", text) else None
