"""Observes a running stack: queries all nodes in parallel, with a timeout, and returns an immutable value.

Read-only. `diagnosis.py` interprets the result.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING

from topologies.errors import Busy, NotOurs, ToolkitError, UsageError
from topologies.health.observing.parameters import NEVER_SECONDS, SYNC_DELAY
from topologies.remedies import Advice, Message, Remedy, advised, by_hand
from topologies.servers.closed_for_restore import CHECK, closed_for, is_copied_by_key, is_for_migration
from topologies.servers.incomplete_mark import marked_keys
from topologies.servers.node_connections import IDENTITY_PARAMETER, Fleet, Link, LoginRefused, identity_problem
from topologies.servers.replies import (
    NEVER_SYNCHRONISED,
    ClusterNode,
    OpenSlot,
    Replication,
    Reply,
    SentinelEntry,
    ServerInfo,
    Slots,
    UnexpectedReply,
    cluster_nodes,
    info_fields,
    items,
    pairs,
    sentinel_entry,
    server_info,
    text,
)
from topologies.servers.server_connection import Dropped, Refused, TimedOut, worked
from topologies.servers.timeouts import DEFAULT_TIMEOUTS, Timeouts
from topologies.servers.tls_handshake import ServedCertificate
from topologies.stack.inventory import Access, Inventory, NodeEntry, Topology
from topologies.util import real_time as time

if TYPE_CHECKING:
    from topologies.docker.volumes.node_volumes import Volume
    from topologies.spec.fields.stack import Spec

OBSERVE_SECONDS = 4.0
"""Timeout for one observation: more than the connect and command timeouts together."""

PLACEHOLDER = ("127.0.0.1", 1)
"""The dummy primary of a data node with an empty volume. It keeps the node read-only until convergence assigns a role."""

NODE_TIMEOUT = "cluster-node-timeout"

PRIORITY = "replica-priority"
AUTOMATIC_REWRITE = "auto-aof-rewrite-percentage"
MIN_REPLICAS, NOBODY_HAS = "min-replicas-to-write", 1_000_000
"""A primary requires this many replicas, and so refuses writes, until it is confirmed: after a restart
(topologies/node/confirm.sh), and during a switchover of a plain replication."""
AWAITING_MARKS = range(NOBODY_HAS - 1, NOBODY_HAS - 1000, -1)
"""The same for the successor of a source, until it knows which slots are half moved (operations/reshard/source_replicas.py).
The index is the number of replicas that it required before, so that any later run can set that again."""

STANDBY_LAG_SECONDS = 10
"""Maximum lag of a healthy standby behind the other site."""

REPLICA_LAG_SECONDS = 10
"""Maximum lag of a healthy replica, unless the spec has a lower lag limit."""

INFO_SECTIONS = ("server", "memory", "persistence", "replication", "errorstats", "keyspace")


def declared_min_replicas(inventory: Inventory) -> str:
    """The number of replicas that a confirmed primary requires."""
    return inventory.parameters["data"].get(MIN_REPLICAS, "0")


def lag_limit(spec: "Spec") -> int:
    """For how many seconds a replica may be behind, and still count as in sync."""
    if not spec.replication.min_replicas_to_write:
        return REPLICA_LAG_SECONDS
    return min(spec.replication.max_lag_seconds, REPLICA_LAG_SECONDS)


@dataclass(frozen=True)
class ClusterView:
    """The cluster as one node sees it, itself included."""

    my_id: str
    state_ok: bool
    current_epoch: int
    node_timeout_ms: int
    nodes: tuple[ClusterNode, ...]

    @cached_property
    def _by_id(self) -> dict[str, ClusterNode]:
        return {node.node_id: node for node in self.nodes if not node.in_handshake or node.node_id == self.my_id}

    @property
    def me(self) -> ClusterNode:
        """This node's line about itself."""
        return self._by_id[self.my_id]

    @cached_property
    def others(self) -> tuple[ClusterNode, ...]:
        """The other nodes that it knows; those in a handshake are left out, because their ids are temporary."""
        return tuple(n for n in self.nodes if n.node_id != self.my_id and not n.in_handshake)

    @cached_property
    def handshakes(self) -> frozenset[str]:
        """Addresses of nodes that it is in a handshake with."""
        return frozenset(n.address for n in self.nodes if n.in_handshake)

    @property
    def slots(self) -> Slots:
        """The slots that this node claims."""
        return self.me.slots

    @property
    def open_slots(self) -> tuple[OpenSlot, ...]:
        return self.me.open_slots

    def knows(self, node_id: str) -> ClusterNode | None:
        """Its line about the node with this id."""
        return self._by_id.get(node_id)


@dataclass(frozen=True)
class SentinelView:
    """What one sentinel reports. `quorum_problem` is its answer to CKQUORUM unless that was OK."""

    my_id: str
    watched: SentinelEntry | None
    replicas: tuple[SentinelEntry, ...] = ()
    peers: tuple[SentinelEntry, ...] = ()
    quorum_problem: str | None = None
    other_services: tuple[str, ...] = ()


@dataclass(frozen=True)
class NodeState:
    """The observed state of one node.

    `problem`: why it could not be queried. `foreign`: a server outside this stack answered. `unconfirmed`: it has restarted or
    is taking over, and refuses writes until sentinels or peers confirm it as primary (see NOBODY_HAS). `unpromotable`: its
    replica-priority is 0, normally because it has not synced yet. `libraries`: a cluster node's function libraries, each with a
    digest of its code. `closed_for`: the backup of an unfinished restore, which locks applications out. `forgets_at_stop`:
    persistence is off. `certificate`: the one it serves; None without TLS. `withholds_copies`: a cluster node that started
    without slots begins no full sync (topologies/node/blank_member.sh). `volume` is None unless `with_volumes` has read it.
    `was_dropped`: the connection was accepted, and then ended. `timed_out`: it did not answer in time. `refuses_login`: a
    `foreign` server that rejects the stack's password, so it may also be the node itself, with changed users.
    `missing_keys`: how many keys of its primary a replica lacks at least, by the mark in its `title` or by `with_missing_keys`.
    `awaits_marks`: see AWAITING_MARKS. `lag_seconds`: how far a replica is behind at least, if `with_lags` has measured it.
    `missing_files`: the files that a restart needs and that are gone, if `with_missing_files` has looked.
    """

    name: str
    problem: str | None = None
    foreign: bool = False
    was_dropped: bool = False
    timed_out: bool = False
    unconfirmed: bool = False
    unpromotable: bool = False
    closed_for: str | None = None
    forgets_at_stop: bool = False
    info: ServerInfo | None = None
    cluster: ClusterView | None = None
    sentinel: SentinelView | None = None
    libraries: Mapping[str, str] = field(default_factory=dict)
    certificate: ServedCertificate | None = None
    withholds_copies: bool = False
    volume: "Volume | None" = None
    refuses_login: bool = False
    title: str = ""
    missing_keys: int = 0
    awaits_marks: bool = False
    lag_seconds: float | None = None
    missing_files: tuple[str, ...] = ()

    @property
    def reachable(self) -> bool:
        return self.problem is None

    @property
    def loading(self) -> bool:
        """It answers, but is still reading its data from disk."""
        return self.info is not None and self.info.persistence.loading

    @property
    def replication(self) -> Replication | None:
        return self.info.replication if self.info else None

    @property
    def keys(self) -> int:
        return self.info.keys if self.info else 0

    @property
    def is_primary(self) -> bool:
        return self.info is not None and self.info.replication.role == "primary"

    @property
    def is_stale(self) -> bool:
        """A replica that has not been in sync since its start: its data may be of any age (topologies/node/promotion.sh)."""
        link = self.replication
        return link is not None and (link.has_never_synced or (self.unpromotable and not self.is_primary and not link.link_up))

    @property
    def is_unplaced(self) -> bool:
        """It follows the placeholder, because it has no role yet."""
        link = self.replication
        return link is not None and (link.primary_address, link.primary_port) == PLACEHOLDER and not link.is_standby

    @property
    def is_blank(self) -> bool:
        """It answers, and has neither keys nor a role: it is new, or has lost its volume."""
        has_no_role = self.is_unplaced if self.cluster is None else self.cluster.me.is_primary and not self.cluster.slots
        return has_no_role and not self.keys and not self.loading

    @property
    def is_gone(self) -> bool:
        """Its volume is known not to exist."""
        return not self.reachable and self.volume is not None and self.volume.is_gone

    @property
    def holds_data(self) -> bool:
        """It has keys, or a copy of a primary that had none."""
        link = self.replication
        return self.keys > 0 or (link is not None and not self.is_unplaced and link.offset > NEVER_SYNCHRONISED)

    @property
    def is_standby(self) -> bool:
        return self.replication is not None and self.replication.is_standby

    @property
    def follows_other_site(self) -> bool:
        link = self.replication
        lag = link.standby_lag_seconds if link and link.link_up else None
        return lag is not None and lag <= STANDBY_LAG_SECONDS


@dataclass(frozen=True)
class Observation:
    """The whole stack at one moment; `at` is Unix time in seconds."""

    stack: str
    topology: Topology
    at: float
    took_seconds: float
    nodes: tuple[NodeState, ...]

    @cached_property
    def _by_name(self) -> dict[str, NodeState]:
        return {node.name: node for node in self.nodes}

    def of(self, name: str) -> NodeState:
        """The state of the node called `name`; it is in the inventory that was observed."""
        return self._by_name[name]

    def data_nodes(self, inventory: Inventory) -> list[NodeState]:
        return [self.of(node.name) for node in inventory.data_nodes]

    @property
    def answering(self) -> tuple[NodeState, ...]:
        return tuple(node for node in self.nodes if node.reachable)

    @property
    def is_standby(self) -> bool:
        """Whether the stack follows another site. The spec does not tell: a promotion swaps the roles."""
        return any(node.is_standby for node in self.nodes) and not any(node.is_primary for node in self.nodes)

    def require_no_standby(self, action: str) -> None:
        if self.is_standby:
            raise UsageError(
                f"{action} needs a primary, but stack {self.stack} is a standby; use the other site",
                Remedy.PROMOTE(self.stack, when="to move the writes here first"),
            )

    @property
    def closed_nodes(self) -> tuple[NodeState, ...]:
        """Nodes that are closed to applications because a restore has not ended."""
        return tuple(node for node in self.nodes if node.closed_for)

    @property
    def has_opened_primaries(self) -> bool:
        """Whether a restore has opened the primaries and only replicas are closed. Restoring again would discard new writes."""
        is_replica = [not node.is_primary and not is_for_migration(node.closed_for) for node in self.closed_nodes]
        return bool(is_replica) and all(is_replica) and any(node.is_primary for node in self.nodes)

    def require_open(self, action: str) -> None:
        """Raise Busy if any node is closed for a restore. `action` names the blocked operation in the message."""
        if self.closed_nodes:
            raise Busy(f"{action} has to wait: ", closed_reason(self))


def abandon_advice(observation: Observation, when: str) -> Advice:
    """The command that opens closed nodes with the data that they hold."""
    if any(is_copied_by_key(node.closed_for) for node in observation.nodes):
        return Remedy.ABANDON_RESTORE(observation.stack, "--accept-loss", when=when, gives_up="all keys that are not copied yet")
    return Remedy.ABANDON_RESTORE(observation.stack, when=when)


def closed_reason(observation: Observation) -> Message:
    """Explain which nodes are closed, why, and how to open them."""
    names, stack = ", ".join(node.name for node in observation.closed_nodes), observation.stack
    backups = ", ".join(sorted({(node.closed_for or "").removeprefix(CHECK) for node in observation.closed_nodes}))
    closed = f"{names} of stack {stack} {'is' if len(observation.closed_nodes) == 1 else 'are'} closed to applications"
    if observation.has_opened_primaries:
        return advised(f"{closed} until the restored primary is copied", Remedy.UP(stack, when="if no restore is running"))
    if is_for_migration(backups):
        ways = Remedy.MIGRATE(stack, when="to go on"), Remedy.ABANDON_MIGRATION(stack, when="to give it up")
        return advised(f"{closed}, because the {backups.replace('-', ' ', 2)} has not ended", *ways)
    ways = by_hand("run the same restore again"), abandon_advice(observation, when="if you do not need it")
    return advised(f"{closed}, because the restore of {backups} has not ended", *ways)


def lag_bytes(observation: Observation, inventory: Inventory, name: str) -> int | None:
    """A replica's lag behind its primary in bytes; None if unknown.

    The two offsets are read at slightly different moments, so the figure is approximate under load.
    """
    link = observation.of(name).replication
    if link is None or link.role == "primary" or link.primary_address is None:
        return None
    entry = inventory.at(link.primary_address, link.primary_port or 0)
    source = observation.of(entry.name).replication if entry else None
    return max(0, source.offset - link.offset) if source else None


def observe_stack(access: Access, seconds: float = OBSERVE_SECONDS, timeouts: Timeouts = DEFAULT_TIMEOUTS) -> Observation:
    """Query every node once, on new connections; takes at most about `seconds`."""
    with Fleet(access, timeouts=timeouts) as fleet:
        return observe_fleet(fleet, access.inventory, seconds)


def observe_fleet(
    fleet: Fleet, inventory: Inventory, seconds: float = OBSERVE_SECONDS, *, reads_parameters: bool = True
) -> Observation:
    """Query every node of a fleet once, on its open connections.

    Only `admin` may read parameters. Without them, the login proves a node's identity, and what they tell has its default.
    """
    started, at = time.perf_counter(), time.time()
    answers = fleet.each(lambda link: _ask_node(link, inventory, reads_parameters), seconds=seconds)
    return Observation(
        stack=inventory.stack,
        topology=inventory.topology,
        at=at,
        took_seconds=time.perf_counter() - started,
        nodes=tuple(_state(node, answers[node.name]) for node in fleet.nodes),
    )


def _state(node: NodeEntry, answer: NodeState | ToolkitError) -> NodeState:
    if isinstance(answer, ToolkitError):
        return NodeState(
            node.name,
            problem=answer.message.reason,
            foreign=isinstance(answer, NotOurs),
            was_dropped=isinstance(answer, Dropped),
            timed_out=isinstance(answer, TimedOut),
            refuses_login=isinstance(answer, LoginRefused),
        )
    return answer


def _without_false_standby(server: ServerInfo, login: str) -> ServerInfo:
    """A replica that follows a node with its own stack's login is no standby, even if somebody has set `replica-announced no`."""
    link = server.replication
    if link.is_standby and login == "replication" and (link.primary_address, link.primary_port) != PLACEHOLDER:
        return replace(server, replication=replace(link, is_standby=False, standby_lag_seconds=None))
    return server


def _ask_node(link: Link, inventory: Inventory, reads_parameters: bool) -> NodeState:
    if link.node.is_sentinel:
        service = inventory.sentinel.service if inventory.sentinel else ""
        return NodeState(link.node.name, sentinel=_ask_sentinel(link, service), certificate=link.certificate)
    commands = [["CONFIG", "GET", IDENTITY_PARAMETER, "save", "masteruser", MIN_REPLICAS], ["INFO", *INFO_SECTIONS]]
    if inventory.topology == "cluster":
        commands[0] += [NODE_TIMEOUT, SYNC_DELAY]
        commands += [["CLUSTER", "MYID"], ["CLUSTER", "NODES"], ["CLUSTER", "INFO"]]
    if inventory.topology == "sentinel":
        commands[0] += [PRIORITY]
    replies = link.try_all(commands if reads_parameters else commands[1:])
    parameters = pairs(worked(replies.pop(0))) if reads_parameters else {}
    info, *cluster = replies
    title = str(parameters.get(IDENTITY_PARAMETER, ""))
    if reads_parameters and (problem := identity_problem(inventory.stack, link.node, title)):
        raise NotOurs(problem)
    view = None
    if cluster and not any(isinstance(part, Refused) for part in cluster):  # refused while it loads its data
        timeout_ms = int(str(parameters.get(NODE_TIMEOUT, "0")))
        my_id, nodes, state = (text(worked(part)) for part in cluster)
        view = cluster_view(my_id, nodes, state, timeout_ms)
    needed_replicas = int(str(parameters.get(MIN_REPLICAS, "0")))
    server = _without_false_standby(server_info(text(worked(info))), str(parameters.get("masteruser", "")))
    libraries = _ask_libraries(link) if inventory.topology == "cluster" and server.function_libraries else {}
    return NodeState(
        link.node.name,
        unconfirmed=needed_replicas == NOBODY_HAS,
        awaits_marks=needed_replicas in AWAITING_MARKS,
        unpromotable=parameters.get(PRIORITY) == "0",
        closed_for=closed_for(title),
        forgets_at_stop=not server.persistence.aof_enabled and parameters.get("save") == "",
        info=server,
        cluster=view,
        libraries=libraries,
        certificate=link.certificate,
        title=title,
        missing_keys=marked_keys(title) if server.replication.link_up else 0,
        withholds_copies=parameters.get(SYNC_DELAY) == NEVER_SECONDS,
    )


def _ask_libraries(link: Link) -> dict[str, str]:
    libraries = [pairs(entry) for entry in items(link.ask("FUNCTION", "LIST", "WITHCODE"))]
    return {text(one["library_name"]): hashlib.sha256(text(one["library_code"]).encode()).hexdigest() for one in libraries}


def cluster_view(my_id: str, nodes: str, info: str, node_timeout_ms: int = 0) -> ClusterView:
    """Join the answers to CLUSTER MYID, CLUSTER NODES and CLUSTER INFO; raises UnexpectedReply when they do not fit."""
    fields = info_fields(info)
    view = ClusterView(
        my_id=my_id,
        state_ok=fields.get("cluster_state") == "ok",
        current_epoch=int(fields.get("cluster_current_epoch", "0")),
        node_timeout_ms=node_timeout_ms,
        nodes=cluster_nodes(nodes),
    )
    if not any(node.node_id == my_id for node in view.nodes):
        raise UnexpectedReply(f"CLUSTER NODES of {my_id} does not list the node itself")
    return view


def _ask_sentinel(link: Link, service: str) -> SentinelView:
    my_id, watched, replicas, peers, quorum = link.try_all(
        [
            ["SENTINEL", "MYID"],
            ["SENTINEL", "MASTERS"],
            ["SENTINEL", "REPLICAS", service],
            ["SENTINEL", "SENTINELS", service],
            ["SENTINEL", "CKQUORUM", service],
        ]
    )
    entries = [sentinel_entry(entry) for entry in items(worked(watched))]
    return SentinelView(
        my_id=text(worked(my_id)),
        watched=next((entry for entry in entries if entry.fields.get("name") == service), None),
        replicas=_entries(replicas),
        peers=_entries(peers),
        quorum_problem=str(quorum) if isinstance(quorum, Refused) else None,
        other_services=tuple(name for entry in entries if (name := entry.fields.get("name", "")) != service),
    )


def _entries(reply: Reply | Refused) -> tuple[SentinelEntry, ...]:
    """A list of entries; a sentinel that does not know the service refuses, which means an empty list."""
    return () if isinstance(reply, Refused) else tuple(sentinel_entry(entry) for entry in items(reply))
