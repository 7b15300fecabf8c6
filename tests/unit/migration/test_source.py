"""The address of a source, and what must not be in it."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from topologies.errors import CheckFailed, UsageError
from topologies.migration import source
from topologies.migration.source import Source, SourceAddress
from topologies.migration.source_server import Login, SourceServer
from topologies.servers.server_connection import Refused


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("redis://shop@10.0.0.1:6380", SourceAddress("10.0.0.1", 6380, "shop", False, "")),
        ("cache.example.com", SourceAddress("cache.example.com", 6379, "", False, "")),
        ("rediss://[::1]:7000/main", SourceAddress("::1", 7000, "", True, "main")),
    ],
)
def test_addresses(url: str, expected: SourceAddress) -> None:
    assert SourceAddress.parse(url) == expected


@pytest.mark.parametrize(
    ("url", "said"), [("redis://a:secret@b", "holds a password"), ("http://b", "no address"), ("redis://b:99999", "no address")]
)
def test_refused_addresses(url: str, said: str) -> None:
    with pytest.raises(UsageError, match=said) as refused:
        SourceAddress.parse(url)
    assert "secret" not in str(refused.value)


def test_a_source_survives_json_and_does_not_show_its_password() -> None:
    source = Source("cluster", "redis", "7.0.15", (SourceServer("a", 1, slots=((0, 5),)),), Login("u", "secret"))
    assert Source.of_data(source.to_data()) == source
    assert "secret" not in repr(source)


def test_a_service_that_hides_its_settings_has_the_default_number_of_databases(monkeypatch: pytest.MonkeyPatch) -> None:
    """Else those that come into use later could not return."""

    def ask(*command: str | int) -> str:
        if command[0] in ("CONFIG", "MODULE"):
            raise Refused(f"unknown command {command[0]}")
        return "OK"

    monkeypatch.setattr(source, "SourceConnection", lambda *_: nullcontext(SimpleNamespace(ask=ask)))
    assert source._databases(SourceServer("10.0.0.5", 6379), {"db0": "keys=1"}, Login()) == 16


def test_a_cluster_with_a_failing_primary_does_not_move_without_its_keys():
    nodes = "a 10.0.0.5:6379@16379 myself,master - 0 0 1 connected 0-99\nb 10.0.0.6:6379@16379 master,fail - 0 0 2 connected 100"
    with pytest.raises(CheckFailed, match=r"10\.0\.0\.6:6379 of the cluster is failing"):
        source._cluster(SimpleNamespace(ask=lambda *_: nodes), {}, SourceServer("10.0.0.5", 6379), Login())


def test_announced_host_names_are_read():
    nodes = "a 10.0.0.5:6379@16379,one.example,shard-id=1 master\nb 10.0.0.6:6379@16379 master\n"
    assert source._host_names(nodes) == {"a": "one.example", "b": ""}
