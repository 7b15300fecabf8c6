"""The address of a source, and what must not be in it."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from topologies.errors import UsageError
from topologies.migration import source
from topologies.migration.source import Source, SourceAddress
from topologies.migration.source_server import Login, SourceServer
from topologies.servers.node_connections import Refused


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
        if command[0] == "CONFIG":
            raise Refused("unknown command 'CONFIG'")
        return "OK"

    monkeypatch.setattr(source, "SourceConnection", lambda *_: nullcontext(SimpleNamespace(ask=ask)))
    assert source._databases(SourceServer("10.0.0.5", 6379), {"db0": "keys=1"}, Login()) == 16
