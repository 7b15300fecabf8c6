"""What the next process gets to know of a migration."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from tests.unit.observations import inventory_of
from topologies.errors import Unreachable
from topologies.migration import record
from topologies.migration.record import Record
from topologies.migration.source import Source
from topologies.migration.source_server import Login, SourceServer
from topologies.stack.inventory import Access, Credentials

SOURCE = Source("standalone", "redis", "8.0.2", (SourceServer("10.0.0.5", 6379),), Login("admin", "old"), "shop")


def test_the_record_of_an_earlier_release_opens(monkeypatch: pytest.MonkeyPatch) -> None:
    server = {"host": "10.0.0.5", "port": 6379, "is_primary": True, "slots": [], "databases": 16, "announce_as": ""}
    login = {"user": "admin", "password": "old", "ca": ""}
    source = {"topology": "standalone", "engine": "redis", "version": "8.0.2", "servers": [server], "login": login, "stack": ""}
    kept = {"source": source, "state": "moved", "users": {}, "is_mirrored": False, "compared": {"keys": 1, "offsets": [2]}}
    monkeypatch.setattr(record, "relay_containers", lambda *_: {1: SimpleNamespace()})
    monkeypatch.setattr(record, "read_file", lambda *_: kept)
    assert record.read_record("cluster") == Record(replace(SOURCE, stack=""), "moved")


@pytest.mark.parametrize(("stack", "is_up", "password"), [("shop", True, "new"), ("shop", False, "old"), ("", True, "old")])
def test_a_stack_is_a_source_also_when_its_passwords_were_replaced(
    stack: str, is_up: bool, password: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def load_access(name: str) -> Access:
        if not is_up or name != "shop":
            raise Unreachable(f"stack {name} is not up")
        return Access(inventory=inventory_of("standalone"), credentials=Credentials.of({"admin": "new"}))

    kept = record._to_data(Record(replace(SOURCE, stack=stack), "moved"))
    monkeypatch.setattr(record, "relay_containers", lambda *_: {1: SimpleNamespace()})
    monkeypatch.setattr(record, "read_file", lambda *_: kept)
    monkeypatch.setattr(record, "load_access", load_access)
    found = record.read_record("cluster")
    assert found
    assert found.source.login.password == password
