"""Compares the relays with the target, while both stand still and the source goes on."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, replace
from functools import partial, reduce
from itertools import chain
from operator import add

from topologies.data.copy.snapshot_requirements import used_databases
from topologies.data.digest import Comparison, Digest, boundaries_from, compare_copies
from topologies.data.log_commands import Key, by_database
from topologies.data.server_digest import UNSHARED_CALL_MS, Ask, DigestReader
from topologies.migration.identical_keys import sort_keys
from topologies.migration.server_flow import Flow
from topologies.migration.surplus import find_surplus, may_have_surplus

BREATH_SECONDS = 0.5
DIGEST_KEYS = 20_000
"""Keys that are collected before their digests are read."""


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


@dataclass(frozen=True)
class _Findings:
    """How many keys are identical on both sides, and the digests of the others."""

    source: Digest
    target: Digest
    identical: int = 0

    def __add__(self, other: "_Findings") -> "_Findings":
        return _Findings(self.source + other.source, self.target + other.target, self.identical + other.identical)

    def judge(self) -> Comparison:
        comparison = compare_copies(self.source, self.target)
        return replace(comparison, compared=comparison.compared + self.identical)


def compare_everything(flows: Sequence[Flow], now_ms: int) -> Comparison:
    """Compare all keys, and the function libraries. Every flow must have reached its relay, which must be frozen.

    Keys are compared byte for byte, and by digest where that shows a difference. When the result has `left_out_values`, the
    caller has to copy the opaque keys again.
    """
    boundaries = boundaries_from(now_ms)
    findings = _add_up(flows, [partial(_read_flow, flow, boundaries) for flow in flows])
    if may_have_surplus(flows):
        findings += _add_up(flows, [partial(_read_surplus, flows, boundaries)])
    return findings.judge()


def compare_keys(flows: Sequence[Flow], keys: Sequence[set[Key]], now_ms: int) -> Comparison:
    """Compare the given keys of each flow, by digest; otherwise the same."""
    return _add_up(flows, [partial(_read_digests, flows, keys, boundaries_from(now_ms))]).judge()


def _add_up(flows: Sequence[Flow], jobs: Sequence[Callable[[], _Findings]]) -> _Findings:
    """Run jobs side by side, while the flows tell their relays that they are still there."""
    with ThreadPoolExecutor(len(jobs), thread_name_prefix="compare") as pool:
        running = [pool.submit(job) for job in jobs]
        while wait(running, timeout=BREATH_SECONDS).not_done:
            for flow in flows:
                flow.acknowledge()
        return reduce(add, (job.result() for job in running))


def _read_flow(flow: Flow, boundaries: tuple[int, ...]) -> _Findings:
    """All keys of a relay, there and on the target."""
    batches: list[_Findings] = []
    identical, others = 0, set[Key]()
    for database in sorted(used_databases(flow.control)):
        for count, names in sort_keys(flow, database):
            identical += count
            others.update((database, name) for name in names)
            if len(others) >= DIGEST_KEYS:
                batches.append(_read_digests([flow], [others], boundaries))
                others = set()
    return replace(sum(batches, _read_digests([flow], [others], boundaries)), identical=identical)


def _read_surplus(flows: Sequence[Flow], boundaries: tuple[int, ...]) -> _Findings:
    """The keys that only the target has. Their digest tells whether they have merely expired in the relay first."""
    nothing = _read_digests(flows[:1], [set()], boundaries)
    digests = (_reader(writer.ask, boundaries).read_keys({database: keys}) for writer, database, keys in find_surplus(flows))
    return replace(nothing, target=sum(digests, nothing.target))


def _read_digests(flows: Sequence[Flow], keys: Sequence[set[Key]], boundaries: tuple[int, ...]) -> _Findings:
    """The digests of some keys of each flow, and of the function libraries, from all servers at the same time."""
    first = flows[0]
    by_shard = {database: first.split(names) for database, names in by_database(chain(*keys)).items()}

    def read_source(flow: Flow, chosen: set[Key]) -> Digest:
        return _reader(flow.ask_relay, boundaries).read_keys(by_database(chosen))

    def read_target(shard: str) -> Digest:
        own = {database: groups[shard] for database, groups in by_shard.items() if shard in groups}
        return _reader(first.writer(shard).ask, boundaries).read_keys(own)

    with ThreadPoolExecutor(len(flows) + len(first.shards), thread_name_prefix="digest") as pool:
        sources, targets = pool.map(read_source, flows, keys), pool.map(read_target, first.shards)
        return _Findings(reduce(add, sources), reduce(add, targets))


def _reader(ask: Ask, boundaries: tuple[int, ...]) -> DigestReader:
    return DigestReader(ask, boundaries, call_ms=UNSHARED_CALL_MS)
