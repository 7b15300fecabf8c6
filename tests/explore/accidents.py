"""Does the accidents of a scenario to real nodes, and undoes them."""

import contextlib
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import count, islice

from docker.errors import APIError
from docker.models.containers import Container

from tests.explore import disks
from tests.explore.application import Application, ask_each, comes_true, owns
from tests.explore.history import Keys, Struck
from tests.explore.scenario import Accident
from tests.explore.sites import Site, Sites
from tests.live.faults import kill_servers
from topologies.stack.inventory import NodeEntry

DEADLY = ("stop", "kill", "crash", "wipe", "remove", "roll-back")
LOSS_OF_FILES = ("wipe", "remove", "roll-back")
BACK_AT_ONCE = ("wipe", "roll-back")
FILLERS = (*[(2**18, 32)] * 5, (2**12, 200), (2**6, 500))
"""Batches of keys, as bytes and count: more than `maxmemory`, and then small ones for the last gaps."""


class Accidents:
    """`backed_up` are the keys that a lost disk does not destroy, because a backup has them.

    While the stack `is_down`, removing its volumes is the documented way to delete its data.
    """

    def __init__(self, sites: Sites, application: Application, eviction: str) -> None:
        self._sites, self._application, self._eviction = sites, application, eviction
        self._away: list[tuple[Site, NodeEntry]] = []
        self._lagging: list[tuple[Site, NodeEntry]] = []
        self._full_disks: list[str] = []
        self._has_fillers = False
        self.backed_up: Keys = frozenset()
        self.is_down = False

    @property
    def may_evict(self) -> bool:
        """Whether the servers are entitled to drop any key."""
        return self._has_fillers and self._eviction.startswith("allkeys")

    def snapshot_disks(self) -> None:
        """Save what `roll-back` returns to."""
        for site in self._sites.all:
            for node in site.known.inventory.nodes:
                disks.copy(disks.folder_of(node.volume), site.folder / node.volume)

    def strike(self, accident: Accident) -> Struck:
        site, nodes = self._victims(accident.target)
        before = self._application.copies()
        actions = {
            "stop": self._stop, "kill": self.kill, "crash": self._crash, "hang": self._hang, "lag": self._lag,
            "wipe": self._wipe, "remove": self._remove, "roll-back": self._roll_back,
            "fill-disk": self._fill_disk, "fill-memory": self._fill_memory,
        }  # fmt: skip
        actions[accident.kind](site, nodes)
        dead = nodes if accident.kind in DEADLY else []
        doomed = self._unable_to_save_a_failure(site) if accident.kind in (*DEADLY, "hang") else []
        after = self._application.copies(dead=[node.container for node in (*dead, *doomed)])
        if accident.kind in BACK_AT_ONCE:
            _on_all(site, nodes, Container.start)
        else:
            self._away += [(site, node) for node in nodes]
        destroyed = frozenset().union(*before.values()).difference(*after.values())
        if accident.kind in LOSS_OF_FILES and not (self.is_down and accident.kind == "remove"):
            destroyed -= self.backed_up
        is_damaged = accident.kind in LOSS_OF_FILES or any(keys - after[name] for name, keys in before.items())
        what = f"{accident}: {', '.join(node.container for node in nodes)}"
        return Struck(what, frozenset(self._application.written) if self.may_evict else destroyed, harmless=not is_damaged)

    def bring_back(self, order: str) -> None:
        """Start and wake the nodes, in the order of their accidents or in reverse. A removed node needs `up`."""
        self.relieve()
        for site, node in self._away if order == "in-order" else reversed(self._away):
            _on_all(site, [node], lambda container: container.unpause() if container.status == "paused" else container.start())
        self._away.clear()

    def relieve(self) -> None:
        """End what no command of the toolkit can end: lag, full disks and full memory."""
        while self._full_disks:
            disks.free(self._full_disks.pop())
        self._lagging = [(site, node) for site, node in self._lagging if not _ends_lag(site, node)]
        for site in self._sites.all if self._has_fillers else ():
            for keys in ask_each(site, [node.name for node in site.primaries()], "KEYS", "filler:*").values():
                self._application.offer([("UNLINK", key) for key in keys])

    def _unable_to_save_a_failure(self, site: Site) -> list[NodeEntry]:
        """A server in a cluster exits when it cannot write that another one has failed (docs/limits.md)."""
        inventory = site.known.inventory
        return [node for node in inventory.data_nodes if inventory.cluster and node.volume in self._full_disks]

    def _victims(self, target: str) -> tuple[Site, Sequence[NodeEntry]]:
        """Accidents hit the first shard, which is the one that commands change."""
        site = self._sites.other if target == "standby" else self._sites.live
        inventory, answering = site.known.inventory, {node.name: node.is_primary for node in site.answering()}

        def members(shard: int) -> list[NodeEntry]:
            """The primary first, and silent nodes last."""
            nodes = [node for node in inventory.data_nodes if node.shard == shard]
            return sorted(nodes, key=lambda node: (node.name not in answering, not answering.get(node.name)))

        first = members(1)
        if inventory.sentinels:
            majority = [first[0], *inventory.sentinels[: len(inventory.sentinels) // 2 + 1]]
        else:
            majority = [members(shard)[0] for shard in inventory.shards[: len(inventory.shards) // 2 + 1]]
        replica = next((node for node in first if not answering.get(node.name)), first[-1])
        by_target = {"primary": first[:1], "replica": [replica], "shard": first, "majority": majority}
        return site, by_target.get(target, inventory.nodes)

    def _stop(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        _on_all(site, nodes, Container.stop)

    def kill(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        """Docker does not restart a container that it has killed itself."""
        _on_all(
            site, nodes, lambda container: container.stop(timeout=0) if container.status == "restarting" else container.kill()
        )
        comes_true(lambda: not site.running().keys() & {node.container for node in nodes}, 10)

    def _crash(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        """Only the server's process dies, so the node's own scripts and its restart policy decide what follows."""
        answering = {node.name for node in site.answering()}
        kill_servers(site, [node for node in nodes if node.name in answering])

    def _hang(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        _on_all(site, nodes, Container.pause)

    def _lag(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        """A paused replica answers, but does not apply what its primary sends."""
        replicas = {node.name for node in site.answering() if node.info and not node.is_primary} & {node.name for node in nodes}
        paused = ask_each(site, replicas, "CLIENT", "PAUSE", "3600000", "WRITE")
        self._lagging += [(site, node) for node in nodes if node.name in paused]

    def _wipe(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        self.kill(site, nodes)
        for node in nodes:
            disks.empty(node.volume)

    def _roll_back(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        self._wipe(site, nodes)
        for node in nodes:
            if (site.folder / node.volume).exists() and disks.folder_of(node.volume).exists():
                disks.free(node.volume)
                disks.copy(site.folder / node.volume, disks.folder_of(node.volume))

    def _remove(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        _on_all(site, nodes, lambda container: container.remove(force=True))
        for node in nodes:
            disks.release(node.volume)
            if site.container_of(node) is None:  # else a running `up` has just created it
                site.remove_volume(node.volume)

    def _fill_disk(self, _site: Site, nodes: Sequence[NodeEntry]) -> None:
        for node in nodes:
            if not node.is_sentinel:
                disks.fill(node.volume)
                self._full_disks.append(node.volume)
        self._application.offer([("SET", f"overflow:{number}", bytes(2**13)) for number in range(12)])  # beyond the last block

    def _fill_memory(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        self._has_fillers = True
        for primary in [node for node in site.primaries() if node.name == nodes[0].name]:
            keys = (key for number in count() if owns(primary, key := f"filler:{number}"))
            for size, number in FILLERS:
                self._application.offer([("SET", key, bytes(size), "EX", 3600) for key in islice(keys, number)])


def _ends_lag(site: Site, node: NodeEntry) -> bool:
    """Whether the lag is over. It outlasts a hang of the node, but not its end."""
    state = site.running().get(node.container)
    if state == "running" and node in site.known.inventory.nodes:
        ask_each(site, [node.name], "CLIENT", "UNPAUSE")
    return state != "paused"


def _on_all(site: Site, nodes: Sequence[NodeEntry], order: Callable[[Container], object]) -> None:
    """Give all containers an order at once. Docker refuses it where an earlier accident or a running command has been first."""

    def give(node: NodeEntry) -> None:
        if container := site.container_of(node):
            with contextlib.suppress(APIError):
                order(container)

    with ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(give, nodes))
