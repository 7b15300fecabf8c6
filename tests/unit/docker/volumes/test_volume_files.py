"""Files on volumes, read through containers that never start."""

import io
import tarfile
from collections.abc import Iterator, Mapping
from typing import Any
from unittest.mock import Mock

import pytest
from docker.errors import NotFound

from tests.program.test_components import plan_of
from topologies.docker.engine.engine_state import EngineState, FoundContainer, FoundVolume
from topologies.docker.volumes.volume_files import READS, VOLUMES_AT_ONCE, read_from, with_unused_volumes
from topologies.errors import Unreachable


def archive_of(name: str, text: str) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        member = tarfile.TarInfo(name)
        member.size = len(text)
        archive.addfile(member, io.BytesIO(text.encode()))
    return packed.getvalue()


class Engine:
    """An engine with one file on some volumes; it plays client, container collection and container."""

    def __init__(self, files: Mapping[str, str]) -> None:
        self.files, self.created, self.removed = files, list[set[str]](), 0
        self.api = self.containers = self
        self.id = "reader"
        self._mounted: dict[str, str] = {}

    def create_container_from_config(self, config: Mapping[str, Any], _name: None) -> dict[str, str]:
        binds = [bind.split(":") for bind in config["HostConfig"]["Binds"]]
        self._mounted = {folder: volume for volume, folder, _ in binds}
        self.created.append(set(self._mounted.values()))
        return {"Id": self.id}

    def get(self, _id: str) -> "Engine":
        return self

    def get_archive(self, path: str) -> tuple[Iterator[bytes], None]:
        folder, _, name = path.rpartition("/")
        text = self.files.get(self._mounted[folder])
        if text is None or name != "identity":
            raise NotFound("no such file")
        return iter([archive_of(name, text)]), None

    def remove(self, force: bool, v: bool) -> None:
        self.removed += force and v


@pytest.mark.parametrize("shards", [3, 48])
def test_volumes_that_no_container_uses_are_read_with_few_containers(shards: int) -> None:
    """After `down`, the next `up` reads the volumes of all nodes."""
    plan = plan_of("cluster", shards=shards)
    first, *others = [node.volume for node in plan.data_nodes]
    engine = Engine({volume: f"stack=shop\nnode={volume}" for volume in others[:-1]})
    state = EngineState(
        "",
        containers=(FoundContainer(plan.data_nodes[0].container, {}, "", frozenset(), running=True),),
        volumes=tuple(FoundVolume(name, {}) for name in (first, *others, "of-somebody-else")),
        images={plan.image: "sha256:1"},
    )
    found = {volume.name: volume.identity for volume in with_unused_volumes(engine, state, plan).volumes}  # type: ignore[arg-type]
    assert {name for name, identity in found.items() if identity} == set(others[:-1])
    assert found[others[0]] == {"stack": "shop", "node": others[0]}
    assert set().union(*engine.created) == set(others)
    assert len(engine.created) == engine.removed <= len(others) // VOLUMES_AT_ONCE + 1


def test_nothing_is_created_when_there_is_nothing_to_read() -> None:
    plan, engine = plan_of("cluster"), Engine({})
    with_unused_volumes(engine, EngineState("", images={plan.image: "sha256:1"}), plan)  # type: ignore[arg-type]
    assert engine.created == []


WHOLE = archive_of("identity", "stack=shop\n")
REMOVED, SHORTENED = bytes(2 * tarfile.BLOCKSIZE), WHOLE[: tarfile.BLOCKSIZE + 4]
"""What Docker sends for a file that was removed, or replaced by a shorter one, after it had been found."""


@pytest.mark.parametrize("torn", [REMOVED, SHORTENED], ids=["removed", "shortened"])
def test_a_file_that_changes_while_docker_reads_it_is_read_again(torn):
    def container(*answers):
        return Mock(get_archive=Mock(side_effect=answers))

    assert read_from(container(([torn], None), ([WHOLE], None)), "identity") == "stack=shop\n"
    assert read_from(container(([torn], None), NotFound("no such file")), "identity") is None
    with pytest.raises(Unreachable, match="run the command again"):
        read_from(container(*[([torn], None)] * READS), "identity")


@pytest.mark.parametrize("texts", [("stack=sh", "stack=shop\n"), ("no newline", "no newline"), ("", "")])
def test_a_file_that_ends_within_a_line_may_have_been_cut_and_is_read_again(texts):
    container = Mock(get_archive=Mock(side_effect=[([archive_of("identity", text)], None) for text in texts]))
    assert read_from(container, "identity") == texts[-1]
