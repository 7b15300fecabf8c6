"""Planted problems are found with their evidence, an ordinary stack gets no advice, and every spec change can be made."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace

import pytest

from tests.unit.observations import inventory_of
from topologies.spec.load import parse_spec
from topologies.tuning.html_report import render
from topologies.tuning.key_load import busiest_keys, busy_in_both_halves
from topologies.tuning.load_rules import time_series_faults
from topologies.tuning.recommendation import NotMeasurable, Recommendation
from topologies.tuning.samples import CommandUse, Elements, HotSlot, KeySample, KeyWork, NodeUse, ShardKeys, SlowCall, StackSample
from topologies.tuning.slot_load import MOST_SLOTS, hottest
from topologies.tuning.tuning_report import TuningReport, build_report
from topologies.util.byte_sizes import MIB

FAST = {1: 900, 4: 990, 16: 1000}
INFO = {"used_memory": str(40 * MIB), "maxmemory": str(256 * MIB), "maxmemory_policy": "noeviction"}


def key(name: str, kind: str = "string", size: int = 100, **others: object) -> KeySample:
    known = {"encoding": "embstr" if kind == "string" else "listpack", "expires": False, **others}
    return KeySample(database=0, name=name.encode(), type=kind, size_bytes=size, **known)  # type: ignore[arg-type]


USERS = tuple(key(f"user:{number}", size=20_000) for number in range(200))
PAGES = tuple(key(f"cache:page:{number}", expires=True) for number in range(200))


def shard(*keys: KeySample, **others: object) -> ShardKeys:
    largest = tuple(sorted(keys, key=lambda one: -one.size_bytes)[:10])
    known = {"is_complete": True, "searched": len(keys), "largest": largest, **others}
    return ShardKeys(shard=1, node="node-1", keys=len(keys), sampled=keys, **known)  # type: ignore[arg-type]


def node(
    name: str = "node-1", info: Mapping[str, str] = INFO, growth: Mapping[str, int] | None = None, **commands: CommandUse
) -> NodeUse:
    calls = {"get": CommandUse(30_000, 0.1, FAST), **commands}
    return NodeUse(name, 1, "primary", 30.0, calls, info, growth or {})


def judged(
    keys: ShardKeys, *nodes: NodeUse, topology: str = "standalone", spec: Mapping[str, object] | None = None
) -> TuningReport:
    found = build_report(StackSample("shop", 30.0, (keys,), nodes or (node(),)), inventory_of(topology, **(spec or {})).spec)
    proposed: list[Recommendation | NotMeasurable] = [*found.recommendations, *found.not_measurable]
    for one in proposed:
        text = "".join(f"{name}: {value!r}\n" for name, value in {"topology": topology, **(spec or {})}.items())
        assert parse_spec(text, one.spec).spec is not None, f"{one.spec} is no valid change"
    return found


def test_an_ordinary_stack_gets_no_advice() -> None:
    found = judged(shard(*USERS, *PAGES))
    assert found.recommendations == ()
    assert [one.what for one in found.not_measurable] == ["hot keys"]
    assert found.not_measurable[0].spec == {"memory.eviction": "volatile-lfu"}
    assert "Nothing seen is worth a change" in render(found)


def test_a_large_key() -> None:
    (advice,) = judged(shard(*USERS, key("cart:all", "hash", 50 * MIB, encoding="hashtable"))).recommendations
    assert advice.headline == "cart:all takes 50.0 MiB"
    assert advice.spec == {"parameters.lazyfree-lazy-user-del": "yes"}


def test_a_command_that_reads_thousands_of_elements_in_a_loop() -> None:
    slow = CommandUse(300, 0.9, {2113: 200, 4227: 300})
    (advice,) = judged(shard(*USERS), node(smembers=slow)).recommendations
    assert advice.headline == "SMEMBERS takes 3% of the time of a node"
    assert "SSCAN" in advice.action
    assert advice.spec == {"parameters.slowlog-log-slower-than": "528"}, "the next run shows the key"
    logged = replace(node(smembers=slow), slow_calls=(SlowCall("smembers", "tags", 0.02),))
    (advice,) = judged(shard(*USERS), logged).recommendations
    assert advice.evidence[-1] == "slow log: tags"
    assert advice.spec == {}


def test_a_command_that_was_interrupted_once_is_not_slow() -> None:
    assert judged(shard(*USERS), node(hget=CommandUse(100, 0.4, {4: 99, 400_000: 100}))).recommendations == ()


def test_a_cache_without_expiry() -> None:
    products = tuple(key(f"cache:product:{number}", size=20_000) for number in range(300))
    (advice,) = judged(shard(*USERS, *products)).recommendations
    assert advice.kind == "no-expiry"
    assert advice.spec == {}, "the other data must not be evicted"
    (advice,) = judged(shard(*products)).recommendations
    assert advice.spec == {"memory.eviction": "allkeys-lfu"}


def test_some_keys_of_a_group_lost_their_expiry() -> None:
    views = tuple(key(f"view:{number}", size=20_000, expires=number % 5 > 0) for number in range(300))
    assert [advice.kind for advice in judged(shard(*USERS, *views)).recommendations] == ["no-expiry"]


def test_hashes_that_one_long_value_keeps_out_of_the_compact_encoding() -> None:
    elements = Elements(count=13, average_bytes=12, longest_bytes=100)
    articles = tuple(key(f"article:{n}", "hash", 1100, encoding="hashtable", elements=elements) for n in range(2000))
    (advice,) = judged(shard(*articles)).recommendations
    assert advice.spec == {"parameters.hash-max-listpack-value": "128"}
    applied: dict[str, object] = {"parameters": {"hash-max-listpack-value": 128}}
    (advice,) = judged(shard(*articles), spec=applied).recommendations
    assert advice.spec == {}
    assert "Restart" in advice.action, "until then, nothing is saved"
    (advice,) = judged(shard(*articles), spec=applied | {"persistence": {"policy": "none"}}).recommendations
    assert "Restart" not in advice.action, "the keys would be lost"
    loaded = tuple(replace(one, encoding="listpack", size_bytes=400, elements=None) for one in articles)
    assert judged(shard(*loaded), spec=applied).recommendations == ()


def test_a_hot_key() -> None:
    flags = key("config:flags", frequency=80)
    others = tuple(replace(one, frequency=7) for one in USERS)
    lfu: dict[str, object] = {"memory": {"eviction": "allkeys-lfu"}}
    keys = shard(flags, *others, frequent=(flags, *others[:9]), frequencies=Counter({7: 200, 80: 1}))
    found = judged(keys, spec=lfu)
    assert [advice.headline for advice in found.recommendations] == ["config:flags is a hot key of node-1"]
    assert found.not_measurable == ()
    assert judged(keys, replace(node(), commands={}), spec=lfu).recommendations == (), "nothing is hot on an idle node"
    few = tuple(replace(one, frequency=80) for one in USERS[:5])
    assert judged(shard(*few, frequent=few, frequencies=Counter({80: 5})), spec=lfu).recommendations == (), "all are used alike"


def test_one_shard_carries_most_of_the_load() -> None:
    busy = node("node-2-1", get=CommandUse(900_000, 21.0, FAST))
    others = [node(name, get=CommandUse(90_000, 4.3, FAST)) for name in ("node-1-1", "node-3-1")]
    (advice,) = judged(shard(*USERS), others[0], busy, others[1], topology="cluster").recommendations
    assert advice.headline == "node-2-1 carries 71% of the load of 3 shards"
    assert advice.command == "redis-topologies reshard --stack shop --weights node-2-1=0.47"


def test_a_hot_slot() -> None:
    busy = replace(node(get=CommandUse(900_000, 10.0, FAST)), hot_slots=(HotSlot(15495, 8.0, ("a",)), HotSlot(7, 0.1, ("b",))))
    valkey = {"engine": {"name": "valkey", "version": "9.1"}}
    found = judged(shard(*USERS), busy, topology="cluster", spec=valkey)
    assert [advice.headline for advice in found.recommendations] == ["slot 15495 takes 80% of the work of node-1"]
    assert found.not_measurable[-1].spec == {"parameters.cluster-slot-stats-enabled": "yes"}


def test_slots_that_were_not_among_the_first_before() -> None:
    before = dict.fromkeys(range(MOST_SLOTS), 1_000_000)
    after = {**before, 3: 3_000_000, 9000: 5_000_000}
    assert hottest(before, after) == (HotSlot(9000, 4.0), HotSlot(3, 2.0))
    assert hottest({}, {}) == ()


@pytest.mark.parametrize(
    ("info", "growth", "kind"),
    [
        ({"used_memory": str(250 * MIB)}, {}, "memory-full"),
        ({"maxmemory_policy": "allkeys-lru"}, {"evicted_keys": 900, "keyspace_hits": 700, "keyspace_misses": 300}, "evictions"),
        ({}, {"evicted_clients": 2}, "client-buffers"),
    ],
)
def test_memory(info: dict[str, str], growth: dict[str, int], kind: str) -> None:
    found = judged(shard(*USERS), node(info=INFO | info, growth=growth))
    assert [advice.kind for advice in found.recommendations] == [kind]
    assert found.recommendations[0].spec


def test_a_sample_says_how_sure_it_is() -> None:
    found = judged(replace(shard(*USERS, *PAGES), is_complete=False, keys=1_000_000, searched=10_000))
    users = next(group for group in found.groups if group.pattern == "user:*")
    assert users.keys == 500_000
    assert users.share_of_keys.low < 0.5 < users.share_of_keys.high
    assert any("1.0%" in one.reason for one in found.not_measurable), "a single large key may have been missed"
    assert found.recommendations == ()


def test_a_server_that_counts_keys_by_size_says_whether_a_large_one_was_missed() -> None:
    part = replace(shard(*USERS, *PAGES), is_complete=False, keys=10_000_000, searched=30_000)
    small = judged(replace(part, longest={"string": 32_768, "hash": 16}))
    assert [one.what for one in small.not_measurable] == ["hot keys"]
    large = judged(replace(part, longest={"string": 64, "hash": 32_768}))
    assert "There is a hash with 32,768 elements or more." in large.not_measurable[-1].reason


def test_names_of_keys_cannot_break_the_report() -> None:
    page = render(judged(shard(key("<script>alert(1)</script>\x1b[2J", size=60 * MIB), *USERS)))
    assert "<script>" not in page
    assert "\x1b" not in page


def test_a_server_that_tracks_keys_needs_no_lfu_policy():
    tracked = busiest_keys([b"tracking-active", 0, b"by-cpu-time-us", [b"config:flags", 60_000, b"user:7", 900]])
    found = judged(shard(*USERS), replace(node(), busiest_keys=tracked))
    assert [each.headline for each in found.recommendations] == ["config:flags is a hot key of node-1"]
    assert not found.not_measurable


def test_a_key_that_met_one_stall_of_its_server_is_not_busy():
    halfway = [KeyWork(b"early", 0.004), KeyWork(b"steady", 0.002)]
    whole = [KeyWork(b"steady", 0.005), KeyWork(b"early", 0.00401), KeyWork(b"late", 0.004)]
    assert busy_in_both_halves(halfway, whole) == (KeyWork(b"steady", 0.005),)


@pytest.mark.parametrize(
    ("version", "shards", "kinds"),
    [(80800, 3, ["time-series-shards", "time-series-counters"]), (11202, 1, ["time-series-counters"]), (81000, 3, [])],
)
def test_commands_of_time_series_that_go_wrong_silently_are_named(version, shards, kinds):
    used = replace(
        node(info={**INFO, "cmdstat_ts.mget": "calls=1", "cmdstat_ts.incrby": "calls=1"}), modules={"timeseries": version}
    )
    assert [each.kind for each in time_series_faults(StackSample("shop", 1, (), (used,), {}), shards)] == kinds
