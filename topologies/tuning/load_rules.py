"""Recommendations about what the nodes do: slow commands, uneven load, full memory, disconnected clients. Pure."""

from collections.abc import Iterator, Mapping

from topologies.remedies import Remedy
from topologies.spec.modules import time_series
from topologies.tuning.estimates import percentile
from topologies.tuning.recommendation import Recommendation
from topologies.tuning.samples import CommandUse, NodeUse, SlowCall, StackSample
from topologies.util.byte_sizes import MIB, format_bytes, write_bytes

SLOW_SECONDS = 0.0005
"""A command that usually takes this long works on thousands of elements; a GET takes a few microseconds."""
SLOW_SHARE, FEWEST_CALLS = 0.01, 5
BETTER: Mapping[str, str] = {
    "keys": "SCAN, which returns the keys in small parts",
    "smembers": "SSCAN, or SISMEMBER for single members",
    "hgetall": "HMGET with the fields that are needed, or HSCAN",
    "hkeys": "HSCAN",
    "hvals": "HSCAN",
    "lrange": "a shorter range",
    "zrange": "a shorter range",
    "zrevrange": "a shorter range",
    "del": "UNLINK, which frees memory in the background",
    "sort": "a sorted set, which is always in order",
}
BUSY, BUSY_CALLS_PER_SECOND = 0.05, 1000
"""On a node with less of both, nobody would notice a better distribution. Simple calls take most of their time in the network."""
UNEVEN = 1.5
HOT_SLOT = 0.25
NEARLY_FULL, MISSES = 0.9, 0.1


def slow_commands(sample: StackSample) -> Iterator[Recommendation]:
    """Commands that usually take long and take a noticeable part of a node's time."""
    found: dict[str, list[tuple[NodeUse, CommandUse, float]]] = {}
    for node in sample.nodes:
        for name, use in node.commands.items():
            if _is_slow(node, use):
                found.setdefault(name, []).append((node, use, _usual(use)))
    for name, uses in found.items():
        slow_calls = [call for node, _, _ in uses for call in node.slow_calls if call.command == name.partition("|")[0]]
        shortest = min(usual for _, _, usual in uses)
        command = name.replace("|", " ").upper()
        yield Recommendation(
            "slow-command",
            f"{command} takes {max(use.seconds / node.seconds for node, use, _ in uses):.0%} of the time of a node",
            (
                *(
                    f"{node.node}: {use.calls / node.seconds:,.1f} calls/s, {use.seconds / use.calls * 1000:.1f} ms each, "
                    "during which the node serves nobody else"
                    for node, use, _ in uses
                ),
                *_named(slow_calls),
            ),
            f"In the application, replace it by {BETTER.get(name, 'commands that read only what is needed')}.",
            {} if slow_calls else {"parameters.slowlog-log-slower-than": str(max(100, int(shortest * 1e6 / 4)))},
            "Then the slow log shows the keys, and so does the next run.",
        )


def _usual(use: CommandUse) -> float:
    """Seconds that most calls take: neither one interruption nor the width of a bucket makes a command slow."""
    each = use.seconds / use.calls
    return min(each, percentile(use.latency, 0.5) or each)


def _is_slow(node: NodeUse, use: CommandUse) -> bool:
    return _usual(use) >= SLOW_SECONDS and use.seconds / node.seconds >= SLOW_SHARE and use.calls >= FEWEST_CALLS


def _named(calls: list[SlowCall]) -> Iterator[str]:
    keys = sorted({call.key for call in calls if call.key})
    if keys:
        yield f"slow log: {', '.join(keys[:5])}" + (f" and {len(keys) - 5} more" if len(keys) > 5 else "")


def _is_busy(node: NodeUse) -> bool:
    return node.load >= BUSY or node.calls / node.seconds >= BUSY_CALLS_PER_SECOND


def uneven_load(sample: StackSample) -> Iterator[Recommendation]:
    """A shard of a cluster that works much more than the others, apart from slow commands, which have advice of their own."""
    loads = {
        node.node: sum(use.seconds for use in node.commands.values() if not _is_slow(node, use)) / node.seconds
        for node in sample.primaries
    }
    total = sum(loads.values())
    busiest = max(loads, key=lambda name: loads[name], default="")
    is_busy = any(_is_busy(node) for node in sample.primaries if node.node == busiest)
    if len(loads) < 2 or not total or not is_busy or loads[busiest] / total < UNEVEN / len(loads):
        return
    fair = total / len(loads)
    weights = {name: min(1.0, max(0.1, fair / load)) for name, load in loads.items() if load > fair}
    listed = ",".join(f"{name}={weight:.2g}" for name, weight in weights.items())
    yield Recommendation(
        "uneven-load",
        f"{busiest} carries {loads[busiest] / total:.0%} of the load of {len(loads)} shards",
        tuple(f"{name}: busy with commands for {load:.1%} of the time" for name, load in loads.items()),
        "Move slots to the other shards. Slots with a hot key keep their load wherever they are.",
        command=Remedy.RESHARD(sample.stack, "--weights", listed).command(),
    )


def hot_slots(sample: StackSample) -> Iterator[Recommendation]:
    """Slots that take a large part of their node's work: moving them would only move the load."""
    for node in sample.primaries:
        work = node.load * node.seconds
        hot = [one for one in node.hot_slots if _is_busy(node) and one.seconds >= HOT_SLOT * work]
        if hot:
            yield Recommendation(
                "hot-slot",
                f"slot {hot[0].slot} takes {min(1.0, hot[0].seconds / work):.0%} of the work of {node.node}",
                tuple(
                    f"slot {one.slot}: {one.seconds / node.seconds:.1%} of the time; keys {', '.join(one.keys)}" for one in hot
                ),
                "Spread its keys over more slots, by another hash tag or by several copies of a hot key.",
            )


def full_memory(sample: StackSample) -> Iterator[Recommendation]:
    """Nodes that will soon refuse writes, or that evict keys which clients then miss."""
    for node in sample.primaries:
        used, limit = node.number("used_memory"), int(node.number("maxmemory"))
        if not limit:
            continue
        enough = {"memory.maxmemory": write_bytes(-(-int(limit * 1.5) // (64 * MIB)) * 64 * MIB)}
        is_noeviction = node.info.get("maxmemory_policy") == "noeviction"
        hits, misses = node.growth.get("keyspace_hits", 0), node.growth.get("keyspace_misses", 0)
        evicted = node.growth.get("evicted_keys", 0)
        if is_noeviction and used >= NEARLY_FULL * limit:
            yield Recommendation(
                "memory-full",
                f"{node.node} refuses writes soon: its memory is {used / limit:.0%} full and it evicts nothing",
                (f"{format_bytes(used)} of {format_bytes(limit)} used",),
                "Give the nodes more memory.",
                enough,
            )
            return
        if evicted and misses and misses >= MISSES * (hits + misses):
            yield Recommendation(
                "evictions",
                f"{node.node} evicts {evicted / node.seconds:,.0f} keys/s, and {misses / (hits + misses):.0%} of all reads miss",
                (f"{hits:,} hits and {misses:,} misses in {node.seconds:.0f} s with {node.info.get('maxmemory_policy')}",),
                "Give the nodes more memory, so that the cache holds more.",
                enough,
            )
            return


def disconnected_clients(sample: StackSample, buffers: int) -> Iterator[Recommendation]:
    """Clients that were disconnected because they did not read their replies; `buffers` is the limit for all of them."""
    counters = ("evicted_clients", "client_output_buffer_limit_disconnections")
    lost = {node.node: count for node in sample.nodes if (count := sum(node.growth.get(name, 0) for name in counters))}
    if lost:
        yield Recommendation(
            "client-buffers",
            "clients were disconnected because of unread replies",
            tuple(f"{name}: {count} clients in {sample.seconds:.0f} s" for name, count in lost.items()),
            "Read smaller replies, or read them faster. If such replies are normal, allow larger buffers.",
            {"memory.client_buffers": write_bytes(buffers * 2)},
        )


def time_series_faults(sample: StackSample, shards: int) -> Iterator[Recommendation]:
    """Commands of TimeSeries that give wrong results without an error, in the version that the nodes have."""
    partial, merging = [], []
    for node in sample.nodes:
        used = [name.removeprefix("cmdstat_").lower() for name in node.info if name.startswith("cmdstat_")]
        if shards > 1 and (queries := time_series.partial_queries(node.modules, used)):
            partial.append(f"{node.node} ran {', '.join(queries).upper()}")
        if node.role == "primary" and time_series.has_counter_fault(node.modules, used):
            merging.append(f"{node.node} ran TS.INCRBY or TS.DECRBY")
    if partial:
        yield Recommendation(
            "time-series-shards",
            "queries over several time series see only the shard that is asked",
            tuple(partial),
            "Send them to every primary and join the results, or use Redis 8.10, whose TimeSeries finds the other shards.",
        )
    if merging:
        yield Recommendation(
            "time-series-counters",
            "a failover or a restart can move and merge the samples of counters",
            (*merging, time_series.COUNTER_FAULT),
            "In the application, give these commands a TIMESTAMP.",
        )
