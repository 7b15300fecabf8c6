"""What keeps the data of a source from moving. `run` and `back` look before they change anything, and `plan` foresees it."""

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, suppress

from topologies.backup.restore.compatibility import version_of
from topologies.data.copy.snapshot_requirements import library_conflict, read_libraries
from topologies.data.scratch_server import ScratchConnection
from topologies.errors import CheckFailed
from topologies.migration.notifications import require_notifications
from topologies.migration.relay import relay_image
from topologies.migration.source import Source
from topologies.migration.source_facts import SourceFacts, count_expiring_hashes, count_in_keyspace, read_facts
from topologies.migration.source_server import SourceConnection, binary_connection
from topologies.migration.source_writes import OLDEST
from topologies.plan.nodes import image_of
from topologies.servers.capacity import Capacity
from topologies.servers.node_connections import Refused
from topologies.servers.replies import databases_with_keys, info_fields, items
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Engine, database_limit

CORE_TYPES = frozenset({b"string", b"list", b"set", b"zset", b"hash", b"stream", b"none"})
VECTOR_SETS = "vectorset"
"""The name of the module that every Redis 8 has, and of its type."""
SINCE: Mapping[str, Mapping[str, tuple[int, int]]] = {
    VECTOR_SETS: {"redis": (8, 0)},
    "field expiry": {"redis": (7, 4), "valkey": (9, 0)},
}
SCAN_COUNT = 1000
CLOCK_TOLERANCE_SECONDS = 1.0


def has_feature(feature: str, engine: str, version: str) -> bool:
    return engine in SINCE[feature] and version_of(version) >= SINCE[feature][engine]


def require_no_obstacle(source: Source, engine: str, version: str) -> None:
    """Raises CheckFailed when the source holds something that servers of this engine and version cannot take."""
    if found := [*_data_obstacles(source, read_facts(source), engine, version)]:
        raise CheckFailed(f"{'; '.join(found)}. Nothing was changed")


def _data_obstacles(source: Source, facts: SourceFacts, engine: str, version: str) -> Iterator[str]:
    if facts.expiring_fields and not has_feature("field expiry", engine, version):
        yield (
            f"{facts.expiring_fields:,} hashes have fields that expire, which {engine} {version} does not have: use Redis 7.4 or "
            "Valkey 9 or later, or take the expiry away with HPERSIST"
        )
    known = CORE_TYPES | ({VECTOR_SETS.encode()} if has_feature(VECTOR_SETS, engine, version) else set())
    if modules := facts.modules - {name.decode() for name in known}:
        for server in source.primaries:
            with closing(binary_connection(server, source.login)) as connection:
                found = next(((name, kind) for name, kind in _types(connection, modules) if kind not in known), None)
            if found:
                name, kind = (word.decode(errors="backslashreplace") for word in found)
                yield f"key {name} on {server} has the type {kind} of a module, which cannot be copied: delete such keys there"
                return


def _types(connection: ScratchConnection, modules: frozenset[str]) -> Iterator[tuple[bytes, bytes]]:
    """The keys that may belong to these modules, with their types. Only of vector sets is the name of the type known."""
    only = ("TYPE", VECTOR_SETS) if modules == {VECTOR_SETS} else ()
    for database in databases_with_keys(info_fields(bytes(connection.ask("INFO", "keyspace")).decode())):
        connection.ask("SELECT", database)
        cursor = None
        while cursor != b"0":
            cursor, names = connection.ask("SCAN", cursor or 0, "COUNT", SCAN_COUNT, *only)
            yield from zip(names, connection.ask_all([("TYPE", name) for name in names]) if names else (), strict=True)


# ---- clocks -----------------------------------------------------------------------------------------------------------------


def require_same_time(*sides: Source) -> None:
    """Raises CheckFailed when keys expire and clocks differ. Expiries are copied as points in time, so keys would go early."""
    clocks, has_expiry = {"this machine": (0.0, 0.0)}, False
    for side in sides:
        for server in side.primaries:
            with SourceConnection(server, side.login) as connection:
                keyspace = connection.info("keyspace")
                has_expiry |= count_in_keyspace(keyspace, "expires") + count_expiring_hashes(keyspace) > 0
                with suppress(Refused):  # the login may not ask for the time
                    clocks[str(server)] = _read_clock(connection)
    if has_expiry and (problem := clock_problem(clocks)):
        raise CheckFailed(problem)


def clock_problem(clocks: Mapping[str, tuple[float, float]]) -> str:
    """Why clocks cannot be trusted, given the least and most seconds by which each is ahead; empty when they agree. Pure."""
    fast, slow = max(clocks, key=lambda name: clocks[name][0]), min(clocks, key=lambda name: clocks[name][1])
    if (ahead := clocks[fast][0] - clocks[slow][1]) <= CLOCK_TOLERANCE_SECONDS:
        return ""
    return (
        f"the clock of {fast} is {ahead:,.1f} s ahead of that of {slow}, so keys would expire at the wrong time: synchronise "
        "the clocks, for example with NTP"
    )


def _read_clock(connection: SourceConnection) -> tuple[float, float]:
    before = time.time()
    seconds, microseconds = (int(str(part)) for part in items(connection.ask("TIME")))
    now = seconds + microseconds / 1e6
    return now - time.time(), now - before


# ---- the plan ---------------------------------------------------------------------------------------------------------------


def foresee_refusals(source: Source, facts: SourceFacts, spec: Spec) -> Iterator[str]:
    """Why `run` would refuse to copy the source into a stack with this spec."""
    engine = Engine(name=spec.engine.name, version=spec.engine.version, image=image_of(spec), image_id="")
    yield from _failure(lambda: relay_image(source, engine))
    yield from size_obstacles(facts, spec)
    yield from _data_obstacles(source, facts, engine.name, engine.version)
    yield from _failure(lambda: require_same_time(source))
    if problem := library_conflict(_libraries(source)):
        yield problem
    if not _accepts_replica(source):
        yield from _failure(lambda: require_notifications(source))


def foresee_detours(source: Source, facts: SourceFacts) -> Iterator[str]:
    """What the commands will do in another way than usual, or may need."""
    if not _accepts_replica(source):
        yield "the source accepts no replica from this login, so `run` reads it key by key"
    elif modules := sorted(facts.modules - {VECTOR_SETS}):
        for problem in _failure(lambda: require_notifications(source)):
            yield f"if a module ({', '.join(modules)}) writes its own state into snapshots, as most do, `run` refuses: {problem}"
    if "its users" in facts.hidden or source.version_number < OLDEST:
        yield "this login cannot stop writes on the source: stop your applications for the cut-over, and run it with --stopped"


def size_obstacles(facts: SourceFacts, spec: Spec) -> Iterator[str]:
    """What a stack with this spec has too little of, if keys spread evenly over its shards. Pure."""
    databases = database_limit(spec.topology, {"data": {name: str(value) for name, value in spec.parameters.items()}})
    if missing := ", ".join(str(number) for number in sorted(facts.keys) if number >= databases):
        remedy = "use another topology, or Valkey 9 with cluster-databases" if spec.topology == "cluster" else "raise databases"
        yield f"there are keys in database {missing}, and the stack has only {databases}: {remedy} among the parameters"
    backlog = spec.replication.backlog if spec.replica_count else 0
    if problem := Capacity(databases, spec.memory.maxmemory, backlog).memory_problem(facts.data_bytes / spec.shard_count):
        yield f"each primary {problem}: raise memory.maxmemory"


def _failure(check: Callable[[], object]) -> Iterator[str]:
    try:
        check()
    except CheckFailed as error:
        yield str(error)


def _libraries(source: Source) -> Iterator[tuple[bytes, bytes, frozenset[bytes]]]:
    for server in source.primaries:
        with closing(binary_connection(server, source.login)) as connection, suppress(Refused):  # Redis before 7.0 has none
            yield from read_libraries(connection)


def _accepts_replica(source: Source) -> bool:
    """Whether the login may replicate. Found out with commands that pass the server's checks, but start no snapshot."""
    with SourceConnection(source.primaries[0], source.login) as connection:
        try:
            connection.ask("REPLCONF")
            if source.version_number >= (7, 0):
                connection.ask("PSYNC", "?", "no offset")
            else:
                connection.ask("MULTI")
                connection.ask_all([("PSYNC", "?", -1), ("DISCARD",)])
        except Refused as error:
            return "not an integer" in str(error)
    return True
