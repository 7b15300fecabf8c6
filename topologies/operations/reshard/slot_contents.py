"""What the slots of a running cluster hold."""

from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

from topologies.health.observing.parameters import REQUEST_LIMITS
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.large_keys import large_from_bytes
from topologies.operations.reshard.slot_weights import weigh
from topologies.servers.key_connection import KeyLink
from topologies.servers.node_connections import MOST_THREADS
from topologies.servers.slot_keys import LargeKey, Size, count_keys, large_keys_of
from topologies.stack.inventory import Access


def slot_sizes(access: Access, cluster: ClusterSlots, slots: Collection[int], every_key: bool = False) -> dict[int, Size]:
    """Keys and estimated bytes of slots, in all databases. With `every_key`, no sample is trusted."""

    def sizes_at(link: KeyLink, wanted: list[int]) -> dict[int, Size]:
        sizes = weigh(link, cluster.slots_of(link.node.name), every_key)
        return {slot: sizes.get(slot, Size()) for slot in wanted}

    return {slot: size for sizes in _ask_owners(access, cluster, slots, sizes_at) for slot, size in sizes.items()}


def key_counts(access: Access, cluster: ClusterSlots, slots: Collection[int]) -> dict[int, int]:
    """The number of keys in each of the slots that has any, in all databases."""
    return {slot: count for counts in _ask_owners(access, cluster, slots, count_keys) for slot, count in counts.items()}


def find_large_keys(access: Access, cluster: ClusterSlots, slots: Collection[int]) -> tuple[LargeKey, ...]:
    """Keys in slots, in all databases, that may block their node for too long while they move."""
    shortest_timeout = min(view.node_timeout_ms for view in cluster.views.values()) / 1000

    def search(link: KeyLink, own: list[int]) -> list[LargeKey]:
        return large_keys_of(link, own, large_from_bytes(shortest_timeout, _longest_request(link)))

    return tuple(key for keys in _ask_owners(access, cluster, slots, search) for key in keys)


def _longest_request(link: KeyLink) -> int | None:
    """The longest request that a server takes; None without a limit. All nodes of a cluster have the same parameters."""
    answer: Any = link.ask("CONFIG", "GET", "maxmemory", *REQUEST_LIMITS)
    live = {name.decode(): value.decode() for name, value in zip(answer[::2], answer[1::2], strict=True)}
    limits = [
        int(value[:-1]) * int(live["maxmemory"]) // 100 if value.endswith("%") else int(value)  # maxmemory-clients may be a share
        for name, value in live.items()
        if name in REQUEST_LIMITS
    ]
    return min(filter(None, limits), default=None)


def _ask_owners[T](
    access: Access, cluster: ClusterSlots, slots: Collection[int], question: Callable[[KeyLink, list[int]], T]
) -> list[T]:
    """Ask each primary that owns some of the slots about these, all at the same time."""
    own: dict[str, list[int]] = {}
    for slot in sorted(cluster.owners.keys() & slots):
        own.setdefault(cluster.owners[slot], []).append(slot)

    def ask(name: str) -> T:
        with closing(KeyLink(access, access.inventory.node(name))) as link:
            link.ensure_ours()
            return question(link, own[name])

    with ThreadPoolExecutor(MOST_THREADS, "node") as pool:
        return list(pool.map(ask, own))
