"""The sampler reads all keys of a small server and random ones of a large one, in small requests with long pauses."""

import threading
from typing import Any, cast

import pytest

from tests.unit.clock import FakeClock, StopAfter
from topologies.servers.key_connection import KeyLink, RawCommand
from topologies.servers.server_connection import Refused
from topologies.tuning import key_sampler
from topologies.tuning.key_sampler import KeySampler, longest_by_type
from topologies.tuning.samples import Elements, ShardKeys
from topologies.util.byte_sizes import MIB

HASH = b"profile:7"
GONE = b"gone:1"


class FakeServer:
    """Answers the commands of the sampler for strings, one hash, and a key that has just expired."""

    node = type("Node", (), {"name": "node-1"})

    def __init__(self, keys: int, policy: str = "noeviction") -> None:
        self.names = [HASH, GONE, *(b"user:%d" % number for number in range(keys - 2))]
        self.policy = policy
        self.requests: list[list[RawCommand]] = []

    def ask(self, *command: Any) -> bytes:
        if "commandstats" in command:
            return b"cmdstat_type:calls=10,usec=10,usec_per_call=1.0\r\n"
        return f"db3:keys={len(self.names)},expires=0\r\nmaxmemory_policy:{self.policy}\r\ncluster_enabled:0\r\n".encode()

    def raw(self, commands: list[RawCommand], database: int = 0) -> list[Any]:
        if commands[0][0] != "READONLY":
            assert database == 3
            self.requests.append(commands)
        return [self._answer(*command) for command in commands]

    def _answer(self, *command: Any) -> Any:
        verb, name = command[1] if command[0] == "OBJECT" else command[0], command[-1]
        if verb == "SCAN":
            start, ends = int(command[1]), int(command[1]) + int(command[3])
            return [b"0" if ends >= len(self.names) else b"%d" % ends, self.names[start:ends]]
        strings = {"TYPE": b"string", "MEMORY": 100, "FREQ": 90 if name == b"user:5" else 6, "ENCODING": b"embstr", "PTTL": -1}
        others: dict[bytes, dict[str, Any]] = {
            GONE: {"TYPE": b"none", "MEMORY": None, "FREQ": None, "ENCODING": None, "PTTL": -2},
            HASH: {"TYPE": b"hash", "MEMORY": 5000, "ENCODING": b"hashtable"},
        }
        elements = {"HLEN": 2, "HRANDFIELD": [b"name", b"Ada", b"text", b"t" * 100]}
        return {**strings, **elements, **others.get(name, {})}.get(verb, Refused("ERR unknown command"))


def test_key_sizes_of_redis_8() -> None:
    fields = {
        "db0_distrib_strings_sizes": "0=1,16=7,8M=1",
        "db0_distrib_hashes_items": "1K=1",
        "db1_distrib_hashes_items": "64=2",
    }
    assert longest_by_type(fields) == {"string": 8 * MIB, "hash": 1024}
    assert longest_by_type({"db0": "keys=1,expires=0"}) is None


def sample(server: FakeServer, seconds: float = 5.0) -> ShardKeys:
    return KeySampler(cast(KeyLink, server), 1, seconds, threading.Event()).run()


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> FakeClock:
    """A sampler without pauses, on a clock that the machine's speed does not move."""
    monkeypatch.setattr(key_sampler, "MOST_OF_ITS_TIME", 1.0)
    monkeypatch.setattr(key_sampler, "time", fake := FakeClock(tick=0.00001))
    return fake


def test_all_keys_of_a_small_server() -> None:
    found = sample(FakeServer(300))
    assert found.is_complete
    assert found.searched_share == 1
    assert len(found.sampled) == 299, "without the one that expired"
    assert found.largest[0].name == HASH
    assert found.largest[0].elements == Elements(count=2, average_bytes=55.5, longest_bytes=100)
    assert found.frequencies == {}, "the server does not count accesses"


def test_some_keys_of_a_large_server() -> None:
    server = FakeServer(20_000, "allkeys-lfu")
    found = sample(server)
    assert not found.is_complete
    assert key_sampler.RANDOM_KEYS <= len(found.sampled) < 20_000
    assert found.searched == 19_999, "all were searched for large and frequent ones"
    assert (found.frequent[0].name, found.frequent[0].frequency) == (b"user:5", 90)
    assert {str(command[0]) for commands in server.requests for command in commands} <= {
        "SCAN", "RANDOMKEY", "TYPE", "MEMORY", "OBJECT", "PTTL", "HLEN", "HRANDFIELD",
    }  # fmt: skip


def test_the_node_works_a_hundredth_of_the_time(monkeypatch: pytest.MonkeyPatch, clock: FakeClock) -> None:
    monkeypatch.setattr(key_sampler, "MOST_OF_ITS_TIME", 0.01)
    found = KeySampler(cast(KeyLink, FakeServer(50_000)), 1, 0.5, StopAfter(clock, 60)).run()
    assert 0 < found.busy_seconds <= 0.02 * clock.monotonic(), "half of it is the last request, whose pause may end with the time"
    assert found.searched < 50_000


def test_it_ends_at_once_when_the_program_does() -> None:
    stopped = threading.Event()
    stopped.set()
    server = FakeServer(50_000)
    KeySampler(cast(KeyLink, server), 1, 60, stopped).run()
    assert len(server.requests) <= 3
