"""What is read of a source before its data moves."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from topologies.migration import source_facts
from topologies.migration.source import Source
from topologies.migration.source_server import Login, SourceServer
from topologies.servers.replies import Reply
from topologies.servers.server_connection import Refused


def test_redis_5_tells_less_and_in_other_words(monkeypatch: pytest.MonkeyPatch) -> None:
    everything = "redis_version:5.0.14\r\ncmdstat_mget:calls=3,usec=9\r\ndb0:keys=200,expires=0\r\ndb17:keys=2,expires=0\r\n"
    replies: dict[tuple[str, ...], Reply] = {
        ("INFO", "everything"): "",
        ("INFO", "all"): everything,
        ("MODULE", "LIST"): [["name", "ReJSON", "ver", 10007]],
    }

    def ask(*command: str) -> Reply:
        if command not in replies:
            raise Refused(f"unknown command {command[0]}")
        return replies[command]

    monkeypatch.setattr(source_facts, "SourceConnection", lambda *_: nullcontext(SimpleNamespace(ask=ask)))
    source = Source("standalone", "redis", "5.0.14", (SourceServer("10.0.0.5", 6379),), Login())
    facts = source_facts.read_facts(source)
    assert (dict(facts.keys), dict(facts.calls), facts.module_versions) == ({0: 200, 17: 2}, {"mget": 3}, {"ReJSON": 10007})
    assert facts.several_keys is None


def test_the_servers_table_says_which_commands_have_several_keys(monkeypatch):
    table = {
        "get": ["get", 2, ["readonly"], 1, 1, 1],
        "del": ["del", -2, ["write"], 1, -1, 1],
        "rename": ["rename", 3, ["write"], 1, 2, 1],
        "eval": ["eval", -3, ["noscript", "movablekeys"], 0, 0, 0],
        "exec": ["exec", 1, ["noscript"], 0, 0, 0],
        "ping": ["ping", -1, ["fast"], 0, 0, 0],
        "json.mget": ["JSON.MGET", -3, ["readonly", "module"], 1, -2, 1],
    }

    def ask(*command):
        if command == ("INFO", "everything"):
            return "".join(f"cmdstat_{name}:calls=3\r\n" for name in (*table, "renamed"))
        if command[:2] == ("COMMAND", "INFO"):
            return [table.get(name) for name in command[2:]]
        raise Refused("unknown command")

    monkeypatch.setattr(source_facts, "SourceConnection", lambda *_: nullcontext(SimpleNamespace(ask=ask)))
    facts = source_facts.read_facts(Source("standalone", "redis", "8.0.2", (SourceServer("10.0.0.5", 6379),), Login()))
    assert facts.several_keys == {"del", "rename", "eval", "exec", "json.mget"}
