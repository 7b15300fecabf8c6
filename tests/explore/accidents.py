"""Does the accidents of a scenario to real nodes, and undoes them."""

import contextlib
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import count, islice

from docker.errors import APIError
from docker.models.containers import Container

from tests.explore import disks, network
from tests.explore.application import Application, ask_each, comes_true, owns
from tests.explore.history import Keys, Struck
from tests.explore.scenario import Accident
from tests.explore.sites import Site, Sites
from tests.live.faults import kill_servers
from tests.live.harness import engine
from topologies.errors import ToolkitError
from topologies.servers.node_connections import Fleet
from topologies.servers.timeouts import Timeouts
from topologies.stack.inventory import NodeEntry

DEADLY = ("stop", "kill", "crash", "wipe", "remove", "roll-back", "blackout", "power-cut")
LOSS_OF_FILES = ("wipe", "remove", "roll-back", "blackout")
BACK_AT_ONCE = ("wipe", "roll-back")
BEYOND_FAILOVER = 4
"""A slow command and a frozen disk end by themselves, so many seconds after the time in which a node counts as failed."""
BUSY_LOOP = "local began = os.clock() while os.clock() - began < 0.25 do end"
"""Each script is too short for the server to answer BUSY, but nothing else runs between those of one transaction."""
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
        self._dropped: defaultdict[str, set[str]] = defaultdict(set)
        self._background = ThreadPoolExecutor()
        self._passing: list[Future] = []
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
            "fill-disk": self._fill_disk, "fill-memory": self._fill_memory, "blackout": self._blackout,
            "slow-command": self._slow_command, "freeze-disk": self._freeze_disk,
            "power-cut": lambda *_: site.hosts.cut_power(nodes[0].docker_host),
            "unplug": lambda *_: site.hosts.unplug(nodes[0].docker_host),
            **dict.fromkeys(("cut", "deafen", "mute", "cut-replication"), lambda *_: self._cut(accident.kind, site, nodes)),
        }  # fmt: skip
        actions[accident.kind](site, nodes)
        if accident.kind == "blackout":
            nodes = site.known.inventory.nodes
        if accident.kind in ("power-cut", "unplug"):
            nodes = [node for node in site.known.inventory.nodes if node.docker_host == nodes[0].docker_host]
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
        destroyed = frozenset(self._application.written) if self.may_evict else destroyed
        return Struck(what, destroyed, not is_damaged, evicts=self._has_fillers and self._eviction != "noeviction")

    def has_lagging_copy(self) -> bool:
        """Whether a replica that runs, and so could be promoted, lacks keys that another node of its shard has."""
        site, copies = self._sites.live, self._application.copies()
        nodes = [node for node in site.known.inventory.data_nodes if node.container in site.running()]
        keys = {node: copies.get(node.container, frozenset()) for node in nodes}
        return any(keys[one] - keys[other] for one in nodes for other in nodes if one.shard == other.shard)

    def bring_back(self, order: str) -> None:
        """Start and wake the nodes, in the order of their accidents or in reverse. A removed node needs `up`."""
        self.relieve()
        for site, node in self._away if order == "in-order" else reversed(self._away):
            _on_all(site, [node], lambda container: container.unpause() if container.status == "paused" else container.start())
        self._away.clear()

    def relieve(self) -> None:
        """End what no command of the toolkit can end: cut links, lost hosts, lag, slow or full disks, and full memory."""
        while self._passing:
            self._passing.pop().result()
        network.drop(dict.fromkeys(self._dropped, ()))
        self._dropped.clear()
        if hosts := self._sites.live.hosts:
            hosts.bring_back()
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
        side = [*first[:2], *inventory.sentinels[:1]]
        by_target = {"primary": first[:1], "replica": [replica], "side": side, "shard": first, "majority": majority}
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

    def _blackout(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        """All nodes lose their power, and the disks of these do not survive it."""
        self.kill(site, site.known.inventory.nodes)
        for node in nodes:
            disks.empty(node.volume)

    def _cut(self, kind: str, site: Site, nodes: Sequence[NodeEntry]) -> None:
        for sender, receiver in network.links(kind, site.known.inventory, [node.container for node in nodes]):
            self._dropped[receiver].add(sender)
        network.drop(self._dropped)

    def _slow_command(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        (node,), scripts = nodes, [("EVAL_RO", BUSY_LOOP, 0)] * round(4 * _long_time(site))

        def run() -> None:
            with Fleet(site.known, nodes, timeouts=Timeouts(1, 300)) as fleet, contextlib.suppress(ToolkitError):  # it may die
                fleet.links[node.name].try_all([("MULTI",), *scripts, ("EXEC",)])
            site.busy.discard(node.container)

        site.busy.add(node.container)
        self._passing.append(self._background.submit(run))

    def _freeze_disk(self, site: Site, nodes: Sequence[NodeEntry]) -> None:
        def run() -> None:
            with disks.frozen(nodes[0].volume):
                time.sleep(_long_time(site))

        while self._passing:  # a disk cannot be frozen twice
            self._passing.pop().result()
        self._passing.append(self._background.submit(run))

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
            # A running command may have mounted it, in a new node or in a job. Docker then lets nobody remove it.
            if not engine().containers.list(all=True, filters={"volume": node.volume}, ignore_removed=True):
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


def failure_seconds(site: Site) -> float:
    """After how long the others take a silent node for failed; 0 where nobody does."""
    cluster, sentinel = site.known.inventory.cluster, site.known.inventory.sentinel
    return (1.5 * cluster.node_timeout_ms if cluster else sentinel.down_after_ms if sentinel else 0) / 1000


def _long_time(site: Site) -> float:
    return failure_seconds(site) + BEYOND_FAILOVER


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
