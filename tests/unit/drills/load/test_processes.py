"""Client processes are ended whatever goes wrong while they are started."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any, Self

import pytest

from tests.unit.observations import inventory_of
from topologies.docker.containers import owned_objects
from topologies.docker.engine import stack_engines
from topologies.drills.faults.containers import HELPER_IMAGE, StackContainers
from topologies.drills.history import HistoryFile
from topologies.drills.load import processes
from topologies.drills.load.launcher import LoadFailed
from topologies.drills.load.load_plan import Load
from topologies.drills.load.processes import LoadRequest, start_load
from topologies.stack.inventory import Access, Credentials


class FakeProcess:
    """Stands in for a client process; `running` are those that were not closed."""

    running: list["FakeProcess"]

    def __enter__(self) -> Self:
        self.running.append(self)
        return self

    def __exit__(self, *_: object) -> None:
        self.running.remove(self)


@pytest.fixture
def running(monkeypatch: pytest.MonkeyPatch) -> list[FakeProcess]:
    monkeypatch.setattr(FakeProcess, "running", [], raising=False)
    monkeypatch.setattr(processes, "start_process", lambda *_: FakeProcess())
    monkeypatch.setattr(processes, "provide_image", lambda *_: None)
    monkeypatch.setattr(owned_objects, "remove_own", lambda *_: [])
    monkeypatch.setattr(StackContainers, "client", SimpleNamespace())
    monkeypatch.setattr(stack_engines, "docker_client", lambda *_: SimpleNamespace())
    return FakeProcess.running


def start(tmp_path: Path) -> None:
    inventory = inventory_of("sentinel")
    access = Access(inventory=inventory, credentials=Credentials.of({"admin": "a", "app": "b"}))
    request = LoadRequest(access, Load(), "run", {}, cut_off_shards=[1])
    with HistoryFile(tmp_path / "history.jsonl") as history, start_load(request, StackContainers(inventory), history):
        pass


def test_clients_whose_clock_cannot_be_read_are_ended(
    running: list[FakeProcess], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    started = []

    def fail(_process: Any) -> Any:
        started.extend(running)
        raise LoadFailed("the load did not answer within 15 s")

    monkeypatch.setattr(processes, "synchronise", fail)
    with pytest.raises(LoadFailed):
        start(tmp_path)
    assert len(started) == 3, "clients on both sides and the watcher"
    assert running == []


def test_the_others_are_ended_when_one_does_not_start(
    running: list[FakeProcess], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse_the_watcher(_settings: Any, _keep: Any, _place: Any, _module: str, name: str) -> FakeProcess:
        if name == "the role watcher":
            raise LoadFailed("no such image")
        return FakeProcess()

    monkeypatch.setattr(processes, "start_process", refuse_the_watcher)
    with pytest.raises(LoadFailed, match="no such image"):
        start(tmp_path)
    assert running == []


def test_a_machine_without_the_client_image_gets_it_first(running, tmp_path, monkeypatch):
    provided = []
    monkeypatch.setattr(processes, "provide_image", lambda _client, image: provided.append((image, len(running))))
    monkeypatch.setattr(processes, "synchronise", lambda _process: None)
    start(tmp_path)
    assert provided == [(HELPER_IMAGE, 0)]
