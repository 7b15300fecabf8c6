"""Compares the relays with the target, while both stand still and the source goes on."""

import os
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from functools import partial, reduce
from operator import add

from topologies.data.digest import NEVER, Comparison, Digest, add_parts, boundaries_from, compare_copies
from topologies.data.server_digest import UNSHARED_CALL_MS, DigestReader
from topologies.migration.server_flow import Flow
from topologies.migration.stream_commands import Key

BREATH_SECONDS = 0.5


@dataclass(frozen=True)
class Compared:
    """Comparisons that have found no difference: one of all keys, then others of the keys that changed."""

    comparisons: tuple[Comparison, ...] = ()

    @property
    def keys(self) -> int:
        return self.comparisons[0].compared if self.comparisons else 0

    def left_out(self, now_ms: int) -> tuple[int, int]:
        """At most how many keys, and fields of hashes, exist now that were too close to their expiry to be compared. Pure.

        One that was renewed has changed, so a later comparison has it.
        """
        *earlier, last = self.comparisons
        alive = [last, *(one for one in earlier if one.left_out_until_ms is None or one.left_out_until_ms > now_ms)]
        return sum(one.left_out for one in alive), sum(one.left_out_fields for one in alive)


def compare_everything(flows: Sequence[Flow], now_ms: int) -> Comparison:
    """Compare all keys, and the function libraries. Every flow must have reached its relay, which must be frozen.

    When the result has `left_out_values`, the caller has to copy the opaque keys again.
    """
    reader = partial(DigestReader, boundaries_ms=boundaries_from(now_ms), call_ms=UNSHARED_CALL_MS)

    def read_target(shard: str) -> Digest:
        writer = flows[0].writer(shard)
        own = reader(writer.ask).read_keys({0: [key for flow in flows for key in flow.writer(shard).checkpoint_keys]})
        return _without(reader(writer.ask).read(), own)

    def read_source(flow: Flow) -> Digest:
        return reader(flow.ask_relay).read()

    half = max(1, (os.cpu_count() or 1) // 2)  # applications may use the same processors
    return _compare(
        flows, [partial(read_source, flow) for flow in flows], [partial(read_target, name) for name in flows[0].shards], half
    )


def compare_keys(flows: Sequence[Flow], keys: Sequence[set[Key]], now_ms: int) -> Comparison:
    """Compare the given keys of each flow; otherwise the same."""
    reader = partial(DigestReader, boundaries_ms=boundaries_from(now_ms), call_ms=UNSHARED_CALL_MS)
    by_shard: dict[str, dict[int, list[bytes]]] = defaultdict(lambda: defaultdict(list))
    by_flow: list[dict[int, list[bytes]]] = []
    for flow, chosen in zip(flows, keys, strict=True):
        by_flow.append(defaultdict(list))
        for database, name in chosen:
            by_flow[-1][database].append(name)
            by_shard[flow.shard_of(name)][database].append(name)
    sources = [partial(reader(flow.ask_relay).read_keys, names) for flow, names in zip(flows, by_flow, strict=True)]
    targets = [partial(reader(flows[0].writer(name).ask).read_keys, by_shard[name]) for name in flows[0].shards]
    return _compare(flows, sources, targets)


def _compare(
    flows: Sequence[Flow],
    sources: Sequence[Callable[[], Digest]],
    targets: Sequence[Callable[[], Digest]],
    width: int | None = None,
) -> Comparison:
    """Read all digests side by side, or `width` at a time, while the flows tell their relays that they are still there."""
    with ThreadPoolExecutor(width or len(sources) + len(targets), thread_name_prefix="compare") as pool:
        jobs: list[Future[Digest]] = [pool.submit(read) for read in (*sources, *targets)]
        while wait(jobs, timeout=BREATH_SECONDS).not_done:
            for flow in flows:
                flow.acknowledge()
        digests = [job.result() for job in jobs]
    return compare_copies(reduce(add, digests[: len(sources)]), reduce(add, digests[len(sources) :]))


def _without(digest: Digest, keys: Digest) -> Digest:
    """A digest without some keys that never expire."""
    return digest + Digest(digest.boundaries_ms, {NEVER: -add_parts(keys.parts.values())}, began_ms=digest.began_ms)
