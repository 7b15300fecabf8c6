"""Moving in from a running Redis, next to `redis-cli --rdb` and a replay of that file, which lose what is written meanwhile."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from bench.client_latency import observed
from bench.comparison import Comparison
from bench.docker_run_cluster import docker
from topologies.data.copy.copy_snapshots import copy_into_stack
from topologies.data.scratch_content import snapshot_file
from topologies.errors import Unreachable
from topologies.migration.abandon import abandon
from topologies.migration.copy_and_follow import copy_source
from topologies.migration.source import Source, SourceAddress, find_source
from topologies.migration.source_server import Login
from topologies.migration.target import source_as_target
from topologies.servers.connect import open_client
from topologies.stack.inventory import Access, Credentials
from topologies.throwaway.stack import throwaway_stack

SPEC: dict[str, Any] = {"topology": "cluster", "shards": 3, "replicas": 1, "memory": {"maxmemory": "512mb"}}
IMAGE, PORT, PASSWORD = "redis-topologies/node:redis-8.0", 6379, "bench-source"
USERS = ("admin", "app")
SNAPSHOT = "/tmp/dump.rdb"  # noqa: S108 - in a throw-away container
START_SECONDS, QUIET_SECONDS = 30.0, 5.0
STRINGS = "for i = ARGV[1], ARGV[2] do redis.call('SET', 'key:' .. i, string.rep(string.char(65 + i % 26), ARGV[3])) end"
MIXED = """
for i = ARGV[1], ARGV[2] do
  local key, kind = 'key:' .. i, i % 5
  if kind == 0 then redis.call('SET', key, string.rep('x', i % 5000), 'EX', 100000 + i)
  elseif kind == 1 then for f = 1, 20 do redis.call('HSET', key, 'field:' .. f, i * f) end
  elseif kind == 2 then for f = 1, 50 do redis.call('RPUSH', key, i + f) end
  elseif kind == 3 then for f = 1, 30 do redis.call('ZADD', key, f, 'member:' .. f) end
  else redis.call('XADD', key, '*', 'field', i) end
end
"""
DATA = {"small": (300_000, STRINGS, 100), "large": (3000, STRINGS, 100_000), "mixed": (100_000, MIXED, 0)}
"""Number of keys, the script that makes them, and the size of their values."""
BATCH = 1000


def compare(rounds: int, scale: float) -> list[Comparison]:
    """Keys and megabytes per second until the target holds, and is proven to hold, everything; and the source's clients."""
    found: list[Comparison] = []
    with throwaway_stack(SPEC, "bench", "migrate") as stack:
        for name, (keys, script, size) in DATA.items():
            ours, peer, quiet, busy, fetching = [], [], [], [], []
            with source_with(keys, script, size) as (source, access, container):
                megabytes = _memory(source) / 1e6
                for _ in range(rounds):
                    figures: dict[str, float] = {}
                    with observed(access, figures):
                        time.sleep(QUIET_SECONDS)
                    quiet.append(figures["p99_ms"])
                    began = time.perf_counter()
                    with observed(access, figures):
                        copy_source(source, stack.access, replace=True, again=True, say=lambda _line: None)
                    ours.append(time.perf_counter() - began)
                    busy.append(figures["p99_ms"])
                    abandon(stack.access)
                    with observed(access, figures):
                        seconds = _fetch(container)
                    fetching.append(figures["p99_ms"])
                    peer.append(seconds + _replay(container, stack.access))
            for unit, amount in (("keys/s", keys), ("MB/s", megabytes)):
                speeds = [tuple(amount / seconds for seconds in several) for several in (ours, peer)]
                found.append(Comparison(f"migrating {name} values", unit, speeds[0], speeds[1]))
            for title, others, target in (("before", quiet, 1.5), ("during redis-cli --rdb", fetching, None)):
                about = f"p99 of the source's clients, {name} values, next to that {title}"
                found.append(Comparison(about, "ms", tuple(busy), tuple(others), target))
    return found


@contextmanager
def source_with(keys: int, script: str, size: int) -> Iterator[tuple[Source, Access, str]]:
    """A plain server with keys: as a source, as something to which clients connect, and its container."""
    users = [word for name in USERS for word in ("--user", name, "on", f">{PASSWORD}", "~*", "&*", "+@all")]
    options = ("--save", "", "--protected-mode", "no", "--repl-diskless-sync-delay", "0")  # it would wait for 5 s
    container = docker("run", "-d", IMAGE, "redis-server", *options, *users).strip()
    try:
        host = docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container).strip()
        login = Login("admin", PASSWORD)
        source = _await(SourceAddress(host, PORT, login.user, False, ""), login)
        with open_client((host, PORT), login.user, PASSWORD) as client:
            for first in range(0, keys, BATCH):
                client.eval(script, 0, first, min(keys, first + BATCH) - 1, size)
        access = source_as_target(lambda: source, login).access
        yield source, access.model_copy(update={"credentials": Credentials.of(dict.fromkeys(USERS, PASSWORD))}), container
    finally:
        docker("rm", "-f", "-v", container)


def _await(address: SourceAddress, login: Login) -> Source:
    deadline = time.monotonic() + START_SECONDS
    while True:
        try:
            return find_source(address, login)
        except Unreachable:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def _memory(source: Source) -> int:
    server = source.primaries[0]
    with open_client((server.host, server.port), source.login.user, PASSWORD) as client:
        info: Any = client.info("memory")
        return int(info["used_memory_dataset"])


def _fetch(container: str) -> float:
    """Fetch a snapshot with redis-cli; returns the seconds."""
    began = time.perf_counter()
    docker("exec", "-e", f"REDISCLI_AUTH={PASSWORD}", container, "redis-cli", "--user", "admin", "--rdb", SNAPSHOT)
    return time.perf_counter() - began


def _replay(container: str, access: Access) -> float:
    """Copy that snapshot into the stack; returns the seconds."""
    with TemporaryDirectory() as folder:
        path = Path(folder) / "dump.rdb"
        began = time.perf_counter()
        docker("cp", f"{container}:{SNAPSHOT}", str(path))
        copy_into_stack(access, [snapshot_file(path, "dump")], replace=True)
        return time.perf_counter() - began
