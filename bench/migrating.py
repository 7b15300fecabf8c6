"""Moving in from a running Redis, next to `redis-cli --rdb` and a replay of that file, which lose what is written meanwhile."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.client_latency import with_p99
from bench.comparison import Comparison
from bench.docker_run_cluster import docker
from bench.usage import Usage, measured, resources, seconds
from topologies.data.copy.copy_snapshots import copy_into_stack, empty
from topologies.data.copy.target_shards import find_targets
from topologies.data.scratch_content import snapshot_file
from topologies.errors import Unreachable
from topologies.migration.abandon import abandon
from topologies.migration.copy_and_follow import copy_source
from topologies.migration.source import Source, SourceAddress, find_source
from topologies.migration.source_flows import COMPARING
from topologies.migration.source_server import Login
from topologies.migration.target import source_as_target
from topologies.servers.connect import open_client
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields, text
from topologies.stack.inventory import Access, Credentials
from topologies.throwaway.stack import throwaway_stack
from topologies.util.waiting import retry, wait_until

TIMES_AS_FAST, P99_FACTOR = 1.5, 1.5
MAXMEMORY_MB = 512
IMAGE, PORT, PASSWORD = "redis-topologies/node:redis-8.0", 6379, "bench-source"
USERS = ("admin", "app")
SNAPSHOT = "/tmp/dump.rdb"  # noqa: S108 - in a throw-away container
START_SECONDS, QUIET_SECONDS, IDLE_SECONDS = 30.0, 3.0, 120.0
STRINGS = """
local values = {}
for letter = 0, 25 do values[letter] = string.rep(string.char(65 + letter), ARGV[3]) end
for i = ARGV[1], ARGV[2] do redis.call('SET', 'key:' .. i, values[i % 26]) end
"""
MIXED = """
local filler = string.rep('x', 5000)
local function add(command, key, count, element)
  local words = {}
  for f = 1, count do
    for _, word in ipairs({element(f)}) do words[#words + 1] = word end
  end
  redis.call(command, key, unpack(words))
end
for i = ARGV[1], ARGV[2] do
  local key, kind = 'key:' .. i, i % 5
  if kind == 0 then redis.call('SET', key, filler:sub(1, i % 5000), 'EX', 100000 + i)
  elseif kind == 1 then add('HSET', key, 20, function(f) return 'field:' .. f, i * f end)
  elseif kind == 2 then add('RPUSH', key, 50, function(f) return i + f end)
  elseif kind == 3 then add('ZADD', key, 30, function(f) return f, 'member:' .. f end)
  else redis.call('XADD', key, '*', 'field', i) end
end
"""
DATA = {"small": (300_000, STRINGS, 100), "large": (3000, STRINGS, 100_000), "mixed": (100_000, MIXED, 0)}
"""Number of keys, the script that makes them, and the size of their values."""
BATCH = 1000


@dataclass
class Rounds:
    """The figures of all rounds with one kind of data; those of the source's clients are their p99 in ms."""

    ours: list[Usage] = field(default_factory=list)
    peer: list[Usage] = field(default_factory=list)
    copy_seconds: list[float] = field(default_factory=list)
    quiet: list[float] = field(default_factory=list)
    migrating: list[float] = field(default_factory=list)
    fetching: list[float] = field(default_factory=list)

    def comparisons(self, kind: str, keys: int) -> list[Comparison]:
        name, clients = f"migrating {kind} values", f"p99 of the source's clients, {kind} values"
        ours, peer, floor = (
            tuple(keys / taken for taken in side) for side in (seconds(self.ours), seconds(self.peer), self.copy_seconds)
        )
        return [
            Comparison(name, "keys/s", ours, peer, TIMES_AS_FAST, more_is_better=True),
            Comparison(f"{name}: floor, the copy without any comparison", "keys/s", floor, peer, more_is_better=True),
            *resources(name, self.ours, self.peer),
            Comparison(f"{clients}, next to that before", "ms", tuple(self.migrating), tuple(self.quiet), P99_FACTOR),
            Comparison(f"{clients}: floor, during redis-cli --rdb", "ms", tuple(self.fetching), tuple(self.quiet)),
        ]


def compare(rounds: int, scale: float) -> list[Comparison]:
    """Keys per second until the target holds, and is proven to hold, everything; and the source's clients."""
    spec = {"topology": "cluster", "shards": 3, "replicas": 1, "memory": {"maxmemory": f"{int(MAXMEMORY_MB * max(1, scale))}mb"}}
    found: list[Comparison] = []
    with throwaway_stack(spec, "bench", "migrate") as stack:
        for kind, (usual_keys, script, size) in DATA.items():
            keys, figures = int(usual_keys * scale), Rounds()
            with source_with(keys, script, size) as (source, source_access, container):
                for _ in range(rounds):
                    with with_p99(source_access, figures.quiet):
                        time.sleep(QUIET_SECONDS)
                    with with_p99(source_access, figures.migrating), measured(figures.ours):
                        figures.copy_seconds.append(_migrate(source, stack.access))
                    abandon(stack.access)
                    _reset(stack.access)
                    figures.peer.append(_fetch_and_replay(source_access, container, stack.access, figures.fetching))
                    _reset(stack.access)
            found += figures.comparisons(kind, keys)
    return found


def _migrate(source: Source, access: Access) -> float:
    """Do what `migrate run` does; returns the seconds until it began to compare."""
    began, said = time.perf_counter(), dict[str, float]()

    def say(line: str) -> None:
        said[line] = time.perf_counter() - began

    copy_source(source, access, say=say)
    return said[COMPARING]


def _fetch_and_replay(source: Access, container: str, access: Access, p99s: list[float]) -> Usage:
    with with_p99(source, p99s), measured([]) as fetch:
        docker("exec", "-e", f"REDISCLI_AUTH={PASSWORD}", container, "redis-cli", "--user", "admin", "--rdb", SNAPSHOT)
    with TemporaryDirectory() as folder, measured([]) as replay:
        path = Path(folder) / "dump.rdb"
        docker("cp", f"{container}:{SNAPSHOT}", str(path))
        copy_into_stack(access, [snapshot_file(path, "dump")], replace=False)
    peak = max(fetch.peak_megabytes, replay.peak_megabytes)
    return Usage(fetch.seconds + replay.seconds, fetch.cpu_seconds + replay.cpu_seconds, peak)


def _reset(access: Access) -> None:
    """Give each side the same stack: no keys, empty append-only files, and no memory or work left from the other."""

    def busy(link: Link) -> str:
        fields = info_fields(text(link.ask("INFO")))
        work = ("db0", "lazyfree_pending_objects", "aof_rewrite_in_progress", "aof_rewrite_scheduled")
        return ", ".join(name for name in work if fields.get(name, "0") != "0")

    empty(access, find_targets(access))
    with Fleet(access, access.inventory.data_nodes) as fleet:
        for command in (("BGREWRITEAOF",), ("MEMORY", "PURGE")):
            for link in fleet.links.values():
                wait_until(f"{link.node.name} to be idle", partial(busy, link), IDLE_SECONDS)
                link.ask(*command)


@contextmanager
def source_with(keys: int, script: str, size: int) -> Iterator[tuple[Source, Access, str]]:
    """A plain server with keys: as a source, as something to which clients connect, and its container."""
    users = [word for name in USERS for word in ("--user", name, "on", f">{PASSWORD}", "~*", "&*", "+@all")]
    options = ("--save", "", "--protected-mode", "no", "--repl-diskless-sync-delay", "0")  # it would wait for 5 s
    container = docker("run", "-d", IMAGE, "redis-server", *options, *users).strip()
    try:
        host = docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", container).strip()
        login = Login("admin", PASSWORD)
        address = SourceAddress(host, PORT, login.user, False, "")
        source = retry("the source", lambda: find_source(address, login), START_SECONDS, on=Unreachable)
        with open_client((host, PORT), login.user, PASSWORD) as client:
            for first in range(0, keys, BATCH):
                client.eval(script, 0, first, min(keys, first + BATCH) - 1, size)
        access = source_as_target(lambda: source, login).access
        yield source, access.model_copy(update={"credentials": Credentials.of(dict.fromkeys(USERS, PASSWORD))}), container
    finally:
        docker("rm", "-f", "-v", container)
