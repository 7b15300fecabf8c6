"""Builds the spec of a sandbox: a production spec made small and fast, overridden by the test's fields."""

import re
from collections.abc import Mapping
from os import PathLike
from pathlib import Path
from typing import Any, TypeGuard, get_args

from topologies.spec.fields.stack import Spec, TopologyName
from topologies.spec.load import check_document
from topologies.spec.problems import SpecFindings
from topologies.spec.spec_files import read_spec
from topologies.spec.spellings import standard_spelling
from topologies.throwaway.isolation import LEFT_OUT, THIS_MACHINE
from topologies.util.byte_sizes import MIB

SpecSource = str | PathLike[str] | None
"""A spec file, or the name of a topology."""

TOPOLOGIES: tuple[str, ...] = get_args(TopologyName)
DETECTION_SECONDS = 2
"""The failure detection timeout. With less, a busy CI machine causes spurious failovers."""
FOR_TESTS: Mapping[str, Mapping[str, Any]] = {
    "replication": {"endpoint": {}},
    "sentinel": {
        "sentinel": {"down_after_seconds": DETECTION_SECONDS, "failover_timeout_seconds": 2 * DETECTION_SECONDS},
        "endpoint": {},
    },
    "cluster": {"cluster": {"node_timeout_seconds": DETECTION_SECONDS}, "network": {"announce": THIS_MACHINE}},
}
"""Short timeouts, and one URL that works on this machine through every failover."""
LARGEST_MAXMEMORY = 256 * MIB
SIZES = {"memory": ("maxmemory", "client_buffers", "pubsub_buffer"), "replication": ("backlog", "replica_buffer")}
PRODUCTION_ONLY = ("shards", "limits", "objectives", *LEFT_OUT)
OF_ONE_TOPOLOGY = ("replicas", "replication", "restart", "sentinel", "cluster", "endpoint")
OF_ONE_IMAGE = ("version", "image", "user")
_ENGINE_WITH_VERSION = re.compile(r"([A-Za-z]+)[-: ](\d[\d.]*)")


def is_file(source: SpecSource) -> TypeGuard[str | PathLike[str]]:
    return source is not None and source not in TOPOLOGIES


def source_in(folder: Path, source: SpecSource) -> SpecSource:
    """Resolve a relative spec file in `folder`."""
    return folder / source if is_file(source) else source


def sandbox_spec(source: SpecSource, fields: Mapping[str, Any]) -> dict[str, Any]:
    """Merge the source, the settings for tests and `fields` into the spec of a sandbox.

    Raises InvalidInput for a file that is not a valid spec. The result is checked when the stack is created.
    """
    asked = standard_spelling(_with_engine_section(fields))
    base: dict[str, Any] = {"topology": source or "standalone"}
    if is_file(source):
        base = _made_small(Path(source))
    topology = asked.get("topology", base["topology"])
    if topology != base["topology"]:
        base = _without(base, *OF_ONE_TOPOLOGY)
    if isinstance(engine := asked.get("engine"), Mapping) and engine.keys() & {"name", "version", "image"}:
        base["engine"] = _without(base.get("engine", {}), *OF_ONE_IMAGE)
    for_tests = FOR_TESTS.get(str(topology), {})
    if _names_search(_merged(base, asked).get("engine")):  # Search would dial the other shards at localhost
        for_tests = _without(for_tests, "network")
    return _merged(_merged(base, for_tests), asked)


def _names_search(engine: object) -> bool:
    return isinstance(engine, Mapping) and "search" in str(engine.get("modules")).lower()


def _with_engine_section(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Expand `engine="valkey-8.1"`."""
    if isinstance(engine := fields.get("engine"), str) and (found := _ENGINE_WITH_VERSION.fullmatch(engine)):
        return {**fields, "engine": {"name": found[1], "version": found[2]}}
    return dict(fields)


def _made_small(file: Path) -> dict[str, Any]:
    data = _without(_read(file), *PRODUCTION_ONLY)
    spec = Spec.model_validate(data)
    if spec.memory.maxmemory > LARGEST_MAXMEMORY:
        data |= {section: _without(data[section], *sizes) for section, sizes in SIZES.items() if section in data}
    if "max_lag_seconds" in data.get("replication", {}):  # an isolated primary must still stop before it is replaced
        data["replication"]["max_lag_seconds"] = min(spec.replication.max_lag_seconds, DETECTION_SECONDS)
    return data


def _read(file: Path) -> dict[str, Any]:
    """Read and check a spec file. Problems in LEFT_OUT are ignored, because they do not concern an application's tests."""
    document = read_spec(file)
    findings = check_document(document).findings
    problems = tuple(found for found in findings.problems if found.path.partition(".")[0] not in LEFT_OUT)
    SpecFindings(problems).raise_if_invalid(str(file))
    return dict(document.data)


def _without(data: Mapping[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in data.items() if name not in names}


def _merged(old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, Any]:
    sections = {name for name, value in new.items() if isinstance(value, Mapping) and isinstance(old.get(name), Mapping)}
    return {**old, **new, **{name: _merged(old[name], new[name]) for name in sections}}
