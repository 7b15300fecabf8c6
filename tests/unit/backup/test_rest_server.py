"""Repositories with limits: one that cannot nest the archive, and one that does not delete."""

from pathlib import Path
from urllib.error import HTTPError

import pytest

from topologies.backup.repository import rest_server
from topologies.backup.repository.restic import Repository
from topologies.errors import Unreachable

PLACE = "rest:https://host/team/shop/"
INSIDE, SIBLING = "rest:https://host/team/shop/point-in-time/", "rest:https://host/team/shop-point-in-time/"


def open_repository(location):
    return Repository(location, Path("/nowhere"), None)


def serve(monkeypatch, answers):
    def request(repository, _method, path):
        if (code := answers.get(repository.location + path, 404)) != 200:
            raise HTTPError(path, code, "", None, None)

    monkeypatch.setattr(rest_server, "rest_request", request)


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        pytest.param({}, SIBLING, id="too deep"),
        pytest.param({INSIDE: 405}, INSIDE, id="behind a proxy"),
        pytest.param({f"{INSIDE}config": 200}, INSIDE, id="exists inside"),
        pytest.param({INSIDE: 405, f"{SIBLING}config": 200}, SIBLING, id="exists beside"),
    ],
)
def test_the_archive_is_where_it_exists_or_can_exist(answers, expected, monkeypatch):
    serve(monkeypatch, answers)
    assert rest_server.find_archive(PLACE, open_repository).location == expected


@pytest.mark.parametrize("code", [401, 502])
def test_a_server_that_does_not_tell_moves_no_archive(code, monkeypatch):
    serve(monkeypatch, {f"{INSIDE}config": code})
    with pytest.raises(Unreachable, match=str(code)):
        rest_server.find_archive(PLACE, open_repository)


def test_entries_that_are_still_listed_were_not_forgotten(monkeypatch):
    monkeypatch.setattr(Repository, "run", lambda _self, *words, **_: "a\nc\n" if words[0] == "list" else "")
    open_repository(PLACE).forget(["b"])
    with pytest.raises(Unreachable, match="did not delete 1 of 2 entries"):
        open_repository(PLACE).forget(["a", "b"])
