"""Which node served which slots at a given second after replicas changed shards, and which stack owns an archive."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.unit.backup.point_in_time.test_archive import ARCHIVE, HIGH, LOW
from tests.unit.backup.point_in_time.test_upload import Place
from topologies.backup.point_in_time.archive_repository import ArchiveRepository, owners, unowned_entries
from topologies.backup.point_in_time.restore_plan import (
    OutsideArchive,
    RoleRecord,
    choose_archive,
    other_archive_warnings,
    plan_stack,
    restorable,
)
from topologies.backup.repository.restic import RepositoryEntry
from topologies.errors import CheckFailed, InvalidInput


def test_a_replica_that_came_from_another_shard_and_was_promoted_is_taken_beside_its_old_primary() -> None:
    """Shard 1 lost its nodes one after the other, and one of shard 2 took over (cluster-allow-replica-migration)."""
    lost = replace(ARCHIVE, looks=(RoleRecord(90.0, True, LOW), RoleRecord(200.0, False)))
    head = replace(ARCHIVE, node="node-2-1", shard=2, looks=(RoleRecord(90.0, True, HIGH),))
    came = replace(ARCHIVE, node="node-2-3", shard=2, looks=(RoleRecord(90.0, False), RoleRecord(210.0, True, LOW)))
    every = [lost, head, came]
    assert restorable(every) == ((100, 199), (210, 399))
    assert {node.shard: node.node for node in plan_stack(every, 150).nodes} == {1: "node-1", 2: "node-2-1"}
    assert {node.shard: node.node for node in plan_stack(every, 300).nodes} == {2: "node-2-1", 3: "node-2-3"}


def test_a_stale_claim_counts_for_nothing_also_where_its_slots_were_shared_out_since() -> None:
    stale = replace(ARCHIVE, looks=(RoleRecord(90.0, True, LOW),))
    head = replace(ARCHIVE, node="node-2", looks=(RoleRecord(90.0, False), RoleRecord(200.0, True, ((0, 4000),))))
    other = replace(ARCHIVE, node="node-3", shard=2, looks=(RoleRecord(90.0, True, ((4001, 16383),)),))
    assert {node.shard: node.node for node in plan_stack([stale, head, other], 300).nodes} == {1: "node-2", 2: "node-3"}


def test_a_second_about_which_nodes_disagreed_is_refused() -> None:
    later = replace(ARCHIVE, looks=(RoleRecord(90.0, False), RoleRecord(200.0, True, ((4000, 9000),))))
    low = replace(ARCHIVE, node="node-2", looks=(RoleRecord(90.0, True, LOW),))
    high = replace(ARCHIVE, node="node-3", looks=(RoleRecord(90.0, True, HIGH),))
    with pytest.raises(OutsideArchive, match="disagreed about who served slots 0-3999, 9001-16383"):
        plan_stack([later, low, high], 300)


def test_the_archive_of_another_stack_is_left_alone_and_one_that_was_there_before_goes_on(tmp_path: Path) -> None:
    place = Place(tmp_path)
    place.write(b"1")
    other = ArchiveRepository(place.memory, "other", "theirs")  # type: ignore[arg-type]
    with pytest.raises(CheckFailed, match="belongs to stack shop; give stack other a "):
        other.prepare()
    place.memory.keep("segment", {"stack": "other"}, b"")
    place.store.prepare()


def test_two_machines_with_a_stack_of_one_name_keep_each_others_archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("topologies.backup.point_in_time.segments.FANOUT", 3)
    monkeypatch.setattr("topologies.backup.point_in_time.upload.FANOUT", 1)
    ours = Place(tmp_path / "ours")
    theirs = Place(tmp_path / "theirs", ours.memory, "theirs")
    moments = {ours: ours.now, theirs: theirs.now}
    for number in range(12):
        for place in (ours, theirs):
            place.write(b"%s %d" % (place.owner.encode(), number))
            place.uploader.tidy()
            if number % 5 == 0:  # the agent starts again, and reads what is there
                place.shipper.close()
                place.begin()
    assert owners(ours.memory, "shop") == ["ours", "theirs"]  # type: ignore[arg-type]
    for place, moment in moments.items():
        assert place.fetched(moment + 10)["appendonly.aof.1.incr.aof"] == place.server.incr.read_bytes()


def test_an_archive_of_the_previous_release_goes_on_and_is_safe_from_then_on(tmp_path: Path) -> None:
    place = Place(tmp_path / "ours")
    moment = place.write(b"1")
    place.write(b"2")
    for identity, (entry, name, data) in list(place.memory.entries.items()):
        del place.memory.entries[identity]
        place.memory.keep(name, {tag: value for tag, value in entry.tags.items() if tag != "owner"}, data)
    assert owners(place.memory, "shop") == [""]  # type: ignore[arg-type]
    place.store.adopt_unowned()
    place.shipper.close()
    place.begin()
    place.write(b"3")
    assert owners(place.memory, "shop") == ["ours"]  # type: ignore[arg-type]
    assert place.fetched(moment)["appendonly.aof.1.incr.aof"] == place.server.incr.read_bytes()
    assert len({(one.first, one.last) for one in place.store.segments}) == len(place.store.segments) == 3


def test_a_copy_of_an_entry_that_could_not_be_removed_is_not_made_again() -> None:
    def entry(identity: str, **tags: str) -> RepositoryEntry:
        return RepositoryEntry(identity, datetime.now(UTC), {"stack": "shop", "kind": "segment", **tags})

    found = [entry("a", first="1", last="1"), entry("b", first="1", last="1", owner="ours"), entry("c", first="2", last="2")]
    assert unowned_entries(found, "ours") == ["c"]


def test_a_second_comes_from_the_own_archive_and_else_from_the_only_other_one_that_has_it() -> None:
    early = replace(ARCHIVE, looks=(RoleRecord(90.0, True),))
    late = replace(ARCHIVE, looks=(RoleRecord(250.0, True),))
    assert choose_archive({"ours": [early], "theirs": [early]}, "ours", 150) == "ours"
    assert choose_archive({"ours": [late], "gone": [early]}, "ours", 150) == "gone"
    assert choose_archive({"ours": [late], "gone": [early]}, "ours", 5) == "ours", "its refusal names the nearest second"
    assert choose_archive({"": [early]}, "ours", 150) == "", "of an earlier release, on a machine that is gone"
    assert choose_archive({}, "ours", 150) == ""
    with pytest.raises(InvalidInput, match=r"several stacks with this name; choose one .*--owner ('' or gone|gone or '')"):
        choose_archive({"ours": [late], "gone": [early], "": [early]}, "ours", 150)


@pytest.mark.parametrize("moment", [202, 500], ids=["during a failover", "not archived yet"])
def test_a_second_that_the_own_archive_refuses_is_not_taken_from_another_machine(moment: int) -> None:
    failover = replace(ARCHIVE, looks=(RoleRecord(90.0, True), RoleRecord(200.0, False), RoleRecord(205.0, True)))
    trial = replace(ARCHIVE, covered=900.0)
    assert choose_archive({"ours": [failover], "trial": [trial]}, "ours", moment) == "ours"


def test_a_new_machine_that_restores_its_own_empty_second_is_told_where_the_data_is() -> None:
    archive = replace(ARCHIVE, looks=(RoleRecord(90.0, True),))
    [warning] = other_archive_warnings({"ours": [archive], "gone": [archive], "never stored": []}, "ours")
    assert f"--at {restorable([archive])[-1][1]} --owner gone" in warning
