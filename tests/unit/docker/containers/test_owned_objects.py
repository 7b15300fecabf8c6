"""Only objects with our labels are removed, and those of another run only when that run is dead."""

from collections.abc import Mapping, Sequence
from typing import Any

import pytest
from docker.errors import APIError

from tests.unit.stack.test_runs import ended_run
from topologies.docker.containers import owned_objects
from topologies.docker.containers.owned_objects import PURPOSE, RUN, STACK, labels, remove_abandoned, remove_own
from topologies.errors import CheckFailed


class Engine:
    """A Docker engine with one container, network and volume for each set of labels."""

    def __init__(self, *objects: Mapping[str, str], refuses: str = "") -> None:
        self.objects, self.refuses = dict(enumerate(objects)), refuses
        self.removed: list[str] = []
        self.api = self

    def _matching(self, filters: Mapping[str, list[str]]) -> list[tuple[int, Mapping[str, str]]]:
        def has(found: Mapping[str, str], wanted: str) -> bool:
            name, equals, value = wanted.partition("=")
            return name in found and (not equals or found[name] == value)

        return [(n, found) for n, found in self.objects.items() if all(has(found, one) for one in filters["label"])]

    def containers(self, filters: Any, **_: Any) -> list[dict[str, Any]]:
        return [{"Id": f"c{n}", "Names": [f"/c{n}"], "Labels": found} for n, found in self._matching(filters)]

    def networks(self, filters: Any) -> list[dict[str, Any]]:
        return [{"Id": f"n{n}", "Name": f"n{n}", "Labels": found} for n, found in self._matching(filters)]

    def volumes(self, filters: Any) -> dict[str, Any]:
        return {"Volumes": [{"Name": f"v{n}", "Labels": found} for n, found in self._matching(filters)] or None}

    def remove_container(self, name: str, **_: Any) -> None:
        if name == self.refuses:
            raise APIError("no")
        self.removed.append(name)

    def remove_network(self, name: str) -> None:
        self.remove_container(name)

    def remove_volume(self, name: str) -> None:
        self.remove_container(name)


def test_only_the_objects_of_dead_runs_are_abandoned() -> None:
    dead, mine = ended_run(), labels("rehearsal", "shop")
    engine = Engine(
        {**mine, RUN: dead},
        mine,
        {**mine, RUN: dead, STACK: "other"},
        {**mine, RUN: dead, PURPOSE: "drill"},
        {"redis-topologies.stack": "shop-rehearsal"},
        {PURPOSE: "rehearsal", STACK: "shop"},
    )
    assert [one.name for one in remove_abandoned(engine, "rehearsal", "shop")] == engine.removed == ["c0", "n0", "v0"]
    engine.removed.clear()
    remove_own(engine, "rehearsal", "shop")
    assert engine.removed == ["c1", "n1", "v1"]


class EngineWithNetworkInUse(Engine):
    """It refuses to remove networks, and lists `attached` containers in them."""

    def __init__(self, *objects: Mapping[str, str], attached: Sequence[str]) -> None:
        super().__init__(*objects)
        self.attached = attached

    def remove_network(self, name: str) -> None:
        raise APIError("403", explanation=f"error while removing network: network {name} id 5f has active endpoints")

    def inspect_network(self, name: str) -> dict[str, Any]:
        return {"Name": name}

    def containers(self, filters: Any, **_: Any) -> list[dict[str, Any]]:
        if "network" not in filters:
            return super().containers(filters)
        return [{"Id": name, "Names": [f"/{name}"]} for name in self.attached if "label" not in filters or name == "monitoring"]

    def disconnect_container_from_network(self, container: str, _network: str, **_: Any) -> None:
        self.attached = [name for name in self.attached if name != container]


def test_a_network_that_docker_has_miscounted_does_not_hinder_the_next_run() -> None:
    engine = EngineWithNetworkInUse({**labels("rehearsal", "shop"), RUN: ended_run()}, attached=())
    assert [one.name for one in remove_abandoned(engine, "rehearsal", "shop")] == engine.removed == ["c0", "v0"]


def test_containers_that_keep_a_network_are_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(owned_objects, "REMOVAL_SECONDS", 0.0)
    with pytest.raises(CheckFailed, match="n0 is still used by web;"):
        remove_own(EngineWithNetworkInUse(labels("rehearsal", "shop"), attached=["monitoring", "web"]), "rehearsal", "shop")


def test_what_cannot_be_removed_is_named_after_the_rest_was_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(owned_objects, "REMOVAL_SECONDS", 0.0)
    engine = Engine(labels("rehearsal", "shop"), refuses="c0")
    with pytest.raises(CheckFailed, match="container c0"):
        remove_own(engine, "rehearsal", "shop")
    assert engine.removed == ["n0", "v0"]
