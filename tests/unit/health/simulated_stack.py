"""A stack that knows the truth about its data, suffers accidents, and obeys the commands that a diagnosis advises.

The commands are decided by the product's own pure functions. What servers and their scripts do by themselves is modelled here.
"""

import random
import re
from dataclasses import dataclass, replace

from tests.unit.observations import PERSISTENCE, observed, sentinel, server, silent
from tests.unit.simulated_servers import SimulatedCluster
from topologies.docker.volumes.node_volumes import Position, Volume
from topologies.errors import CheckFailed, ToolkitError
from topologies.health.diagnosing.lost_shards import lost_shards
from topologies.health.diagnosing.preconditions import require_loadable
from topologies.health.observing.blocked_nodes import BlockedNode
from topologies.health.observing.facts import Facts
from topologies.health.observing.observation import PLACEHOLDER, NodeState, Observation
from topologies.health.observing.obstacles import Obstacle
from topologies.operations import switchover
from topologies.operations.converge.cluster import planned_slots
from topologies.operations.converge.converge import decide
from topologies.remedies import Advice, Remedy
from topologies.servers.replies import ConnectedReplica, Replication
from topologies.stack.inventory import Inventory

NOBODY = "placeholder"
BYTES, SECONDS = 10_000, 60
"""What lies between two versions of the data."""
ROUNDS = 14


class Violation(AssertionError):
    pass


class Refusal(Exception):
    """A command has ended with an error at once."""


@dataclass
class Node:
    """`version` counts the writes that it holds; 0 is an empty volume."""

    follows: str | None = NOBODY
    version: int = 0
    runs: bool = True
    has_volume: bool = True
    is_stale: bool = False
    is_cut: bool = False
    is_full: bool = False
    is_blocked: bool = False
    is_closed: bool = False


@dataclass
class Sentinel:
    watches: str | None
    runs: bool = True


class SimulatedStack:
    """Standalone, replication or Sentinel."""

    def __init__(self, inventory: Inventory, chance: random.Random) -> None:
        self.inventory, self.clock, self.has_backup = inventory, 1, chance.random() < 0.5
        self.keys = [0, *(chance.randint(1, 1000) for _ in range(12))]  # applications delete keys, too
        self.shards = {number: [n.name for n in inventory.data_nodes if n.shard == number] for number in inventory.shards}
        self.nodes = {name: Node(names[0], 1) for names in self.shards.values() for name in names}
        for names in self.shards.values():
            self.nodes[names[0]].follows = None
        self.sentinels = {node.name: Sentinel("node-1") for node in inventory.sentinels}
        self.has_log = inventory.parameters["data"]["appendonly"] == "yes"
        self.hosts_away: set[str] = set()
        self.unmounted: set[str] = set()  # the nodes whose data.folder lacks its disk
        self.has_leftovers = False  # in data.folder, of a volume that was removed by hand

    # What can be seen

    def answers(self, name: str) -> bool:
        return self.nodes[name].runs and not self.nodes[name].is_blocked

    def serves(self, name: str | None) -> bool:
        return name in self.nodes and self.answers(name) and self.nodes[name].follows is None

    def is_linked(self, name: str) -> bool:
        return self.answers(name) and self.serves(self.nodes[name].follows)

    def link(self, name: str) -> Replication:
        node, offset = self.nodes[name], self.nodes[name].version * BYTES
        if node.follows is None:
            linked = ((other, one) for other, one in self.nodes.items() if one.follows == name and self.is_linked(other))
            replicas = (ConnectedReplica(self.address(n), 6379, "online", 0, 19 * one.is_cut) for n, one in linked)
            return Replication("primary", offset, "history", replicas=tuple(replicas))
        place = PLACEHOLDER if node.follows == NOBODY else (self.address(node.follows), 6379)
        if node.is_stale and (self.has_log or not node.version):
            return Replication("replica", 1, name, *place, has_never_synced=True)
        up, down = self.is_linked(name) and not node.is_stale, (self.clock - node.version) * SECONDS
        return Replication("replica", offset, "history", *place, up, has_never_synced=node.is_stale, link_down_seconds=down)

    def address(self, name: str) -> str:
        return self.inventory.node(name).address if name in self.nodes else "192.0.2.1"

    def state(self, name: str) -> NodeState:
        node = self.nodes[name]
        position = Position("history", 100, node.version * BYTES, node.version * BYTES) if node.version else None
        volume = Volume(not node.has_volume, 0 if node.is_full else 2**30, (self.clock - node.version) * SECONDS, position)
        if self.inventory.node(name).docker_host in self.hosts_away:
            return silent(name)
        if not self.answers(name):
            return replace(silent(name), volume=Volume(is_unmounted=True) if name in self.unmounted else volume)
        files = replace(PERSISTENCE, aof_enabled=self.has_log, log_bytes=100, last_save_ok=not node.is_full)
        info = server(self.link(name), self.keys[node.version], files)
        return NodeState(name, info=info, volume=volume, closed_for="backup" if node.is_closed else None)

    def observe(self) -> Observation:
        states = {name: self.state(name) for name in self.nodes}
        down = tuple(name for name, one in (self.nodes | self.sentinels).items() if not one.runs)
        states |= {name: sentinel(self.inventory, name, one.watches, down) for name, one in self.sentinels.items() if one.runs}
        return observed(self.inventory, states)

    def facts(self) -> Facts:
        stuck = (name for name, node in self.nodes.items() if node.runs and node.is_blocked)
        blocked = tuple(BlockedNode(name, Obstacle.SCRIPT, f"{name} is blocked", "SCRIPT") for name in stuck)
        primary = next((name for name in self.nodes if self.serves(name)), None)
        inventory = self.inventory.model_copy(update={"primary": primary})  # the commands publish it
        return Facts(inventory, self.observe(), blocked=blocked, may_have_backups=self.has_backup)

    def accepts_writes(self) -> bool:
        return all(
            len(primaries := [self.nodes[name] for name in names if self.serves(name)]) == 1
            and not (primaries[0].is_full or primaries[0].is_closed)
            for names in self.shards.values()
        )

    # Accidents

    def write(self) -> None:
        self.clock += 1
        for name, node in self.nodes.items():
            if self.serves(name) and node.version and not node.is_full:
                node.version = self.clock
        self.replicate()

    def stop(self, name: str) -> None:
        (self.nodes | self.sentinels)[name].runs = False

    def lose_host(self, host: str) -> None:
        self.hosts_away.add(host)
        for node in self.inventory.nodes:
            if node.docker_host == host:
                self.stop(node.name)

    def start(self, name: str) -> None:
        one = (self.nodes | self.sentinels)[name]
        if isinstance(one, Node) and not one.runs:
            one.has_volume, one.is_blocked, one.is_cut = True, False, False
            if one.follows is None and (other := next((n for n in self.shard_of(name) if self.serves(n)), None)):
                self.demote(name, other)
            one.is_stale = one.follows is not None
        one.runs = True

    def remove(self, name: str) -> None:
        if name in self.sentinels:
            self.sentinels[name] = Sentinel(None, runs=False)
        else:
            self.nodes[name] = Node(runs=False, has_volume=False)

    # What the servers do by themselves

    def shard_of(self, name: str) -> list[str]:
        return next(names for names in self.shards.values() if name in names)

    def point(self, name: str, primary: str | None) -> None:
        self.nodes[name].follows = primary

    def demote(self, name: str, primary: str) -> None:
        """A chain of replicas works like replicas of one primary."""
        for one in (name, *(other for other, node in self.nodes.items() if node.follows == name and other != primary)):
            self.point(one, primary)

    def replicate(self) -> None:
        for name, node in self.nodes.items():
            if self.is_linked(name) and not node.is_cut:
                node.version, node.is_stale = self.nodes[node.follows].version, False

    def in_sync_with(self, primary: str | None) -> str | None:
        fit = [name for name, node in self.nodes.items() if node.follows == primary and self.answers(name) and not node.is_stale]
        return max(fit, key=lambda name: self.nodes[name].version, default=None)

    def settle(self) -> None:
        watching = [one.watches for one in self.sentinels.values() if one.runs and one.watches]
        if len(watching) > len(self.sentinels) / 2:
            if (
                not self.serves(watching[0])
                and not any(map(self.serves, self.nodes))
                and (best := self.in_sync_with(watching[0]))
            ):
                self.fail_over(best)
            elif self.serves(watching[0]):
                self.fail_over(watching[0])  # they demote a second primary, and repoint its replicas
        self.replicate()

    def fail_over(self, name: str) -> None:
        self.nodes[name].follows, self.nodes[name].is_stale = None, False
        for other, node in self.nodes.items():
            if other != name and self.answers(other) and node.follows != NOBODY:
                node.follows = name
        for one in self.sentinels.values():
            one.watches = one.watches and name

    # Commands

    def require_newest(self, name: str) -> None:
        if (newest := max(self.nodes[other].version for other in self.shard_of(name))) > self.nodes[name].version:
            raise Violation(f"{name} is promoted with version {self.nodes[name].version}, although a node has {newest}")

    def send(self, name: str, words: list[str]) -> None:
        match words:
            case ["REPLICAOF", "NO", "ONE"]:
                self.require_newest(name)
                self.nodes[name].follows, self.nodes[name].is_stale = None, False
                self.nodes[name].version = self.nodes[name].version or self.clock
            case ["REPLICAOF", address, _]:
                self.demote(name, self.inventory.at(address).name)
            case ["SENTINEL", "MONITOR", _, address, *_]:
                self.sentinels[name].watches = self.inventory.at(address).name
            case ["SENTINEL", "REMOVE", _]:
                self.sentinels[name].watches = None
            case ["SCRIPT", "KILL"]:
                self.nodes[name].is_blocked = False

    def apply(self, actions) -> None:
        for action in actions:
            for command in action.commands:
                self.send(action.node, list(map(str, command)))

    def converge(self, accepts_loss: bool = False) -> None:
        overdue = frozenset()
        for _ in range(ROUNDS):
            self.settle()
            seen = self.observe()
            if lost := lost_shards(seen, self.inventory):
                if not accepts_loss:
                    raise Refusal("the data is lost")
                self.start_empty(lost)
                continue
            try:
                step = decide(seen, self.inventory, overdue)
            except CheckFailed as error:
                raise Refusal(error) from None
            if step.is_done:
                return
            self.apply(step.actions)
            overdue = frozenset() if step.actions else overdue | {wait.key for wait in step.waits if wait.patience_seconds}
        raise Violation(f"the convergence times out: {step}")

    def start_empty(self, lost) -> None:
        for shard in lost:
            self.nodes[shard.nodes[0]] = Node(None, self.clock)

    def start_all(self) -> None:
        if self.hosts_away or self.unmounted or self.has_leftovers:
            raise Refusal("a host, a disk or a folder is not ready")
        for name in (*self.nodes, *self.sentinels):
            self.start(name)

    def up(self, accepts_loss: bool = False) -> None:
        self.start_all()
        if any(node.is_full for node in self.nodes.values()):
            raise Violation("up fails on a full disk")
        self.converge(accepts_loss)

    def take_over(self, to: str) -> None:
        seen = self.observe()
        try:
            switch = switchover.decide(self.inventory, seen, None, to, takeover=True)
        except CheckFailed as error:
            raise Refusal(error) from None
        self.require_newest(switch.to.name)
        if self.inventory.cluster:
            self.fail_over(to)
        elif self.sentinels and switchover.sentinels_that_know(seen, self.inventory, to):
            if not any(one.runs and one.watches not in (None, to) for one in self.sentinels.values()):
                raise Violation("the takeover waits for sentinels that cannot promote")
            self.fail_over(to)
        else:
            self.sentinels |= {name: Sentinel(None) for name, one in self.sentinels.items() if one.runs}
            for name in filter(self.answers, self.nodes):
                self.point(name, None if name == to else to)
            self.nodes[to].is_stale = False

    def restore(self, shard: int | None, rebuilds: bool) -> None:
        assert self.has_backup, "there is no backup to restore"
        try:
            require_loadable(self.observe(), self.inventory, sorted(self.hosts_away))
        except ToolkitError as error:
            raise Refusal(error) from None
        self.start_all()
        if rebuilds:
            lost = lost_shards(self.observe(), self.inventory)
            self.start_empty(lost)
            for name in (name for one in lost for name in one.nodes):
                self.nodes[name].is_closed = True
        for name in self.shards[shard] if shard else self.nodes:
            assert self.nodes[name].is_closed, f"the restore would replace the data of {name}"
            self.nodes[name].is_closed = False
        self.converge()

    def obey(self, advice: Advice) -> None:
        """Do what a person must do first, then run the command."""
        for node in self.nodes.values():
            node.is_full &= "free space" not in advice.first
            node.is_cut &= "check the network" not in advice.first
        if started := re.search("start host (.*?) if", advice.first):
            self.hosts_away -= set(started[1].split(" and "))
        if "mount that disk" in advice.first:
            self.unmounted.clear()
        self.has_leftovers &= "move what is left" not in advice.first
        match advice.remedy, advice.arguments:
            case Remedy.UP | Remedy.UP_WITH_LOSS, ():
                self.up(advice.remedy is Remedy.UP_WITH_LOSS)
            case Remedy.TAKEOVER, ("--to", name):
                self.take_over(name)
            case Remedy.REBUILD | Remedy.RESTORE, options:
                self.restore(int(options[1]) if options else None, advice.remedy is Remedy.REBUILD)
            case Remedy.CLI, ("--node", name, *words):
                self.send(name, words)
            case _:
                raise Violation(f"nothing here calls for: {advice}")
        self.settle()


class SimulatedShards(SimulatedStack):
    """A cluster. `bus` has what the nodes know of each other."""

    def __init__(self, inventory: Inventory, chance: random.Random) -> None:
        super().__init__(inventory, chance)
        self.bus = SimulatedCluster(inventory)
        for epoch, (name, member) in enumerate(self.bus.members.items(), start=1):
            primary, number = self.nodes[name].follows, inventory.node(name).shard
            member.epoch, member.primary_id = epoch, primary and self.bus.members[primary].node_id
            member.slots = () if primary else (planned_slots(number, len(self.shards)),)
        for name, member in self.bus.members.items():
            member.known = {one.node_id: self.bus.line(other) for other, one in self.bus.members.items() if other != name}

    def serves(self, name: str | None) -> bool:
        return super().serves(name) and bool(self.bus.members[name].slots)

    def is_linked(self, name: str) -> bool:
        followed = self.nodes[name].follows
        return super().is_linked(name) and self.bus.members[followed].node_id == self.bus.members[name].primary_id

    def gossip(self) -> None:
        lines = {member.node_id: self.bus.line(name) for name, member in self.bus.members.items() if self.answers(name)}
        for name, member in self.bus.members.items():
            member.up = self.answers(name)
            for node_id, line in member.known.items() if member.up else ():
                member.known[node_id] = lines.get(node_id) or replace(line, flags=line.flags | {"fail"}, connected=False)

    def observe(self) -> Observation:
        self.gossip()
        views = self.bus.observe()
        return observed(self.inventory, {name: replace(self.state(name), cluster=views.of(name).cluster) for name in self.nodes})

    def point(self, name: str, primary: str | None) -> None:
        super().point(name, primary)
        self.bus.members[name].primary_id, self.bus.members[name].slots = self.bus.members[primary].node_id, ()

    def start(self, name: str) -> None:
        if not self.nodes[name].has_volume:
            self.bus.wipe(name)
            self.nodes[name] = Node(None)
        elif not (node := self.nodes[name]).runs:
            if node.version and (other := next(filter(self.serves, self.shard_of(name)), None)):
                self.point(name, other)
            node.runs, node.is_blocked, node.is_cut, node.is_stale = True, False, False, node.follows is not None

    def settle(self) -> None:
        if sum(map(self.serves, self.nodes)) > len(self.shards) / 2:
            for names in self.shards.values():
                primary = next((self.nodes[name].follows for name in names if self.nodes[name].follows in names), None)
                if primary and not any(map(self.serves, names)) and (best := self.in_sync_with(primary)):
                    self.fail_over(best)
        self.replicate()

    def fail_over(self, name: str) -> None:
        self.gossip()
        self.bus._promote(name, needs_votes=False)
        self.bus.members[name].slots = (planned_slots(self.inventory.node(name).shard, len(self.shards)),)
        self.nodes[name].follows, self.nodes[name].is_stale = None, False
        for other in self.shard_of(name):
            if other != name and self.nodes[other].version:
                self.point(other, name)
        self.gossip()

    def send(self, name: str, words: list[str]) -> None:
        match words:
            case ["CLUSTER", "FAILOVER", _]:
                self.require_newest(name)
                self.fail_over(name)
            case ["CLUSTER", "REPLICATE", node_id]:
                self.point(name, self.bus.by_id(node_id))
            case ["CLUSTER", *_]:
                self.bus._send(name, words)
            case _:
                super().send(name, words)

    def start_empty(self, lost) -> None:
        for shard in lost:
            self.nodes[shard.nodes[0]] = Node(None, self.clock)
            self.bus.members[shard.nodes[0]].slots = (planned_slots(shard.number, len(self.shards)),)
