"""What a copy may do to the stack that gets the data."""

from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from tests.unit.fake_connections import FakeFleet
from tests.unit.observations import inventory_of
from topologies.data.copy.target_shards import TargetShards
from topologies.errors import CheckFailed, HoldsData, Unreachable
from topologies.migration import copy_and_follow
from topologies.migration.record import Record
from topologies.migration.source import Source
from topologies.migration.source_server import Login, SourceServer
from topologies.stack.inventory import Access, Credentials

SOURCE = Source("standalone", "redis", "8.0.2", (SourceServer("10.0.0.5", 6379),), Login())
ACCESS = Access(inventory=inventory_of("sentinel"), credentials=Credentials.of({}))


def test_what_applications_write_while_the_source_is_read_is_not_deleted(monkeypatch: pytest.MonkeyPatch) -> None:
    """The stack is open until then, and an application may have turned to it already."""
    looks: Iterator[Exception | None] = iter((None, HoldsData("it holds 5 keys")))

    def require_empty(*_: object) -> None:
        if problem := next(looks):
            raise problem

    names = (
        "_present_targets", "_is_closed_for", "require_room", "require_faithful_copies", "empty", "stack_as_target",
        "Containers", "Flows", "forget_everything",
    )  # fmt: skip
    mocks = {name: MagicMock() for name in names}
    for name, mock in mocks.items():
        monkeypatch.setattr(copy_and_follow, name, mock)
    mocks["_is_closed_for"].return_value = False
    monkeypatch.setattr(copy_and_follow, "require_empty", require_empty)
    monkeypatch.setattr(copy_and_follow, "_connect", lambda *_: ([MagicMock()], None))
    monkeypatch.setattr(copy_and_follow, "close_nodes", lambda *arguments: arguments[-1]())
    with pytest.raises(HoldsData):
        copy_and_follow._begin(SOURCE, ACCESS, replace=False, again=True, say=lambda _: None, report=lambda _: None)
    mocks["empty"].assert_not_called()
    mocks["forget_everything"].assert_called_once()


@pytest.fixture
def kept(monkeypatch: pytest.MonkeyPatch) -> list[Record]:
    """What is written down about a source whose password was changed since an earlier run."""
    written: list[Record] = []

    def follow(_: object) -> None:
        raise CheckFailed("a replica cannot follow the source: Unable to AUTH to MASTER")

    monkeypatch.setattr(copy_and_follow, "telling_what_stays_closed", lambda *_: nullcontext())
    monkeypatch.setattr(copy_and_follow, "read_record", lambda _: Record(SOURCE))
    monkeypatch.setattr(copy_and_follow, "write_record", lambda _, record: written.append(record))
    monkeypatch.setattr(copy_and_follow, "find_relays", lambda *_: [SimpleNamespace(await_copy=follow)])
    monkeypatch.setattr(copy_and_follow, "_is_closed_for", lambda *_: True)
    return written


@pytest.mark.usefixtures("kept")
def test_a_relay_that_cannot_log_in_any_more_is_made_anew() -> None:
    assert copy_and_follow._left(SOURCE, ACCESS, print, print) is None
    with pytest.raises(CheckFailed, match="copy everything again"), copy_and_follow.resumed(Record(SOURCE), ACCESS, print, print):
        pass


def test_a_new_password_counts_from_the_next_run_on(kept: list[Record], monkeypatch: pytest.MonkeyPatch) -> None:
    """The cut-over and whatever opens the source log in with what is written down."""

    def release(_: str) -> None:
        assert [record.source.login.password for record in kept] == ["new"]
        raise Unreachable("the test ends here")

    monkeypatch.setattr(copy_and_follow, "release_source", release)
    with pytest.raises(Unreachable, match="ends here"):
        copy_and_follow.copy_source(replace(SOURCE, login=Login(password="new")), ACCESS)


@pytest.mark.parametrize(
    ("used_bytes", "coming_bytes", "fits"), [(100_000_000, 0, True), (120_000_000, 0, False), (0, 120_000_000, False)]
)
def test_the_stack_opens_only_when_the_data_fits_under_the_limits_that_come_back(
    used_bytes: int, coming_bytes: int, fits: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The source has grown since the copy began. During a copy, servers have no limit."""
    access = Access(inventory=inventory_of("sentinel", memory={"maxmemory": "100mb"}), credentials=Credentials.of({}))
    config = {"databases": "16", "cluster-enabled": "no", "maxmemory": "0", "repl-backlog-size": "0"}
    fleet = FakeFleet(access.inventory, config)
    for link in fleet.links.values():
        link.info = f"used_memory:{used_bytes}\r\n"
    flows = SimpleNamespace(open=lambda: True, copy=lambda: None, close=lambda: None, source_bytes=lambda: coming_bytes)
    monkeypatch.setattr(copy_and_follow, "_present_targets", lambda *_: TargetShards(("node-1",)))
    monkeypatch.setattr(copy_and_follow, "Fleet", lambda *_: nullcontext(fleet))
    monkeypatch.setattr(copy_and_follow, "_left", lambda *_: flows)
    expected = nullcontext() if fits else pytest.raises(CheckFailed, match=r"node-1 would hold .* raise memory\.maxmemory")
    with expected, copy_and_follow.resumed(Record(SOURCE), access, print, print):
        pass
