"""Digests of real servers: held against the definition, over encodings, shards, large keys, and through a snapshot."""

import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from redis.exceptions import ResponseError

from tests.digest_reference import CHUNK, Hash, Stream, Value, reference
from tests.live.harness import engine, fresh_name
from tests.live.snapshots import DATA, HOUR_MS, LARGE, LATER_MS, LIBRARY, SMALL, client, fetch, write, write_stream
from topologies.data.digest import Digest, boundaries_from, compare
from topologies.data.scratch_content import snapshot_file
from topologies.data.scratch_server import ScratchServer, scratch_server
from topologies.data.server_digest import DigestReader
from topologies.data.snapshot_digest import digest_scratch, digest_snapshot
from topologies.errors import InvalidInput
from topologies.spec.engine_versions import release

pytestmark = pytest.mark.live

IMAGES = [
    "redis-topologies/node:redis-8.0",
    pytest.param("redis-topologies/node:redis-7.0", marks=pytest.mark.full),
    pytest.param("redis-topologies/node:valkey-8.1", marks=pytest.mark.full),
    pytest.param("redis-topologies/node:valkey-9.1", marks=pytest.mark.full),
]
SHARDS = 3
BOUNDARIES = boundaries_from(LATER_MS)

with_field_expiry = pytest.mark.only_with(lambda image: release(*image.rpartition(":")[2].split("-")).can("field_expiry"))


@pytest.fixture(scope="module", params=IMAGES)
def image(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture(scope="module")
def servers(image: str) -> Iterator[list[ScratchServer]]:
    """Empty servers that nobody else uses."""
    name = fresh_name("digest")
    with ExitStack() as stack:
        yield [stack.enter_context(scratch_server(name, str(number), image)) for number in range(SHARDS)]


@pytest.fixture
def one(servers: list[ScratchServer]) -> ScratchServer:
    for server in servers:
        client(server).flushall()
        client(server).function_flush()
    return servers[0]


def named(flat: list[Any]) -> dict[bytes, Any]:
    return dict(zip(flat[::2], flat[1::2], strict=True))


def digest(server: ScratchServer) -> Digest:
    """Every test holds both ways against each other: short strings hashed here, and by the script."""
    found = digest_scratch(server, BOUNDARIES)
    assert found.parts == server.ask_once(lambda session: DigestReader(session.ask, BOUNDARIES).read()).parts
    return found


def test_a_server_computes_what_the_definition_says(one: ScratchServer) -> None:
    write(client(one), DATA)
    found = digest(one)
    assert found.all.keys == len(DATA)
    assert found.all.total == reference(DATA)
    assert found.expiring == sum(1 for _, expiry in DATA.values() if expiry >= 0)
    assert found.changes == found.opaque == 0


@pytest.mark.parametrize("expiry_ms", [-1, LATER_MS + 2 * HOUR_MS], ids=["lasting", "expiring"])
def test_strings_around_the_size_of_a_chunk_are_hashed_as_the_definition_says(one: ScratchServer, expiry_ms: int) -> None:
    sizes = (0, 1, CHUNK - 1, CHUNK, CHUNK + 1, *range(2, 1000))
    data = {b"\r\n\xff %d" % size: (b"\xfe" * size, expiry_ms if size % 3 else -1) for size in sizes}
    write(client(one), data | {b"number": (b"12345", -1)})
    assert digest(one).all.total == reference(data | {b"number": (b"12345", -1)})


def test_a_vector_set_has_the_same_digest_after_each_load(one: ScratchServer) -> None:
    """It is a data type of Redis 8, and its DUMP is another one after each load: a restored stack stayed closed for ever."""
    to = client(one)
    try:
        to.execute_command("VCARD", "v")
    except ResponseError:  # another engine
        return
    for number in range(300):
        to.execute_command("VADD", "v", "VALUES", 3, number, 1, 2, f"element-{number}", "SETATTR", f'{{"n": {number}}}')
    to.config_resetstat()
    before = digest(one)
    calls = to.info("commandstats")
    assert sum(calls[name]["calls"] for name in ("cmdstat_evalsha_ro", "cmdstat_eval_ro") if name in calls) > 3, "it blocks"
    dumped = to.dump("v")
    to.restore("v", 0, dumped, replace=True)
    assert to.dump("v") != dumped
    assert (digest(one).parts, before.opaque) == (before.parts, 0)
    to.execute_command("VSETATTR", "v", "element-7", "{}")
    assert digest(one).parts != before.parts


def test_reading_a_large_element_leaves_no_memory_in_use(one: ScratchServer) -> None:
    """Redis 8 counts the memory of scripts: after a digest, a server refused writes, or evicted all keys."""
    to = client(one)
    for number in range(3):
        to.hset(f"h{number}", mapping={"large": b"x" * (10 << 20), "small": b"x"})
    digest(one)
    # Each script leaves up to 1 MiB, which the next ones free; without that it is 10 MiB and more.
    assert to.info("memory")["used_memory_lua"] < 5 << 20


def test_when_memory_runs_out_the_kernel_ends_a_scratch_server_and_no_node(one: ScratchServer) -> None:
    assert engine().containers.get(one.name).attrs["HostConfig"]["OomScoreAdj"] == 1000


def test_a_digest_does_not_make_keys_look_recently_used(one: ScratchServer, image: str) -> None:
    if image.endswith("redis-7.0"):  # it has no CLIENT NO-TOUCH
        return
    to = client(one)
    to.set("old", "x")
    time.sleep(2)
    digest(one)
    assert to.object("idletime", "old") >= 1


def test_encodings_do_not_matter(one: ScratchServer) -> None:
    to = client(one)
    write(to, SMALL)
    before, seen = digest(one), {to.object("encoding", key) for key in SMALL}
    to.flushall()
    limits = to.config_get("*-max-listpack-entries")  # Redis 7.0 has none for sets
    for name in limits:
        to.config_set(name, 1)
    to.config_set("set-max-intset-entries", 1)
    try:
        write(to, SMALL)
    finally:
        for name, value in limits.items():
            to.config_set(name, value)
        to.config_set("set-max-intset-entries", 512)
    assert {to.object("encoding", key) for key in SMALL} != seen
    assert digest(one).all == before.all


def test_shards_and_the_order_of_writing_do_not_matter(servers: list[ScratchServer], one: ScratchServer) -> None:
    write(client(one), DATA)
    whole = digest(one)
    client(one).flushall()
    for number, (key, value) in enumerate(reversed(DATA.items())):
        write(client(servers[number % SHARDS]), {key: value})
    total = sum((digest(server) for server in servers[1:]), digest(one))
    assert total.all == whole.all
    assert compare(total, whole).equal


@pytest.mark.parametrize("key", [key for key in DATA if key not in (b"empty",)])
def test_one_changed_byte_is_seen(one: ScratchServer, key: bytes) -> None:
    data = {key: DATA[key]}
    to = client(one)
    write(to, data)
    before = digest(one)
    match DATA[key][0]:
        case bytes() as text:
            to.setrange(key, len(text) - 1, b"!")
        case list() as items:
            to.lset(key, len(items) - 1, b"!")
        case set() as members:
            to.srem(key, max(members))
            to.sadd(key, b"!")
        case dict() as ranks:
            to.zadd(key, {max(ranks): 0.1 + 2**-53})
        case Hash() as found:
            to.hset(key, max(found.fields), b"!")
    comparison = compare(before, digest(one))
    assert not comparison.equal
    assert "something in them differs" in comparison.differences[0]


def test_a_missing_key_and_a_changed_expiry_are_seen(one: ScratchServer) -> None:
    to = client(one)
    write(to, SMALL)
    before = digest(one)
    to.pexpireat(b"empty", LATER_MS + 2 * HOUR_MS + 1)
    assert not compare(before, digest(one)).equal
    to.pexpireat(b"empty", LATER_MS + 2 * HOUR_MS)
    assert compare(before, digest(one)).equal
    to.delete(b"string")
    assert "keys without expiry: 6 and 5" in compare(before, digest(one)).differences


def test_a_type_is_more_than_its_elements(one: ScratchServer) -> None:
    to = client(one)
    to.rpush("key", "a")
    before = digest(one)
    to.delete("key")
    to.sadd("key", "a")
    assert digest(one).all != before.all


def test_streams_with_groups_are_covered_whole(one: ScratchServer) -> None:
    to = client(one)
    for number in range(700):
        to.xadd("stream", {"field": str(number), "more": "x"}, id=f"{number + 1}-1")
    to.xdel("stream", "5-1")
    to.xgroup_create("stream", "group", "0")
    to.xgroup_create("stream", "idle", "$")
    to.xreadgroup("group", "reader", {"stream": ">"}, count=150)
    to.xgroup_createconsumer("stream", "group", "waiting")
    session = one.connect()
    found = named(session.ask("XINFO", "STREAM", "stream", "FULL", "COUNT", 0))
    session.close()
    groups, pending = [], []
    for group in map(named, found[b"groups"]):
        groups.append((group[b"name"], group[b"last-delivered-id"], group[b"entries-read"]))
        pending += [(group[b"name"], *row) for row in group[b"pel" if b"pel" in group else b"pending"]]
    entries = [(number, flat) for number, flat in found[b"entries"]]
    consumers = [(b"group", b"reader"), (b"group", b"waiting")]
    value = Stream(entries, b"700-1", b"5-1", 700, groups, consumers, pending)
    assert len(entries) == 699
    assert len(pending) == 150
    expected = reference({b"stream": (value, -1)})
    assert digest(one).all.total == expected
    to.xack("stream", "group", "100-1")
    assert digest(one).all.total != expected


@with_field_expiry
def test_fields_that_expire_are_covered(one: ScratchServer) -> None:
    to = client(one)
    data: dict[bytes, tuple[Value, int]] = {b"hash": (Hash({b"a": b"1", b"b": b"2"}), -1)}
    write(to, data)
    before = digest(one)
    assert before.all.total == reference(data)
    when = LATER_MS + 5 * HOUR_MS
    to.execute_command("HPEXPIREAT", "hash", when, "FIELDS", 1, "b")
    assert digest(one).all.total == reference({b"hash": (Hash({b"a": b"1", b"b": b"2"}, {b"b": when}), -1)})


@with_field_expiry
def test_a_hash_is_the_same_before_and_after_fields_of_it_have_expired(one: ScratchServer) -> None:
    to = client(one)
    many = {b"field %d" % number: b"x" * 10 for number in range(2000)}
    hashes: dict[bytes, tuple[Value, int]] = {
        b"small": (Hash({b"a": b"1", b"b": b"2", b"c": b"3"}), -1), b"large": (Hash(many), -1),
        b"short": (Hash({b"a": b"1"}), -1),
        b"key": (Hash({b"a": b"1", b"b": b"2"}), LATER_MS + 5 * HOUR_MS),
    }  # fmt: skip
    write(to, hashes)
    soon, late = LATER_MS + 20 * HOUR_MS, LATER_MS + 50 * HOUR_MS
    expiring = {
        b"small": {b"a": soon, b"b": late},
        b"large": dict.fromkeys(list(many)[:700], soon),
        b"short": {b"a": soon},
        b"key": {b"a": soon},
    }
    for key, times in expiring.items():
        for name, when in times.items():
            to.execute_command("HPEXPIREAT", key, when, "FIELDS", 1, name)
    before = digest(one)
    with_times: dict[bytes, tuple[Value, int]] = {
        key: (Hash(value.fields, expiring[key]), expiry) for key, (value, expiry) in hashes.items() if isinstance(value, Hash)
    }
    assert (before.all.total, before.all.keys, before.expiring) == (reference(with_times), 4, 2)
    for key, times in expiring.items():
        to.hdel(key, *(name for name, when in times.items() if when == soon))
    to.delete("key")
    after = replace(digest(one), ended_ms=soon)
    comparison = compare(before, after)
    assert comparison.equal and (comparison.compared, comparison.left_out) == (2, 2), comparison
    to.hset("large", next(reversed(many)), b"y")
    assert not compare(before, replace(digest(one), ended_ms=soon)).equal
    to.hset("large", next(reversed(many)), b"x" * 10)
    to.execute_command("HPEXPIREAT", "small", late + 1, "FIELDS", 1, "b")
    assert "fields of hashes" in compare(before, replace(digest(one), ended_ms=soon)).differences[0]


def test_a_hash_in_one_long_listpack_is_read(one: ScratchServer) -> None:
    to = client(one)
    limits = to.config_get("hash-max-*-entries")
    for name in limits:
        to.config_set(name, 10_000)
    fields = {b"field %d" % number: b"x" for number in range(9000)}
    try:
        write(to, {b"hash": (Hash(fields), -1)})
        assert to.object("encoding", "hash") == b"listpack"
        assert digest(one).all.total == reference({b"hash": (Hash(fields), -1)})
    finally:
        for name, value in limits.items():
            to.config_set(name, value)


@with_field_expiry
def test_a_hash_whose_fields_keep_expiring_is_read_and_its_snapshot_has_the_same_digest(
    one: ScratchServer, image: str, tmp_path: Path
) -> None:
    to = client(one)
    write(to, {b"hash": (Hash({b"field %d" % number: b"x" for number in range(20_000)}), -1)})
    for first in range(1000, 19_000, 1000):
        names = [f"field {number}" for number in range(first, first + 1000)]
        to.execute_command("HPEXPIRE", "hash", first // 4, "FIELDS", len(names), *names)
    source = digest_scratch(one, BOUNDARIES)  # only once: a second reading would miss the fields that expire in between
    found = digest_snapshot(snapshot_file(fetch(one, tmp_path / "dump.rdb"), "1"), image, fresh_name("digest"), BOUNDARIES)
    assert compare(source, found).equal
    assert found.changes == 0, "nothing expires in a scratch server"


def test_a_snapshot_with_a_key_in_a_high_database_is_loaded(image: str, tmp_path: Path) -> None:
    rdb = tmp_path / "dump.rdb"
    rdb.write_bytes(b"REDIS0009\xfe\x45\xdc\x00\x03key\x05value\xff" + bytes(8))  # SET in database 1500, no checksum
    found = digest_snapshot(snapshot_file(rdb, "1", databases=2048), image, fresh_name("digest"), BOUNDARIES)
    assert found.all.total == reference({b"key": (b"value", -1)}, 1500)
    with pytest.raises(InvalidInput, match="more databases than the 16"):
        digest_snapshot(snapshot_file(rdb, "1"), image, fresh_name("digest"), BOUNDARIES)


def test_other_databases_and_functions_are_covered(one: ScratchServer) -> None:
    to = client(one)
    before = digest(one)
    to.function_load(LIBRARY)
    assert "function libraries" in compare(before, digest(one)).differences[0]
    session = one.connect()
    session.ask("SELECT", 7)
    session.ask("SET", "key", "value")
    assert digest(one).all.total == reference({b"key": (b"value", -1)}, 7)
    session.close()


def test_a_snapshot_has_the_digest_of_its_source(one: ScratchServer, image: str, tmp_path: Path) -> None:
    to = client(one)
    write(to, DATA)
    write_stream(to)
    to.function_load(LIBRARY)
    source = digest(one)
    rdb = fetch(one, tmp_path / "dump.rdb")
    found = digest_snapshot(snapshot_file(rdb, "1"), image, fresh_name("digest"), BOUNDARIES)
    assert compare(source, found).equal
    assert found.all == source.all


def test_a_damaged_snapshot_is_refused(one: ScratchServer, image: str, tmp_path: Path) -> None:
    write(client(one), SMALL)
    rdb = fetch(one, tmp_path / "dump.rdb")
    data = bytearray(rdb.read_bytes())
    data[len(data) // 2] ^= 1
    rdb.write_bytes(data)
    name = fresh_name("digest")
    with pytest.raises(InvalidInput, match="cannot be loaded"):
        digest_snapshot(snapshot_file(rdb, "1"), image, name)
    assert not [found for found in engine().containers.list(all=True, ignore_removed=True) if name in str(found.name)]


def test_no_call_reads_much_at_once(one: ScratchServer) -> None:
    to = client(one)
    write(to, LARGE | {b"key %d" % number: (b"x" * 100, -1) for number in range(20_000)})
    to.config_resetstat()
    assert one.ask_once(lambda session: DigestReader(session.ask, BOUNDARIES).read()).all.keys == 20_000 + len(LARGE)
    calls = to.info("commandstats")
    scripts = [calls[name]["calls"] for name in ("cmdstat_evalsha_ro", "cmdstat_eval_ro") if name in calls]
    assert sum(scripts) > 20_000 / 250  # 1 ms at the estimate of 5 us for a small key are 200; with a clock they are fewer
