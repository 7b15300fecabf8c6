"""An archive is whole only if the repository has every piece that its index names."""

from dataclasses import replace

import pytest

from tests.unit.backup.point_in_time.test_upload import Place
from topologies.backup.point_in_time.archive_repository import ArchiveRepository
from topologies.backup.point_in_time.missing_pieces import without_files
from topologies.backup.point_in_time.restore_plan import restorable


@pytest.fixture(params=["tagged", "of an earlier release"])
def place(request, tmp_path):
    """Three writes in three segments. The segment of an idle time between them was removed, as the agent does."""
    place = Place(tmp_path)
    place.write(b"one")
    place.write(b"two")
    place.uploader._add({}, [])
    place.store.forget(place.store.segments[-1:], [])
    place.write(b"three")
    if request.param != "tagged":
        for identity, (entry, name, data) in place.memory.entries.items():
            tags = {tag: value for tag, value in entry.tags.items() if not tag.startswith("piece")}
            place.memory.entries[identity] = (replace(entry, tags=tags), name, data)
    return place


def periods_and_missing(place):
    index, missing = ArchiveRepository(place.memory, "shop", place.owner).load_with_missing()
    return restorable(without_files(index.archives.values(), missing)), missing


def test_the_gap_of_an_idle_time_is_no_loss(place):
    periods, missing = periods_and_missing(place)
    assert (periods[-1][1], missing) == (place.now - 1, [])


@pytest.mark.parametrize("lost", [0, 1, "base"])
def test_seconds_that_need_a_lost_entry_are_not_offered(place, lost):
    (base,) = place.store.bases.values()
    del place.memory.entries[base if lost == "base" else place.store.segments[lost].entry]
    periods, missing = periods_and_missing(place)
    assert (periods, len(missing)) == ((), 1)


def test_the_agent_reports_a_loss_until_the_entry_is_back(tmp_path):
    place = Place(tmp_path)
    for value in (b"one", b"two", b"three"):
        place.write(value)
    identity = place.store.segments[1].entry
    entry = place.memory.entries.pop(identity)
    place.uploader.look_for_losses()
    place.write(b"four")
    assert "has lost a part of node-1" in place.uploader.problems()[0]
    assert (place.uploader.restorable(), place.uploader.current_until) == (None, 0)
    place.memory.entries[identity] = entry
    place.uploader.look_for_losses()
    assert (place.uploader.problems(), place.uploader.current_until) == ([], place.now)
