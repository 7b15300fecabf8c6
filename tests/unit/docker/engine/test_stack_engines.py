"""Each node is looked for on the engine of its own host, and an engine is reached only when it is needed."""

from types import SimpleNamespace
from typing import Any

import pytest

from tests.unit.observations import inventory_of
from topologies.docker.engine import stack_engines as module
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import Unreachable

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
SPREAD = inventory_of("cluster", tls="required", hosts=HOSTS)


class Engines:
    """Answers for every address with the containers that are there; `down` does not answer."""

    def __init__(self, containers: dict[str, list[str]], down: str = "") -> None:
        self.containers, self.down = containers, down
        self.opened: list[str] = []

    def __call__(self, address: str, _timeout: int) -> Any:
        self.opened.append(address)
        if address == self.down:
            raise Unreachable(f"no Docker engine answers at {address}")
        found = [{"Names": [f"/{name}"]} for name in self.containers.get(address, [])]
        return SimpleNamespace(address=address, api=SimpleNamespace(containers=lambda all: found))  # noqa: ARG005


def test_a_container_on_another_host_than_planned_is_absent(monkeypatch: pytest.MonkeyPatch) -> None:
    by_host = {f"ssh://{name}": [node.container for node in SPREAD.nodes if node.docker_host == name] for name in HOSTS}
    moved = by_host["ssh://a"].pop()
    by_host["ssh://b"].append(moved)
    monkeypatch.setattr(module, "docker_client", Engines(by_host))
    assert [node.container for node in StackEngines(SPREAD).absent(SPREAD.nodes)] == [moved]


def test_a_host_that_is_down_hinders_only_what_needs_it(monkeypatch: pytest.MonkeyPatch) -> None:
    engines = Engines({}, down="ssh://b")
    monkeypatch.setattr(module, "docker_client", engines)
    found = StackEngines(SPREAD)
    here, there = (next(node for node in SPREAD.nodes if node.docker_host == name) for name in "ab")
    assert found.of(here).address == found.of(here).address == "ssh://a"
    assert engines.opened == ["ssh://a"], "one client for each host, and none for the others"
    with pytest.raises(Unreachable, match="ssh://b"):
        found.of(there)


def test_a_stack_without_hosts_uses_the_engine_of_this_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    engines = Engines({})
    monkeypatch.setattr(module, "docker_client", engines)
    stack = inventory_of("cluster")
    found = StackEngines(stack)
    assert [found.of(stack.nodes[0]), *found] == [found.helper] * 2
    assert engines.opened == ["local"]
