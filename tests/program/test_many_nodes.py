"""The cost per node must not grow with the number of nodes."""

import json
import sys
from typing import Any

import pulumi
import pytest
from pulumi.dynamic import ResourceProvider
from pulumi.runtime.mocks import MockMonitor, MockResourceArgs

from tests.program.test_components import CONTAINER, Recorder, plan_of, register
from topologies.providers import FilesProvider, GateProvider

PROVIDERS: dict[str, ResourceProvider] = {"Gate": GateProvider(), "Files": FilesProvider()}


def registered(shards: int, exists: bool = False) -> Recorder:
    plan = plan_of("cluster", shards=shards, memory={"maxmemory": "16mb"})
    return register(plan, tuple(node.container for node in plan.replacement_order) if exists else ())[0]


@pytest.fixture
def requests(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """What Pulumi is asked to register, by name."""
    found: dict[str, Any] = {}
    answer = MockMonitor.RegisterResource

    def recorded(monitor: MockMonitor, request: Any) -> Any:
        if request.type != "pulumi:pulumi:Stack":  # the mocks register it themselves, in the first test of a process
            found[request.name] = request
        return answer(monitor, request)  # type: ignore[no-untyped-call]

    monkeypatch.setattr(MockMonitor, "RegisterResource", recorded)
    return found


def in_state(resource: MockResourceArgs) -> dict[str, Any]:
    """The inputs that Pulumi keeps. Dynamic providers get secrets in the clear, and may drop inputs."""
    provider = PROVIDERS.get(resource.typ.rpartition(":")[2])
    if provider is None:
        return resource.inputs
    shown = {
        name: value["value"] if isinstance(value, dict) and "value" in value else value for name, value in resource.inputs.items()
    }
    return provider.check({}, shown).inputs


def bytes_per_node(shards: int) -> dict[str, float]:
    """The inputs of all resources of a kind, as Pulumi's state has them. It is written after every step."""
    sizes: dict[str, float] = {}
    for one in registered(shards).resources:
        kind = one.typ.rpartition(":")[2]
        sizes[kind] = sizes.get(kind, 0) + len(json.dumps(in_state(one))) / (2 * shards)
    return sizes


def test_the_state_grows_with_the_nodes_and_not_with_their_square() -> None:
    small, large = bytes_per_node(6), bytes_per_node(24)
    growing = {kind: (small[kind], size) for kind, size in large.items() if size > small[kind] * 1.1}
    assert growing == {}


def test_the_state_has_neither_files_nor_long_stack_traces(requests: dict[str, Any]) -> None:
    (files,) = (one for one in registered(3).resources if one.typ.endswith(":Files"))
    assert "files" not in in_state(files)
    frames = {name: [frame.pc.uri for frame in request.stackTrace.frames] for name, request in requests.items()}
    assert max(map(len, frames.values())) <= 4
    assert frames["node-1-1"][0].endswith("/topologies/provision/resources/container_resource.py")
    assert not hasattr(sys, "tracebacklimit")


def test_an_update_of_existing_nodes_keeps_the_dependencies_in_the_state(requests: dict[str, Any]) -> None:
    """Pulumi rewrites the whole state for each resource whose dependencies change: 20 s of CPU time with 96 nodes."""

    def dependencies(exists: bool) -> dict[str, list[str]]:
        requests.clear()
        registered(3, exists)
        return {name: sorted(request.dependencies) for name, request in requests.items()}

    assert dependencies(exists=True) == dependencies(exists=False)


def test_the_program_converts_no_more_values_for_a_node_when_there_are_more_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    """A conversion takes 0.1 ms. With an inventory for every gate, that adds up to half a minute for 96 nodes."""
    converted: list[Any] = []
    convert = pulumi.Output.from_input

    def counted(value: Any) -> Any:
        converted.append(value)
        return convert(value)

    monkeypatch.setattr(pulumi.Output, "from_input", staticmethod(counted))
    per_node = []
    for shards in (3, 12):
        converted.clear()
        registered(shards)
        per_node.append(len(converted) / (2 * shards))
    assert per_node[1] <= per_node[0]


def test_a_docker_host_runs_no_more_health_checks_when_it_has_more_nodes() -> None:
    for shards, seconds in ((3, "45s"), (25, "50s"), (48, "96s")):
        found = {one.inputs["healthcheck"]["interval"] for one in registered(shards).resources if one.typ == CONTAINER
                 if "healthcheck" in one.inputs}  # fmt: skip
        assert found == {seconds}
