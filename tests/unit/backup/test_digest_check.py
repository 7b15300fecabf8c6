"""The digest of a backup: noted once, compared ever after, and a restore that holds something else is refused."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import pytest

from tests.unit.backup.test_backup_parts import CLUSTER_SLOTS, inventory, manifest, record
from topologies.backup.repository.manifest import Manifest, ShardRecord
from topologies.backup.restore import digest_check
from topologies.backup.restore.digest_check import compare_with_stack, verify_digest
from topologies.backup.stack_backups import StackBackups
from topologies.data.digest import NEVER, Digest, Part
from topologies.data.scratch_content import FilesOnVolume
from topologies.data.stack_digest import StackDigest
from topologies.errors import CheckFailed, InvalidInput
from topologies.spec.fields.backup import BackupSettings

BACKUPS = StackBackups("shop", BackupSettings())
BOUNDARIES = (1, 2)
SHOP = inventory("cluster")
WHOLE = manifest(tuple(record(number, CLUSTER_SLOTS[number - 1]) for number in (1, 2, 3)))


def digest(keys: int, total: int, boundaries: tuple[int, ...] = BOUNDARIES) -> Digest:
    return Digest(boundaries, {NEVER: Part(keys, total)}, ended_ms=10)


@contextmanager
def contents(_place: StackBackups, _made: Manifest, shards: Sequence[ShardRecord], _report: Any) -> Iterator[list[FilesOnVolume]]:
    yield [FilesOnVolume(str(one.shard), "", "volume", "folder") for one in shards[:2]]  # no room for more


@pytest.fixture
def jobs(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """What was noted in the catalogue; every shard has one key, whose hash is the shard's number."""
    noted: list[dict[str, Any]] = []
    monkeypatch.setattr(digest_check, "run_job", lambda _backups, request, **_: noted.append(vars(request)))
    monkeypatch.setattr(digest_check, "extracted", contents)
    read_as(monkeypatch, lambda shard, boundaries: digest(1, shard, boundaries))
    return noted


def read_as(monkeypatch: pytest.MonkeyPatch, read: Callable[[int, tuple[int, ...]], Digest]) -> None:
    monkeypatch.setattr(
        digest_check, "digest_snapshot", lambda snapshot, _image, _owner, limits, *_: read(int(snapshot.name), limits)
    )


def known(found: Digest, **shards: Digest) -> Manifest:
    parts = {name.removeprefix("shard_"): one.to_data() for name, one in shards.items()}
    return WHOLE.model_copy(update={"digest": {**found.to_data(), "shards": parts}})


def test_the_digest_of_all_shards_is_noted_the_first_time(jobs: list[dict[str, Any]]) -> None:
    found = verify_digest(BACKUPS, SHOP, WHOLE, lambda _: None)
    assert (found.all.keys, found.all.total) == (3, 6)
    assert [(one["kind"], one["state"], one["content"]["keys"]) for one in jobs] == [("digest", "passed", 3)]
    assert {name: one["keys"] for name, one in jobs[0]["content"]["shards"].items()} == {"1": 1, "2": 1, "3": 1}


def test_a_digest_that_is_known_is_compared_and_not_noted_again(jobs: list[dict[str, Any]]) -> None:
    assert verify_digest(BACKUPS, SHOP, known(digest(3, 6)), lambda _: None).boundaries_ms == BOUNDARIES
    assert jobs == []


def test_a_backup_that_holds_something_else_than_before_is_marked_as_damaged(jobs: list[dict[str, Any]]) -> None:
    with pytest.raises(CheckFailed, match="something in them differs"):
        verify_digest(BACKUPS, SHOP, known(digest(3, 7)), lambda _: None)
    assert [(one["kind"], one["state"]) for one in jobs] == [("verification", "failed")]


def test_a_backup_that_the_present_engine_cannot_read_is_not_marked_as_damaged(jobs: list[dict[str, Any]]) -> None:
    """The stack may have been made anew with another engine. A damaged backup would be pruned."""
    for newer in ({"engine": "valkey"}, {"version": "99.0.0"}):
        with pytest.raises(InvalidInput, match="was not compared: the backup was made by"):
            verify_digest(BACKUPS, SHOP, WHOLE.model_copy(update=newer), lambda _: None)
    assert jobs == []


def test_a_snapshot_that_no_server_loads_is_marked_as_damaged(
    jobs: list[dict[str, Any]], monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_shard: int, _boundaries: tuple[int, ...]) -> Digest:
        raise InvalidInput("the snapshot cannot be loaded: Wrong signature")

    read_as(monkeypatch, refuse)
    with pytest.raises(CheckFailed, match="is damaged: the snapshot cannot be loaded"):
        verify_digest(BACKUPS, SHOP, WHOLE, lambda _: None)
    assert [(one["kind"], one["state"]) for one in jobs] == [("verification", "failed")]


def stack_holds(monkeypatch: pytest.MonkeyPatch, found: Digest) -> Any:
    monkeypatch.setattr(
        digest_check, "digest_stack", lambda *_, only, **__: StackDigest("shop", dict.fromkeys(only, found), 0.1, 0.001)
    )
    inventory = type("Inventory", (), {"stack": "shop"})
    return type("Access", (), {"inventory": inventory})


TARGETS = {"node-1-1": WHOLE.shards[0], "node-2-1": WHOLE.shards[1]}


def test_the_restored_shards_are_compared_with_the_catalogue(monkeypatch: pytest.MonkeyPatch) -> None:
    made = known(digest(9, 9), shard_1=digest(2, 3), shard_2=digest(2, 3), shard_3=digest(5, 3))
    same = compare_with_stack(made, stack_holds(monkeypatch, digest(2, 3)), TARGETS)
    assert same is not None
    assert same.compared == 4
    for other in (digest(1, 3), digest(2, 4)):
        with pytest.raises(CheckFailed, match="hold different data"):
            compare_with_stack(made, stack_holds(monkeypatch, other), TARGETS)


def test_without_a_digest_in_the_catalogue_nothing_is_claimed(monkeypatch: pytest.MonkeyPatch) -> None:
    assert compare_with_stack(WHOLE, stack_holds(monkeypatch, digest(3, 6)), TARGETS) is None
