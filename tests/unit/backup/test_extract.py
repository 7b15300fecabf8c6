"""Files for scratch servers: checked on the way, on a volume that is gone afterwards, also that of a killed run."""

import hashlib
import os
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from docker.errors import APIError, DockerException

from topologies.backup.job import main as container_job
from topologies.backup.job.protocol import Extract, WantedFile
from topologies.backup.restore import extract
from topologies.backup.restore.extract import PURPOSE, temporary_volume
from topologies.docker.containers import owned_objects
from topologies.errors import CheckFailed, Unreachable
from topologies.stack.runs import this_run

DEAD = "/".join((*str(this_run()).split("/")[:3], "1", "0"))
"""The label of a run whose process number belongs to another process now."""


class Engine:
    """Volumes of a Docker engine, by name, with their labels."""

    def __init__(self) -> None:
        self.there: dict[str, dict[str, str]] = {}
        self.in_use: set[str] = set()
        self.broken = False
        self.volumes = self.api = self

    def create(self, name: str, labels: dict[str, str]) -> None:
        if self.broken:
            raise DockerException("no engine")
        self.there[name] = labels

    def containers(self, **_: Any) -> list[Any]:
        return []

    networks = containers

    def list_volumes(self, filters: dict[str, Any]) -> dict[str, Any]:
        wanted = {label for label in filters["label"] if "=" in label}
        found = [
            {"Name": name, "Labels": labels} for name, labels in self.there.items()
            if wanted <= {f"{label}={value}" for label, value in labels.items()}
        ]  # fmt: skip
        return {"Volumes": found}

    def remove_volume(self, name: str) -> None:
        if name in self.in_use:
            raise APIError("409 Client Error", explanation="volume is in use")
        del self.there[name]

    def __call__(self, **options: Any) -> dict[str, Any]:
        return self.list_volumes(**options)

    def close(self) -> None:
        return


@pytest.fixture
def engine(monkeypatch: pytest.MonkeyPatch) -> Engine:
    found = Engine()
    monkeypatch.setattr(extract, "docker_client", lambda _host: found)
    monkeypatch.setattr(extract, "FREE_SECONDS", 0.0)
    monkeypatch.setattr(owned_objects, "REMOVAL_SECONDS", 0.0)
    return found


def test_a_volume_goes_at_the_end_with_those_of_killed_runs_and_none_of_others(engine: Engine) -> None:
    mine = owned_objects.labels(PURPOSE, "shop")
    engine.there = {
        "killed": {**mine, owned_objects.RUN: DEAD},
        "another stack": {**mine, owned_objects.STACK: "other"},
        "redis-shop-files-0000": {"somebody": "else"},
    }
    with pytest.raises(CheckFailed, match="the restore failed"), temporary_volume("shop", lambda _: None) as name:
        assert name in engine.there
        raise CheckFailed("the restore failed")
    assert set(engine.there) == {"another stack", "redis-shop-files-0000"}


def test_a_volume_outlasts_another_one_of_the_same_run(engine: Engine) -> None:
    with temporary_volume("shop", print) as outer:
        with temporary_volume("shop", print):
            pass
        assert set(engine.there) == {outer}


def test_a_volume_that_cannot_be_removed_is_named(engine: Engine) -> None:
    events: list[str] = []
    with temporary_volume("shop", events.append) as name:
        engine.in_use.add(name)
    assert f"volume {name} may still hold data in the clear" in events[0]


def test_without_an_engine_nothing_begins(engine: Engine) -> None:
    engine.broken = True
    with pytest.raises(Unreachable, match="no volume can be made"), temporary_volume("shop", lambda _: None):
        pass


@pytest.mark.parametrize("damaged", [False, True])
def test_a_snapshot_is_written_and_compared_with_what_was_stored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, damaged: bool
) -> None:
    def read(*_: str) -> Iterator[bytes]:
        yield from (b"REDIS", b"0011")

    monkeypatch.setattr(container_job, "FILES", tmp_path)
    monkeypatch.setattr(os, "chown", lambda *_: None)
    sha256 = "0" * 64 if damaged else hashlib.sha256(b"REDIS0011").hexdigest()
    wanted = WantedFile("1", "abcdef0123", "shard-1.rdb", 9, sha256)
    session: Any = SimpleNamespace(require_repository=lambda: None, repository=SimpleNamespace(read=read))
    if damaged:
        with pytest.raises(CheckFailed, match=r"shard-1.rdb of snapshot abcdef01 is not what was stored"):
            container_job.do_extract(session, Extract([wanted]))
        return
    container_job.do_extract(session, Extract([wanted]))
    assert (tmp_path / "1" / "dump.rdb").read_bytes() == b"REDIS0011"
    with pytest.raises(Unreachable, match="has too little disk"):
        container_job.do_extract(session, Extract([WantedFile("2", "abcdef0123", "shard-2.rdb", 1 << 60, sha256)]))
    assert not (tmp_path / "2").exists(), "the servers need the rest of the disk"
