"""Looks at a running stack for some time and returns one frozen value. No data is changed."""

import threading
import time
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace

from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.observation import Observation, observe_stack
from topologies.health.observing.shards import LiveShard, live_shards
from topologies.remedies import Remedy
from topologies.servers.application_use import sentinel_calls
from topologies.servers.key_connection import KeyLink
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access
from topologies.tuning.key_load import KeyTracking
from topologies.tuning.key_sampler import KeySampler
from topologies.tuning.node_counters import Reading, read, use_between
from topologies.tuning.samples import NodeUse, ShardKeys, StackSample
from topologies.tuning.slot_load import hottest, keys_in, read_slots


def collect(access: Access, seconds: float) -> StackSample:
    """Sample the keys of every shard, and what each data node does, for `seconds`; raises Unreachable when no node answers."""
    inventory = access.inventory
    observation = observe_stack(access)  # also checks that the servers are this stack's own
    shards = live_shards(observation, inventory)
    shard_of = {name: shard.number for shard in shards.values() for name in shard.nodes}
    unseen = {node.name: node.problem for node in observation.nodes if node.problem and node.name in shard_of}
    answering = [node for node in inventory.data_nodes if node.name not in unseen]
    if not answering:
        raise Unreachable(f"no node of stack {inventory.stack} answers", Remedy.UP(inventory.stack))
    clustered = answering if inventory.topology == "cluster" else []
    with Fleet(access, answering, user="monitor") as fleet, Fleet(access, clustered) as admins, ExitStack() as links:
        every = {node.name: KeyTracking(links.enter_context(closing(KeyLink(access, node))), seconds) for node in answering}
        tracking = {name: one for name, one in every.items() if one.start()}
        since, before, slots_before = time.time(), fleet.each(read), admins.each(read_slots)
        sampled, asked = _sample_shards(access, observation, shards, seconds)
        after, slots_after = fleet.each(read), admins.each(read_slots)
        busiest = {name: one.finish() for name, one in tracking.items()}
        hot = {name: hottest(slots_before[name], slots_after[name]) for name in slots_after}
        named = admins.each(lambda link: tuple(replace(one, keys=keys_in(link, one.slot)) for one in hot[link.node.name]))
    uses: list[NodeUse] = []
    for node in answering:
        first, last = before[node.name], after[node.name]
        try:
            if isinstance(first, Reading) and isinstance(last, Reading):
                own = asked.get(node.name, Counter()) + Counter(sentinel_calls(len(inventory.sentinels), last.at - first.at))
                use = use_between(first, last, node.name, shard_of[node.name], own, since)
                use = replace(use, busiest_keys=busiest.get(node.name))
                slots = named.get(node.name, ())
                uses.append(use if isinstance(slots, ToolkitError) else replace(use, hot_slots=slots))
            else:
                unseen[node.name] = str(last if isinstance(last, ToolkitError) else first)
        except ToolkitError as error:
            unseen[node.name] = str(error)
    keys = {name: one for name, one in sampled.items() if isinstance(one, ShardKeys)}
    unseen |= {name: f"its keys could not be read: {one!s}" for name, one in sampled.items() if isinstance(one, ToolkitError)}
    return StackSample(inventory.stack, seconds, tuple(keys.values()), tuple(uses), unseen)


def _sample_shards(
    access: Access, observation: Observation, shards: Mapping[int, LiveShard], seconds: float
) -> tuple[dict[str, ShardKeys | ToolkitError], dict[str, Counter[str]]]:
    """The keys of each shard by the node that was read, and what each node was asked. Always lasts `seconds`."""
    stopped = threading.Event()
    links = {
        number: KeyLink(access, access.inventory.node(name), "backup")
        for number, shard in shards.items()
        if (name := _source(observation, shard))
    }
    samplers = {link.node.name: KeySampler(link, number, seconds, stopped) for number, link in links.items()}
    ends = time.monotonic() + seconds

    def run(sampler: KeySampler) -> ShardKeys | ToolkitError:
        try:
            return sampler.run()
        except ToolkitError as error:
            return error

    with ThreadPoolExecutor(max(1, len(samplers))) as pool:
        try:
            found = dict(zip(samplers, pool.map(run, samplers.values()), strict=True))
            time.sleep(max(0.0, ends - time.monotonic()))
        finally:
            stopped.set()  # on Ctrl-C, samplers end at once
    for link in links.values():
        link.close()
    return found, {name: sampler.asked for name, sampler in samplers.items()}


def _source(observation: Observation, shard: LiveShard) -> str | None:
    """The node whose keys are read: a replica in sync, unless only the primary sees what is read there and counts it."""
    if shard.primary is None:
        return None
    info = observation.of(shard.primary).info
    if info is None or info.eviction.endswith("lfu"):
        return shard.primary
    in_sync = (name for name in shard.replicas if (link := observation.of(name).replication) and link.link_up)
    return next(in_sync, shard.primary)
