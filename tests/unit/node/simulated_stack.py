"""The servers, sentinels and clients of one shard in memory, for the scripts of its first node (stepped_container.py).

They carry on by themselves: replicas copy whatever answers, clients write, and a lost primary is replaced after a timeout.
"""

import itertools
import os
from dataclasses import dataclass, field
from pathlib import Path

from topologies.plan.nodes import Plan

TICK_MS, WRITE_MS = 100, 500
DOWN_AFTER_MS = 5000
PROMOTION_MS, ANNOUNCEMENT_MS = 400, 1400
"""After the beginning of an ordinary failover."""
ABSTENTION_MS, CORRECTION_MS = 30_000, 8000
"""A sentinel that has voted for another starts no failover for so long. Wrong roles are corrected after that long."""
NOBODY = "127.0.0.1"
WRITE_BYTES = 10_000
PORT = "6379"


class Violation(AssertionError):
    pass


@dataclass(eq=False)
class Server:
    """`follows` is None for a primary. `writes` is its data; `clients` are the names of connections that scripts hold open."""

    address: str
    follows: str | None
    config: dict[str, str]
    history: str = "0" * 40
    writes: list[int] = field(default_factory=list)
    is_up: bool = True
    is_frozen: bool = False
    has_synced: bool = True
    is_lagging: bool = False
    has_full_disk: bool = False
    is_full_while_paused: bool = False
    """Waiting clients take all connections."""
    has_clients: bool = True
    has_stalled: bool = False
    paused_until: int = 0
    saved_follows: str | None = None
    clients: dict[int, str] = field(default_factory=dict)
    wrong_since: int | None = None
    request: str | None = None
    """The line of CLIENT LIST for a connection that asks for a switchover."""

    @property
    def answers(self) -> bool:
        return self.is_up and not self.is_frozen

    @property
    def offset(self) -> int:
        return len(self.writes) * WRITE_BYTES


@dataclass(eq=False)
class Sentinel:
    address: str
    primary: str
    heard_ms: int
    config_epoch: int = 0
    current_epoch: int = 0
    vote: tuple[str, int] = ("*", 0)
    abstains_until: int = 0
    ignores_hello: bool = False

    @property
    def id(self) -> str:
        return f"id-{self.address}"


@dataclass
class Failover:
    """An ordinary one: by a sentinel, by the cluster, or in plain replication by a person."""

    began_ms: int
    leader: Sentinel | None = None
    epoch: int = 0
    chosen: Server | None = None


class SimulatedStack:
    """`own` is the server whose scripts run, and `folder` its volume. `primary` is the one that the stack agrees on."""

    def __init__(self, plan: Plan, folder: Path):
        self.topology, self.folder, self.now = plan.spec.topology, folder, 1_000_000
        first, *_ = shard = [node for node in plan.data_nodes if node.shard == plan.data_nodes[0].shard]
        self.servers: dict[str, Server] = {}
        for node in shard:
            follows = None if node is first else first.announced_address
            config = {"proc-title-template": f"redis-topologies:{plan.stack}/{node.name}"}
            self.servers[node.announced_address] = Server(node.announced_address, follows, config, saved_follows=follows)
        self.own = self.primary = self.servers[first.announced_address]
        self.others = [server for server in self.servers.values() if server is not self.own]
        self.voters = list({node.shard: node.announced_address for node in plan.data_nodes if node not in shard}.values())
        self.sentinels = {
            node.announced_address: Sentinel(node.announced_address, self.own.address, self.now) for node in plan.sentinels
        }
        self.acknowledged: list[int] = []
        self.last_write_ms = self.now
        self.longest_outage_ms = 0
        self.is_closed_for_restore = False
        self._heard_ms, self._failover, self._winners, self._ids = self.now, None, {}, itertools.count(1)

    # What happens by itself

    def advance(self, milliseconds: int) -> None:
        until = self.now + milliseconds
        while (tick := (self.now // TICK_MS + 1) * TICK_MS) <= until:
            self.now = tick
            self.longest_outage_ms = max(self.longest_outage_ms, self.now - self.last_write_ms)
            if tick % WRITE_MS == 0:
                self.offer_writes()
            self._replicate()
            self._watch()
            self._continue_failover()
            self._correct_roles()
        self.now = until

    def accepts_connections(self, server: Server) -> bool:
        return server.answers and not (server.is_full_while_paused and self.now < server.paused_until)

    def takes_writes(self, server: Server) -> bool:
        is_open = server.config.get("min-replicas-to-write", "0") == "0" and "fenced" not in server.config.get("aclfile", "")
        is_owner = server is self.primary or not (self.topology == "cluster" or server.has_stalled)
        return server.answers and server.follows is None and self.now >= server.paused_until and is_open and is_owner

    def offer_writes(self) -> None:
        """Clients find a node through any sentinel, and stay with it. Without sentinels they try every node."""
        for server in self.servers.values():
            server.has_clients |= any(sentinel.primary == server.address for sentinel in self.sentinels.values())
            if self.takes_writes(server) and server.has_clients:
                if self.is_closed_for_restore and server is self.own:
                    raise Violation("a write was acknowledged during a restore")
                self.acknowledged.append(write := next(self._ids))
                server.writes.append(write)
                self.last_write_ms = self.now
                if server is self.own:
                    self.write_log()
        self._replicate()

    def is_linked(self, replica: Server, hops: int = 2) -> bool:
        source = self.servers.get(replica.follows)
        if not (hops and replica.answers and source and source.answers):
            return False
        return source.follows is None or self.is_linked(source, hops - 1)

    def _replicate(self) -> None:
        for replica in filter(self.is_linked, self.servers.values()):
            source = self.servers[replica.follows]
            is_withheld = int(source.config.get("repl-diskless-sync-delay", 0)) > 1000
            if is_withheld:
                continue
            replica.history, replica.has_synced = source.history, True
            if replica.writes != source.writes and not (replica.is_lagging and source is self.own):
                replica.writes = list(source.writes)
                if replica is self.own:
                    self.write_log()

    def _watch(self) -> None:
        if self.primary.answers and self.primary.follows is None:
            self._heard_ms = self.now
        if not self.sentinels and self._failover is None and self.now - self._heard_ms > DOWN_AFTER_MS:
            self._failover = Failover(self.now)
        newest = max(self.sentinels.values(), key=lambda sentinel: sentinel.config_epoch, default=None)
        for sentinel in self.sentinels.values():
            self._learn(sentinel, newest.primary, newest.config_epoch)
            if (named := self.servers[sentinel.primary]).answers and named.follows is None:
                sentinel.heard_ms = self.now
            if self._suspects(sentinel) and self._failover is None and self.now >= sentinel.abstains_until:
                self._hold_election(sentinel)

    def _suspects(self, sentinel: Sentinel) -> bool:
        return self.now - sentinel.heard_ms > DOWN_AFTER_MS

    def _hold_election(self, leader: Sentinel) -> None:
        epoch, leader.abstains_until = leader.current_epoch + 1, self.now + ABSTENTION_MS
        votes = [self._vote(voter, leader.id, epoch) for voter in self.sentinels.values()]
        if votes.count((leader.id, epoch)) * 2 > len(votes):
            self._failover = Failover(self.now, leader, epoch)

    def _vote(self, voter: Sentinel, candidate: str, epoch: int) -> tuple[str, int]:
        voter.current_epoch = max(voter.current_epoch, epoch)
        if voter.vote[1] < epoch == voter.current_epoch:
            voter.vote = candidate, epoch
            if candidate != voter.id:
                voter.abstains_until = self.now + ABSTENTION_MS
        return voter.vote

    def _continue_failover(self) -> None:
        """It prefers a node that still is a replica, and of equals the last address. The scripts prefer the first."""
        if (failover := self._failover) is None:
            return
        if failover.chosen is None and self.now >= failover.began_ms + PROMOTION_MS:
            candidates = [server for server in self.others if server.answers and server is not self.primary]
            if not candidates:
                self._failover = None
                return
            failover.chosen = max(candidates, key=lambda server: (server.offset, server.follows is not None, server.address))
            self._reconfigure(failover.chosen, None)
            if failover.leader is None:
                self._install(failover.chosen)
        elif failover.chosen and self.now >= failover.began_ms + ANNOUNCEMENT_MS:
            self._learn(failover.leader, failover.chosen.address, failover.epoch)
            self._install(failover.chosen)

    def _install(self, primary: Server) -> None:
        self.primary, self._failover, self._heard_ms = primary, None, self.now
        for server in self.servers.values():
            if server is not primary and server.answers and (server is not self.own or self.topology == "cluster"):
                self._reconfigure(server, primary.address)

    def _learn(self, sentinel: Sentinel, primary: str, epoch: int) -> None:
        if self._winners.setdefault(epoch, primary) != primary:
            raise Violation(f"two winners in epoch {epoch}")
        sentinel.current_epoch = max(sentinel.current_epoch, epoch)
        if epoch > sentinel.config_epoch:
            sentinel.primary, sentinel.config_epoch, sentinel.heard_ms, sentinel.abstains_until = primary, epoch, self.now, 0
            if epoch == max(self._winners):
                self.primary = self.servers[primary]
            if self._failover and self._failover.leader is sentinel:
                self._failover = None

    def _correct_roles(self) -> None:
        for server in self.servers.values():
            is_wrong = server is not self.primary and server.follows != self.primary.address
            if not (is_wrong and server.answers and self.primary.answers and self._failover is None):
                server.wrong_since = None
                continue
            server.wrong_since = server.wrong_since or self.now
            if self.topology == "cluster" or (self.sentinels and self.now - server.wrong_since >= CORRECTION_MS):
                self._reconfigure(server, self.primary.address)

    def _reconfigure(self, server: Server, follows: str | None) -> None:
        self._set_role(server, follows)
        self._save(server)
        if self.sentinels:
            server.clients.clear()

    def _set_role(self, server: Server, follows: str | None) -> None:
        if follows is None and server.follows is not None:
            server.history, server.has_clients = f"{next(self._ids):040}", not self.sentinels
        server.follows = follows

    # The files of the node whose scripts run

    def write_log(self) -> None:
        (folder := self.folder / "appendonlydir").mkdir(exist_ok=True)
        if not (manifest := folder / "appendonly.aof.manifest").exists():
            manifest.write_text("file appendonly.aof.1.incr.aof seq 1 type i\n")
        log = folder / "appendonly.aof.1.incr.aof"
        log.write_text("".join(f"{write:{WRITE_BYTES - 1}}\n" for write in self.own.writes))
        os.utime(log, (0, 0))  # the scripts compare it with the real time of their last sample

    def write_role(self) -> None:
        own, conf = self.own, self.folder / "server.conf"
        lines = conf.read_text().splitlines() if conf.exists() else ["appendonly yes"]
        role = [f"replicaof {own.follows} {PORT}"] if own.follows and self.topology != "cluster" else []
        conf.write_text("\n".join([*role, *(line for line in lines if not line.startswith("replicaof ")), ""]))
        if self.topology == "cluster":
            (self.folder / "nodes.conf").write_text(f"{self._cluster_nodes(own.address)}\nvars currentEpoch 1 lastVoteEpoch 0\n")

    def _save(self, server: Server) -> None:
        server.saved_follows = server.follows
        if server is self.own:
            self.write_role()

    def start_own_server(self) -> None:
        own, log = self.own, self.folder / "appendonlydir/appendonly.aof.1.incr.aof"
        lines = (self.folder / "server.conf").read_text().splitlines()
        own.config = {name: value.strip('"') for name, _, value in (line.partition(" ") for line in lines)}
        if self.topology != "cluster":
            own.follows = own.saved_follows = own.config.get("replicaof", "").partition(" ")[0] or None
        own.writes = list(map(int, log.read_text().split())) if log.exists() else []
        own.is_up, own.has_synced, own.has_clients, own.has_stalled, own.paused_until = True, False, True, False, 0
        own.history = f"{next(self._ids):040}"
        own.request = None
        self.write_log()

    # Replies, as redis-cli prints them

    def ask(self, address: str, words: list[str]) -> str:
        if address in self.sentinels:
            reply = self._ask_sentinel(self.sentinels[address], words)
        elif address in self.voters:
            reply = self._ask_member(address, words)
        elif (server := self.own if address == NOBODY else self.servers.get(address)) and server.answers:
            reply = self._ask_server(server, words)
            if not any(server.saved_follows is None for server in self.servers.values()):
                raise Violation("every node is saved as a replica")
        else:
            return ""
        return "".join(f"{line}\n" for line in (reply if isinstance(reply, list) else [reply]))

    def _ask_server(self, server: Server, words: list[str]):  # noqa: PLR0911, PLR0912 - one for each command
        match words:
            case ["ROLE"]:
                return (
                    ["slave", server.follows, PORT, "connected", server.offset] if server.follows else ["master", server.offset]
                )
            case ["INFO", *_]:
                return self._info(server)
            case ["DBSIZE"]:
                return len(server.writes)
            case ["CONFIG", "GET", *names]:
                return [word for name in names for word in (name, server.config.get(name, "0"))]
            case ["CONFIG", "SET", name, value]:
                server.config[name] = value
            case ["CONFIG", "REWRITE"] if server.has_full_disk:
                return "ERR Rewriting config file: No space left on device"
            case ["CONFIG", "REWRITE"]:
                self._save(server)
            case ["CONFIG", "HELP"]:
                return ["CONFIG <subcommand>"]
            case ["CLIENT", "LIST", *_]:
                return [server.request or "", *(f"id=1 name={name} age=0" for name in server.clients.values())]
            case ["CLIENT", "KILL", "ID", _]:
                request, server.request = server.request, None
                return int(request is not None)
            case ["CLIENT", "UNPAUSE"]:
                server.paused_until = 0
            case ["CLIENT", "PAUSE", milliseconds, _]:
                server.paused_until = max(server.paused_until, self.now + int(milliseconds))
                self._replicate()
            case ["CLIENT", "KILL", "TYPE", "normal"]:
                server.clients.clear()
            case ["REPLICAOF" | "FAILOVER", *_] | ["CLUSTER", "FAILOVER", *_]:
                self._change_role(server, words)
            case ["MULTI" | "EXEC"] | ["CLIENT", "KILL", *_] | ["LATENCY" | "COMMAND", _]:
                pass
            case _:
                return self._ask_member(server.address, words)
        return "OK"

    def _change_role(self, server: Server, words: list[str]) -> None:
        is_replaced = self.primary is not self.own
        match words:
            case ["REPLICAOF", "NO", "ONE"]:
                if server.follows and (is_replaced or (self._failover and self._failover.chosen)):
                    raise Violation(f"{server.address} was promoted beside a newer primary")
                self._set_role(server, None)
                self.primary = self.primary if self.sentinels else server
            case ["REPLICAOF", address, _]:
                if server is not self.own and server in (self.primary, self._failover and self._failover.chosen):
                    raise Violation(f"the newer primary {server.address} was demoted")
                self._set_role(server, address)
            case ["FAILOVER", "TO", address, *_]:
                self._replicate()
                self._set_role(server, address)
                self.primary = self.servers[address]
                self._set_role(self.primary, None)
            case _ if server.follows:
                if is_replaced:
                    raise Violation(f"the newer primary {self.primary.address} was deposed")
                self._reconfigure(server, None)
                self._install(server)

    def _info(self, server: Server) -> list[str]:
        fields = {"uptime_in_seconds": 100, "loading": 0, "aof_enabled": 1, "aof_current_size": server.offset}
        fields |= {"total_net_repl_input_bytes": 0, "role": "slave" if server.follows else "master"}
        if server.follows:
            is_linked = self.is_linked(server) and server.has_synced
            fields |= {"master_host": server.follows, "master_link_status": "up" if is_linked else "down"}
            fields |= {"slave_repl_offset": server.offset, "slave_priority": server.config.get("replica-priority", 100)}
            fields |= {} if is_linked else {"master_link_down_since_seconds": 0 if server.has_synced else -1}
        for number, replica in enumerate(self.servers.values()):
            if replica.follows == server.address and self.is_linked(replica):
                fields[f"slave{number}"] = f"ip={replica.address},port={PORT},state=online,offset={replica.offset},lag=0"
        fields |= {"master_replid": server.history, "master_repl_offset": server.offset}
        fields |= {"db0": f"keys={len(server.writes)},expires=0"} if server.writes else {}
        return [f"{name}:{value}\r" for name, value in fields.items()]

    def _ask_member(self, address: str, words: list[str]):
        match words:
            case ["PING"]:
                return "PONG"
            case ["CLUSTER", "NODES"]:
                return self._cluster_nodes(address)
            case ["CLUSTER", "REPLICAS", id_]:
                return [line for line in self._cluster_nodes(address).splitlines() if f"slave {id_} " in line]
            case ["INFO", *_]:
                return "role:master"
            case ["CONFIG", "GET", name]:
                return [name, ""]
            case ["CLUSTER", "INFO"]:
                return "cluster_state:ok"
        raise NotImplementedError(f"the simulated servers do not know {words}")

    def _cluster_nodes(self, viewer: str) -> str:
        lines = []
        for address in (*self.servers, *self.voters):
            follows = self.servers[address].follows if address in self.servers else None
            has_slots = address in self.voters or address == self.primary.address
            flags = ("myself," if address == viewer else "") + (f"slave id-{follows}" if follows else "master -")
            lines.append(f"id-{address} {address}:{PORT}@16379 {flags} 0 0 1 connected{' 7' if has_slots else ''}")
        return "\n".join(lines)

    def _ask_sentinel(self, sentinel: Sentinel, words: list[str]):  # noqa: PLR0911 - one for each command
        match words:
            case ["SENTINEL", "MYID"]:
                return sentinel.id
            case ["SENTINEL", "get-master-addr-by-name", _]:
                return [sentinel.primary, PORT]
            case ["SENTINEL", "is-master-down-by-addr", address, _, epoch, candidate]:
                return [0, *(self._vote(sentinel, candidate, int(epoch)) if address == sentinel.primary else ("*", 0))]
            case ["SENTINEL", "MASTER", _]:
                return self._describe_primary(sentinel)
            case ["SENTINEL", "REPLICAS", _]:
                replicas = [address for address in self.servers if address != sentinel.primary]
                return [word for address in replicas for word in ("ip", address, "port", PORT, "flags", "slave")]
            case ["SENTINEL", "SENTINELS", _]:
                peers = [peer for peer in self.sentinels.values() if peer is not sentinel]
                return [word for peer in peers for word in f"ip {peer.address} port 26379 runid {peer.id} flags sentinel".split()]
            case ["SENTINEL", "FAILOVER", _]:
                if self.primary is not self.own:
                    raise Violation(f"the newer primary {self.primary.address} was deposed")
                self._failover = self._failover or Failover(self.now, sentinel, sentinel.current_epoch + 1)
                return "OK"
            case ["PUBLISH", _, hello]:
                *_, address, _, epoch = hello.split(",")
                if not sentinel.ignores_hello:
                    self._learn(sentinel, address, int(epoch))
                return 1
        return self._ask_member(sentinel.address, words)

    def _describe_primary(self, sentinel: Sentinel) -> list:
        answers = self.servers[sentinel.primary].answers
        flags = ("s_down," if self._suspects(sentinel) else "") + ("master" if answers else "master,disconnected")
        flags += ",failover_in_progress" if self._failover and self._failover.leader is sentinel else ""
        return [
            "ip", sentinel.primary, "port", PORT, "flags", flags, "last-ping-sent", int(not answers), "last-ok-ping-reply",
            self.now - sentinel.heard_ms, "down-after-milliseconds", DOWN_AFTER_MS, "config-epoch", sentinel.config_epoch,
        ]  # fmt: skip
