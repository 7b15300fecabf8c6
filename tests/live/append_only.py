"""Real append-only files for tests: keys and fields whose first, short expiry has passed when the files are loaded."""

import io
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.live.harness import engine, fresh_name
from tests.waiting import wait_until
from topologies.data.scratch_server import ScratchServer, scratch_server

SHORT_MS = 5000
LONG_MS = 3_600_000
FIELDS = ("persisted", "renewed", "counted", "float", "conditional", "read", "kept", "expiring", "counted and expiring")


@contextmanager
def appending_server(image: str) -> Iterator[ScratchServer]:
    """A primary that writes append-only files."""
    with scratch_server(fresh_name("source"), "aof", image) as server:
        client: Any = server.client()
        client.replicaof("NO", "ONE")
        client.config_set("appendfsync", "always")
        client.config_set("appendonly", "yes")
        await_rewrite(client)
        yield server


def await_rewrite(client: Any) -> None:
    def running() -> str:
        info = client.info("persistence")
        return "rewriting" if info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"] else ""

    wait_until("the base file", running, 30)


def fetch_folder(server: ScratchServer, folder: Path) -> Path:
    """The server's data folder on this machine."""
    stream, _ = engine().containers.get(server.name).get_archive("/scratch")
    with tarfile.open(fileobj=io.BytesIO(b"".join(stream))) as archive:
        for member in archive:
            archive.extract(member, folder)
    return folder / "scratch"


def knows(client: Any, command: str) -> bool:
    return client.eval("return redis.call('COMMAND', 'INFO', ARGV[1])[1] and 1 or 0", 0, command) == 1


def write_short_lived(client: Any, prefix: str) -> None:
    """Keys, and fields of a small and a large hash, that expire soon."""
    for name in ("expire", "persist", "getex", "getex persist", "incr", "rename", "keepttl", "expiring"):
        client.set(f"{prefix}:{name}", 1, px=SHORT_MS)
    for key, padding in ((f"{prefix}:small", ""), (f"{prefix}:large", "x" * 500)) if knows(client, "HPEXPIRE") else ():
        client.hset(key, mapping={**dict.fromkeys(FIELDS, 5), "padding": padding})
        client.hpexpire(key, SHORT_MS, *FIELDS)


def renew(client: Any, prefix: str) -> None:
    """Change what `write_short_lived` wrote, and keep all of it but what is called expiring, each in another way."""
    assert client.pexpire(f"{prefix}:expire", LONG_MS, gt=True)
    client.persist(f"{prefix}:persist")
    client.getex(f"{prefix}:getex", px=LONG_MS)
    client.getex(f"{prefix}:getex persist", persist=True)
    client.incr(f"{prefix}:incr")
    client.rename(f"{prefix}:rename", f"{prefix}:renamed")
    client.set(f"{prefix}:keepttl", 2, xx=True, keepttl=True)
    for name in ("incr", "renamed", "keepttl"):
        client.pexpire(f"{prefix}:{name}", LONG_MS)
    for key in (f"{prefix}:small", f"{prefix}:large") if knows(client, "HPEXPIRE") else ():
        assert client.hpersist(key, "persisted", "missing") == [1, -2]
        client.hpexpire(key, LONG_MS, "renewed", gt=True)
        client.pipeline(transaction=True).hincrby(key, "counted", 2).hincrby(key, "counted", 3).hincrby(key, "new", 1).execute()
        client.hincrby(key, "counted and expiring", 1)
        client.hincrbyfloat(key, "float", 0.5)
        if knows(client, "HSETEX"):
            client.execute_command("HSETEX", key, "FXX", "PX", LONG_MS, "FIELDS", 1, "conditional", "FXX")
            client.execute_command("HGETEX", key, "PERSIST", "FIELDS", 1, "read")
            client.execute_command("HSETEX", key, "KEEPTTL", "FIELDS", 1, "kept", 6)
        client.hpexpire(key, LONG_MS, "counted", "float", "kept")


def await_expiry(client: Any, prefix: str) -> None:
    """Wait until the first expiry of everything that `write_short_lived` wrote has passed."""

    def left() -> str:
        return "not yet" if client.exists(f"{prefix}:expiring") or client.hexists(f"{prefix}:large", "expiring") else ""

    wait_until("the short expiry", left, 30)


def field_expiries(client: Any, prefix: str) -> list[Any]:
    keys = (f"{prefix}:small", f"{prefix}:large") if knows(client, "HPEXPIRE") else ()
    return [client.hpexpiretime(key, *FIELDS) for key in keys]
