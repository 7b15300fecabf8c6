"""A source accepts writes again before its migration is forgotten: nobody else knows the rules of its users."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.unit.migration.test_cut_over import RECORD
from topologies.errors import CheckFailed, Unreachable, UsageError
from topologies.migration import release
from topologies.migration.record import Record
from topologies.migration.relay import TO_STACK

USERS = {"10.0.0.5:6379": ["user default on nopass ~* &* +@all"]}


@pytest.fixture
def done(monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """What changes the source or the record after a cut-over."""
    found: list[object] = []
    relays = {TO_STACK: {1: SimpleNamespace(name="redis-shop-relay-1")}}
    monkeypatch.setattr(release, "relay_containers", lambda _, purpose: relays.get(purpose, {}))
    monkeypatch.setattr(release, "read_record", lambda _: replace(RECORD, state="moved", users=USERS))
    monkeypatch.setattr(release, "write_record", lambda *_: None)
    writes = SimpleNamespace(allow=found.append, read_writers=dict)
    monkeypatch.setattr(release, "source_writes", lambda *_, **__: nullcontext(writes))
    monkeypatch.setattr(release, "forget_everything", lambda _: found.append("forgotten"))
    return found


def test_users_get_their_rights_back_before_a_migration_is_forgotten(done: list[object]) -> None:
    release.give_up("shop")
    assert done == [USERS, "forgotten"]


def test_users_who_were_changed_since_the_cut_over_keep_their_new_rules(
    done: list[object], monkeypatch: pytest.MonkeyPatch
) -> None:
    [server], changed = USERS, "user default on nopass ~* &* -@all +set"
    writes = SimpleNamespace(allow=done.append, read_writers=lambda: {server: [changed]})
    monkeypatch.setattr(release, "source_writes", lambda *_, **__: nullcontext(writes))
    release.release_source("shop")
    assert done == [{server: [*USERS[server], changed]}]


def test_nothing_is_forgotten_while_the_source_does_not_answer(done: list[object], monkeypatch: pytest.MonkeyPatch) -> None:
    def silent(*_: object, **__: object) -> None:
        raise Unreachable("10.0.0.5:6379 does not answer")

    monkeypatch.setattr(release, "source_writes", silent)
    with pytest.raises(CheckFailed, match=r"does not answer\. Run .* `docker rm --force redis-shop-relay-1`"):
        release.give_up("shop")
    assert done == []


def test_a_stack_with_the_only_complete_copy_is_not_deleted(done: list[object], monkeypatch: pytest.MonkeyPatch) -> None:
    """An interrupted return has replaced a part of the source."""
    release.require_complete_source("shop")
    monkeypatch.setattr(release, "relay_containers", lambda *_: {1: "relay"})
    with pytest.raises(UsageError, match=r"only stack shop has all data. .* back --stack shop`"):
        release.require_complete_source("shop")
    assert done == []


def test_an_engine_that_does_not_answer_may_know_of_a_return(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    socket = tmp_path / "engine"
    monkeypatch.setenv("DOCKER_HOST", f"unix://{socket}")
    release.require_complete_source("shop")  # a machine without an engine
    socket.touch()
    with pytest.raises(Unreachable):
        release.require_complete_source("shop")


def test_a_source_that_is_gone_does_not_matter_while_it_was_not_changed(
    done: list[object], monkeypatch: pytest.MonkeyPatch
) -> None:
    untouched: Record = RECORD
    monkeypatch.setattr(release, "read_record", lambda _: untouched)
    monkeypatch.setattr(release, "source_writes", None)
    release.give_up("shop")
    assert done == ["forgotten"]
