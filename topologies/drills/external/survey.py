"""What an external Redis shows of itself, and what follows from two such looks. A restricted login may show next to nothing."""

from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

import redis

from topologies.drills.external.address import Address, Server, name_of
from topologies.drills.external.layout import LOOK_TIMEOUTS, Layout, connect, read_info, rediscover

AT_ONCE = 16
NEARLY_FULL = 0.9
"""From this share of maxmemory on, a server that dies may have evicted keys since the last look at it."""


@dataclass(frozen=True, kw_only=True)
class ServerView:
    """The answer of one server to INFO. A field is None if the server does not show it."""

    engine: str | None = None
    run_id: str | None = None
    is_primary: bool | None = None
    replicas_online: int = 0
    evicted_keys: int | None = None
    evicts_any_key: bool | None = None
    """Whether its policy can evict a key without an expiry, such as those of a drill."""
    is_nearly_full: bool = False

    @classmethod
    def of(cls, info: Mapping[str, Any]) -> "ServerView":
        replicas = [value for name, value in info.items() if name.startswith("slave") and isinstance(value, dict)]
        policy = info.get("maxmemory_policy")
        limit = info.get("maxmemory")
        engine = "valkey" if "valkey_version" in info else "redis"
        version = info.get(f"{engine}_version")
        return cls(
            engine=f"{engine} {version}" if version else None,
            run_id=str(info["run_id"]) if "run_id" in info else None,
            is_primary=info["role"] == "master" if "role" in info else None,
            replicas_online=sum(1 for replica in replicas if replica.get("state") == "online"),
            evicted_keys=info.get("evicted_keys"),
            evicts_any_key=None if policy is None else str(policy).startswith("allkeys") and limit != 0,
            is_nearly_full=bool(limit and info.get("used_memory", 0) >= NEARLY_FULL * limit),
        )

    def is_other_process(self, earlier: "ServerView") -> bool:
        return None not in (self.run_id, earlier.run_id) and self.run_id != earlier.run_id


@dataclass(frozen=True)
class Survey:
    """`primaries` are those that a client would be sent to; none if nobody could tell. `views` has the servers that answered."""

    primaries: frozenset[Server]
    views: Mapping[Server, ServerView]

    @property
    def replicas_online(self) -> int:
        return sum(view.replicas_online for server, view in self.views.items() if server in self.primaries)


def survey(address: Address, first: Layout, known: Iterable[Server]) -> Survey:
    """Ask the present primaries and the `known` servers."""
    layout = rediscover(address, first)
    primaries = frozenset(layout.primaries.values() if layout else ())
    servers = sorted({*known, *primaries})
    with ThreadPoolExecutor(AT_ONCE) as pool:
        views = pool.map(lambda server: _look(address, server), servers)
    return Survey(primaries, {server: view for server, view in zip(servers, views, strict=True) if view is not None})


def _look(address: Address, server: Server) -> ServerView | None:
    try:
        with connect(address, server, LOOK_TIMEOUTS) as client:
            view = ServerView.of(read_info(client))
            return view if view.is_primary is not None else replace(view, is_primary=_is_primary_by_hello(client))
    except redis.RedisError, OSError:
        return None


def _is_primary_by_hello(client: Any) -> bool | None:
    """Every login may send HELLO, but proxies and servers before Redis 6 do not know it."""
    with suppress(redis.ResponseError):
        for name, value in pairwise(client.execute_command("HELLO", 2)):
            if name == "role":
                return bool(value == "master")
    return None


def count_keys(address: Address, first: Layout) -> int | None:
    """How many keys the present primaries hold, or None if one of them does not tell."""
    layout = rediscover(address, first)
    if layout is None:
        return None
    total = 0
    for primary in layout.primaries.values():
        try:
            with connect(address, primary, LOOK_TIMEOUTS, database=layout.database) as client:
                total += int(client.dbsize())
        except redis.RedisError, OSError:
            return None
    return total


def has_new_primary(before: Survey, after: Survey) -> bool:
    """Whether clients are sent to another server, or to another process of the same one. Pure."""
    if before.primaries and after.primaries - before.primaries:
        return True
    answering = after.primaries & before.views.keys() & after.views.keys()
    return any(after.views[server].is_other_process(before.views[server]) for server in answering)


def changes(before: Survey, after: Survey) -> list[str]:
    """Sentences about what has happened between two looks. Pure."""
    found = [f"{name_of(server)} became primary" for server in sorted(after.primaries - before.primaries)]
    for server, old in before.views.items():
        name = name_of(server)
        new = after.views.get(server)
        if new is None:
            found.append(f"{name} does not answer")
        elif new.is_other_process(old):
            found.append(f"another server process answers at {name}")
        elif old.is_primary and new.is_primary is False:
            found.append(f"{name} became a replica")
        elif new.replicas_online < old.replicas_online:
            found.append(f"{name} lost a replica")
    return found


def unsettled(first: Survey, now: Survey) -> str | None:
    """Why the servers are not yet back in the shape that they had at first, or None. Pure."""
    if not now.primaries:
        return "nobody names a primary"
    for server in sorted(now.primaries):
        if server not in now.views:
            return f"the primary {name_of(server)} does not answer"
        if now.views[server].is_primary is False:
            return f"{name_of(server)} is a replica, but clients are sent to it"
    for server, view in now.views.items():
        is_hidden = view.is_primary is None and server in first.primaries
        if server not in now.primaries and (view.is_primary or is_hidden):
            return f"{name_of(server)} was replaced, but is not seen to be a replica"
    if now.replicas_online < first.replicas_online:
        return f"{now.replicas_online} of {first.replicas_online} replicas are online"
    return None


def eviction_risk(first: Survey, now: Survey) -> str | None:
    """Why keys of the drill may have been evicted by the time of the second look, or None. Pure."""
    for server, view in now.views.items():
        if view.evicts_any_key is False:
            continue
        if view.evicted_keys is None:
            return f"{name_of(server)} does not show whether it evicts keys"
        earlier = first.views.get(server)
        already_evicted = earlier.evicted_keys if earlier and earlier.run_id == view.run_id else None
        if view.evicted_keys > (already_evicted or 0):
            return f"{name_of(server)} has evicted keys during the drill"
        if view.is_nearly_full:
            return f"{name_of(server)} is nearly full and evicts keys"
    return None
