"""The causes of a stack's problems, the advice for each, and their precedence. Pure.

A finder gets the facts, and the problems that no earlier cause explains. It yields each cause with its advice.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from topologies.errors import ToolkitError
from topologies.health.diagnosing import crash_causes, site_causes
from topologies.health.diagnosing.copies import newest_first
from topologies.health.diagnosing.guarantees import host_loss_problems
from topologies.health.diagnosing.kept_advice import keep_stack_state, take_kept_state
from topologies.health.diagnosing.lost_shards import continued_restore, loss_of, lost_shards
from topologies.health.diagnosing.preconditions import (
    RESTORES,
    merge_refusal,
    needs_consent,
    require_loadable,
    require_primaries,
    require_promoter,
    require_working_nodes,
    rival_primaries,
    start_hosts,
    take_over,
)
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import (
    Found,
    PlainProblem,
    Problem,
    SlotsWithoutPrimary,
    StackState,
    UnassignedSlots,
)
from topologies.health.observing.facts import PAUSED, Facts
from topologies.health.observing.observation import NodeState, closed_reason
from topologies.health.observing.obstacles import Obstacle
from topologies.health.observing.slots import cluster_slots, require_all_slots
from topologies.remedies import Advice, Remedy, as_message, by_hand
from topologies.servers.acl_users import MAY_NOT_WRITE
from topologies.servers.capacity import more_memory
from topologies.servers.closed_for_restore import is_for_migration
from topologies.servers.node_connections import FREE_PORT
from topologies.servers.write_ban import ways_out_of_ban
from topologies.util.byte_sizes import MIB, format_bytes

Finder = Callable[[Facts, Sequence[Problem]], Found]

OWN = frozenset({ProblemKind.FOREIGN, ProblemKind.SILENT, ProblemKind.PERSISTENCE})
"""Kinds of problems that are symptoms only of a cause on the same nodes."""
OF_REPLICATION = frozenset(
    {
        ProblemKind.LINK_DOWN,
        ProblemKind.LAGGING,
        ProblemKind.NO_REPLICA,
        ProblemKind.SENTINEL_VIEW,
        ProblemKind.CLUSTER_VIEW,
        ProblemKind.WRITES_REFUSED,
    }
)
OF_SERVERS = frozenset(
    {
        *OWN,
        *OF_REPLICATION,
        ProblemKind.NO_ANSWER,
        ProblemKind.NO_PRIMARY,
        ProblemKind.BLANK,
        ProblemKind.LOADING,
        ProblemKind.UNCONFIRMED,
        ProblemKind.SEVERAL_PRIMARIES,
        ProblemKind.WRONG_PRIMARY,
        ProblemKind.NO_MAJORITY,
        ProblemKind.NOT_FORMED,
        ProblemKind.LEADERLESS,
        ProblemKind.UNSERVED_SLOTS,
        ProblemKind.NOT_SERVING,
        ProblemKind.NO_SLOTS,
        ProblemKind.ENDPOINT,
        ProblemKind.PUBLISHED_URL,
    }
)
"""Kinds of problems that follow from a node which does not work. Without such a cause, `up` ends them."""
END_THE_LEAK = "restart the application that holds the connections"
REPLICATION_USER = "user replication"


@dataclass(frozen=True)
class Rule:
    """`explains` are the kinds of problems that are symptoms of its causes. While one `stops_up`, `up` and `repair` fail."""

    find: Finder
    explains: frozenset[ProblemKind] = frozenset()
    stops_up: bool = False


def _of_kind(problems: Sequence[Problem], *kinds: ProblemKind) -> list[Problem]:
    return [problem for problem in problems if problem.kind in kinds]


def _each(remedy: Remedy, *kinds: ProblemKind, first: str = "") -> Finder:
    """A finder for problems that are their own cause."""

    def find(facts: Facts, problems: Sequence[Problem]) -> Found:
        for problem in _of_kind(problems, *kinds):
            yield problem, [remedy(facts.stack, first=first)]

    return find


def _strangers(facts: Facts, problems: Sequence[Problem]) -> Found:
    for problem in _of_kind(problems, ProblemKind.FOREIGN):
        if not any(facts.observation.of(name).refuses_login for name in problem.nodes):
            yield problem, [Remedy.UP(facts.stack, first=FREE_PORT)]


def _is_endpoint(name: str, facts: Facts) -> bool:
    return any(entry.name == name for entry in facts.inventory.endpoints)


def _full_endpoints(facts: Facts, _problems: Sequence[Problem]) -> Found:
    close = Remedy.CLI(facts.stack, "CLIENT", "KILL", "TYPE", "normal", when="to disconnect all clients now")
    for blocked in facts.blocked:
        if _is_endpoint(blocked.node, facts):
            advice = [close] if blocked.has_dead_clients else [by_hand(END_THE_LEAK), close]
            yield PlainProblem(ProblemKind.MAXCLIENTS, (blocked.node,), blocked.text), advice


def _blocked(facts: Facts, _problems: Sequence[Problem]) -> Found:
    """Find nodes that a script or too many clients block."""
    inventory = facts.inventory
    for blocked in facts.blocked:
        if _is_endpoint(blocked.node, facts):
            continue
        node = inventory.node(blocked.node)
        engine = inventory.engine_address(node.docker_host) if inventory.is_on_hosts else None
        loss = "what is neither on disk nor on a replica"
        if blocked.obstacle is Obstacle.SCRIPT:
            kind = ProblemKind.BLOCKED_BY_SCRIPT
            cure = Remedy.CLI(facts.stack, "--node", node.name, blocked.command, "KILL")
            # A server ignores SIGTERM while a script runs, so this restart does not wait.
            last = Remedy.DOCKER(engine, "restart", "-t", "0", node.container, when="if that says UNKILLABLE", gives_up=loss)
        else:
            kind = ProblemKind.MAXCLIENTS
            cure = by_hand(END_THE_LEAK)
            cost = "as a last resort, because the node cannot hand over, and writes stop until it is back or replaced"
            last = Remedy.DOCKER(engine, "restart", node.container, when=cost, gives_up=loss)
        yield PlainProblem(kind, (node.name,), blocked.text), [cure, last]


def _full_disks(facts: Facts, _problems: Sequence[Problem]) -> Found:
    for host in facts.inventory.docker_hosts:
        nodes = [facts.observation.of(node.name) for node in facts.inventory.data_nodes if node.docker_host == host]
        if full := {node.name: free for node in nodes if (free := _too_little_room(node)) is not None}:
            where = f" on host {host}" if facts.inventory.is_on_hosts else ""
            text = f"the disk of {', '.join(full)}{where} is full: {format_bytes(min(full.values()))} are free"
            yield (
                PlainProblem(ProblemKind.DISK_FULL, tuple(full), text),
                [Remedy.UP(facts.stack, first="free space on that disk")],
            )


def _missing_disks(facts: Facts, _problems: Sequence[Problem]) -> Found:
    if names := tuple(node.name for node in facts.observation.nodes if node.volume and node.volume.is_unmounted):
        text = f"the data of {', '.join(names)} is missing in {facts.inventory.declared.data.folder}"
        yield PlainProblem(ProblemKind.DISK_MISSING, names, text), [Remedy.UP(facts.stack, first="mount that disk")]


def _too_little_room(node: NodeState) -> int | None:
    """A snapshot or rewrite that fails deletes its file, and so frees the room that did not suffice."""
    free = node.volume.free_bytes if node.volume else None
    needed = node.info.used_memory_bytes if node.info and not node.info.persistence.is_ok else 0
    return free if free is not None and free < max(MIB, needed) else None


def _missing_files(facts: Facts, _problems: Sequence[Problem]) -> Found:
    for node in facts.observation.nodes:
        if node.info and node.missing_files:
            text = f"{node.name} has its data only in memory, because files are gone: {', '.join(node.missing_files)}"
            command = "BGREWRITEAOF" if node.info.persistence.aof_enabled else "BGSAVE"
            save = Remedy.CLI(facts.stack, "--node", node.name, command, when="to save the data before anything restarts it")
            yield PlainProblem(ProblemKind.PERSISTENCE, (node.name,), text), [save]


def _lost_data(facts: Facts, _problems: Sequence[Problem]) -> Found:
    if lost := lost_shards(facts.observation, facts.inventory):
        problem, advice = loss_of(lost, facts.inventory, facts.may_have_backups)
        yield site_causes.copy_elsewhere(facts, problem) or (problem, advice)


def _closed(facts: Facts, problems: Sequence[Problem]) -> Found:
    observation = facts.observation
    for problem in _of_kind(problems, ProblemKind.CLOSED):
        if observation.has_opened_primaries or is_for_migration(observation.closed_nodes[0].closed_for):
            yield problem, closed_reason(observation).advice[:1]
        else:
            yield problem, continued_restore(observation, facts.inventory, facts.may_have_backups)


def _orphaned_copies(facts: Facts, problems: Sequence[Problem]) -> Iterator[tuple[Problem, list[NodeState]]]:
    """Each shard without a primary, with its nodes that answer and hold data."""
    observation = facts.observation
    holders = [] if observation.is_standby else [node for node in observation.nodes if node.holds_data]
    for problem in problems:
        if isinstance(problem, SlotsWithoutPrimary) and problem.replicas:
            yield problem, [observation.of(name) for name, _ in problem.replicas]
        elif problem.kind is ProblemKind.NO_PRIMARY and holders:
            yield problem, holders


def _only_older_copies(facts: Facts, problems: Sequence[Problem]) -> Found:
    """No node that `up` could start has the data, and a person must accept what the best copy lacks."""
    nodes = facts.observation.data_nodes(facts.inventory)
    waiting = {node.name for node in nodes if not node.reachable and node.volume and node.volume.is_waiting}
    if any(node.loading or not (node.reachable or node.is_gone or node.name in waiting) for node in nodes):
        return
    for problem, copies in _orphaned_copies(facts, problems):
        if (waiting or needs_consent(copies, facts.inventory)) and can_work(
            advice := take_over(newest_first(copies)[0], facts.inventory), facts
        ):
            absent = tuple(node.name for node in nodes if not node.reachable)
            yield PlainProblem(problem.kind, (*problem.nodes, *absent), problem.text, problem.state), [advice]


def _rival_primaries(facts: Facts, problems: Sequence[Problem]) -> Found:
    """Sentinels that watch one of them demote the others."""
    is_watched = any(node.sentinel and node.sentinel.watched for node in facts.observation.nodes)
    has_silent_sentinel = any(not facts.observation.of(node.name).reachable for node in facts.inventory.sentinels)
    if not (is_watched or has_silent_sentinel) and (ways := rival_primaries(facts.observation, facts.inventory)):
        yield from ((problem, ways) for problem in problems if problem.kind is ProblemKind.SEVERAL_PRIMARIES)


def _silent_nodes(facts: Facts, problems: Sequence[Problem]) -> Found:
    """A takeover is offered only where the primary may not come back: `up` keeps its writes."""
    inventory, stack = facts.inventory, facts.stack
    silent = _of_kind(problems, ProblemKind.SILENT) or _of_kind(problems, ProblemKind.NO_ANSWER)
    nodes = [node for node in inventory.data_nodes if any(node.name in problem.nodes for problem in silent)]
    hosts = sorted({node.docker_host for node in nodes if not facts.observation.of(node.name).volume})
    is_away = inventory.is_on_hosts and bool(hosts)
    advice = [Remedy.UP(stack, first=start_hosts(hosts) if is_away else "")]
    for _, copies in _orphaned_copies(facts, problems):
        if is_away or (
            nodes and needs_consent(copies, inventory) and not all(facts.observation.of(n.name).is_gone for n in nodes)
        ):
            advice.append(take_over(newest_first(copies)[0], inventory, when="if the primary is lost for good"))
    yield from ((problem, advice) for problem in silent)


def _failing_searches(facts: Facts, _problems: Sequence[Problem]) -> Found:
    if facts.search_blockers:
        text = "searches fail or time out on every node, because Search still asks a primary that has failed"
        forget = Remedy.REPAIR(facts.stack, when="if that node cannot return soon")
        yield PlainProblem(ProblemKind.SEARCH, (), text, StackState.DOWN), [forget]


def _sync_loops(facts: Facts, _problems: Sequence[Problem]) -> Found:
    return ((PlainProblem(ProblemKind.SYNC_LOOP, loop.nodes, loop.text), [loop.advice(facts.stack)]) for loop in facts.sync_loops)


def _broken_slots(facts: Facts, problems: Sequence[Problem]) -> Found:
    for problem in problems:
        if isinstance(problem, UnassignedSlots) and problem.lost_with:
            yield problem, _for_lost_slots(facts, problem.slots)
        elif problem.kind in (ProblemKind.UNOWNED_SLOTS, ProblemKind.SLOTS_CLAIMED_TWICE, ProblemKind.OPEN_SLOTS):
            yield problem, [Remedy.REPAIR(facts.stack)]


def _for_lost_slots(facts: Facts, slots: Sequence[int]) -> list[Advice]:
    """A plain `repair` helps only with slots of which another primary holds keys."""
    if facts.slots_with_keys is not None and facts.slots_with_keys.isdisjoint(slots):
        return [Remedy.REPAIR_WITH_LOSS(facts.stack, when="if that node's volume cannot be brought back", gives_up="their keys")]
    empty = Remedy.REPAIR_WITH_LOSS(facts.stack, when="if no node holds their keys", gives_up="those keys")
    return [Remedy.REPAIR(facts.stack), empty]


def _moved_replicas(facts: Facts, problems: Sequence[Problem]) -> Found:
    """`hosts spread` returns replicas to their shards, also on one Docker host."""
    if bare := _of_kind(problems, ProblemKind.NO_REPLICA, ProblemKind.TOO_FEW_REPLICAS):
        shard_of, spread = cluster_slots(facts.observation, facts.inventory).shard_of, Remedy.SPREAD(facts.stack)
        left = {node.shard for node in facts.inventory.data_nodes if node.shard != shard_of[node.name].number}
        if can_work(spread, facts):
            yield from ((problem, [spread]) for problem in bare if shard_of[problem.nodes[0]].number in left)


def _out_of_shape(facts: Facts, problems: Sequence[Problem]) -> Found:
    """Problems are sorted, so the worst one stands for the others."""
    if of_servers := _of_kind(problems, *OF_SERVERS):
        yield from _each(Remedy.UP, of_servers[0].kind)(facts, problems)


def _full_memory(facts: Facts, problems: Sequence[Problem]) -> Found:
    for problem in problems:
        if problem.kind is ProblemKind.MEMORY_FULL and (info := facts.observation.of(problem.nodes[0]).info):
            room = more_memory(facts.stack, max(info.used_memory_bytes, info.maxmemory_bytes))
            yield problem, [replace(room, when="if you cannot delete keys")]


def _paused(facts: Facts, _problems: Sequence[Problem]) -> Found:
    """No command could safely end a pause, because another one may need it."""
    wait = "wait 15 s, in which the pause of a killed command ends; end a pause that you have sent yourself with CLIENT UNPAUSE"
    for name in (name for name, answer in facts.refusals.items() if answer == PAUSED):
        yield PlainProblem(ProblemKind.PAUSED, (name,), f"{name} has paused its writes"), [by_hand(wait)]


def _functions(facts: Facts, problems: Sequence[Problem]) -> Found:
    choose = by_hand("send FUNCTION LOAD REPLACE with the right version to every primary")
    for problem in _of_kind(problems, ProblemKind.FUNCTIONS):
        yield problem, [choose if getattr(problem, "is_ambiguous", False) else Remedy.UP(facts.stack)]


def _replication_login(facts: Facts, _problems: Sequence[Problem]) -> Found:
    for drift in (drift for drift in facts.server_drift if drift.what == REPLICATION_USER):
        yield PlainProblem(ProblemKind.SERVER_DRIFT, (drift.node,), str(drift)), drift.advice(facts.stack)


def _read_only_nodes(facts: Facts) -> tuple[str, ...]:
    return tuple(drift.node for drift in facts.server_drift if drift.what == "user admin" and MAY_NOT_WRITE in drift.live)


def _write_ban(facts: Facts, _problems: Sequence[Problem]) -> Found:
    """`migrate cut-over` bans writes on its source. Lifting that ban while the target serves would cause a split brain."""
    if nodes := _read_only_nodes(facts):
        text = f"users may not write to {', '.join(nodes)}, as after a migration from this stack to another one"
        titles = [node.title for node in facts.observation.nodes]
        yield PlainProblem(ProblemKind.SERVER_DRIFT, nodes, text), ways_out_of_ban(facts.stack, titles)


def _drift(facts: Facts, _problems: Sequence[Problem]) -> Found:
    explained = _read_only_nodes(facts)
    of_servers = [drift for drift in facts.server_drift if drift.what != REPLICATION_USER and drift.node not in explained]
    for kind, found in ((ProblemKind.SERVER_DRIFT, of_servers), (ProblemKind.CONTAINER_DRIFT, facts.container_drift)):
        yield from ((PlainProblem(kind, (drift.node,), str(drift)), drift.advice(facts.stack)) for drift in found)


def _exposed_to_host_loss(facts: Facts, _problems: Sequence[Problem]) -> Found:
    """While a node does not work, this is only a warning."""
    for problem in host_loss_problems(facts.observation, facts.inventory) if facts.judges_roles else ():
        if can_work(spread := Remedy.SPREAD(facts.stack), facts):
            yield problem, [spread]


def _stopped_move(facts: Facts, _problems: Sequence[Problem]) -> Found:
    if facts.stopped_move:
        resume = Remedy.RESUME_RESHARD(facts.stack, when="to continue it")
        abort = Remedy.ABORT_RESHARD(facts.stack, when="to leave slots where they are")
        yield PlainProblem(ProblemKind.INTERRUPTED_RESHARD, (), facts.stopped_move), [resume, abort]


def _abandoned_drills(facts: Facts, _problems: Sequence[Problem]) -> Found:
    heal = Remedy.HEAL_DRILL(facts.stack, when="if that drill has ended")
    for text in facts.abandoned_drills:
        yield PlainProblem(ProblemKind.ABANDONED_DRILL, (), text), [heal]


def _kept_files(facts: Facts, _problems: Sequence[Problem]) -> Found:
    inventory = facts.inventory
    source = inventory.declared.standby_of
    conflicting = [kept.name for kept in facts.kept if kept.verdict == "conflicts"]
    for kept in (kept for kept in facts.kept if kept.is_undecided):
        advice: Sequence[Advice] = [Remedy.MERGE_KEPT(facts.stack)]
        if not kept.has_data:
            advice = [Remedy.DISCARD_KEPT(facts.stack, kept.name)]
        elif facts.observation.is_standby and source and source.is_managed_elsewhere:
            advice = merge_refusal(inventory, kept, inventory.engine_address(inventory.node(kept.node).docker_host)).advice
        elif kept.verdict == "conflicts":  # another merge would only find them again
            listing = Remedy.MERGE_KEPT(facts.stack, *conflicting, "--dry-run", when="to list the conflicts")
            advice = [listing, keep_stack_state(facts.stack, conflicting), take_kept_state(facts.stack, kept.name)]
        yield PlainProblem(ProblemKind.KEPT_FILES, (kept.node,), f"the kept files {kept.name} {kept.meaning}"), advice


def _agents(facts: Facts, _problems: Sequence[Problem]) -> Found:
    up, test = Remedy.UP(facts.stack), Remedy.TEST_ALERTS(facts.stack, first="correct the receiver")
    for message in map(as_message, facts.backups):
        yield PlainProblem(ProblemKind.BACKUP, (), message.reason), message.advice or [Remedy.CHECK_BACKUPS(facts.stack)]
    yield from ((PlainProblem(ProblemKind.ALERTS_UNDELIVERED, (), text), [test]) for text in facts.undelivered)
    if facts.unwatched:
        yield PlainProblem(ProblemKind.UNWATCHED, (), f"no alert can come: {facts.unwatched}"), [up]


PRECEDENCE = (
    # These make a node look dead, and `up` fails until a person has removed them.
    Rule(_strangers, OF_SERVERS, stops_up=True),
    Rule(_blocked, OF_SERVERS, stops_up=True),
    Rule(_full_disks, OF_SERVERS, stops_up=True),
    Rule(_missing_disks, OF_SERVERS, stops_up=True),
    # Later advice may restart a node, which would lose what only its memory has.
    Rule(_missing_files),
    # These decide which data counts. They come before all that `up` repairs, because it would refuse to choose a copy.
    Rule(site_causes.two_primaries),
    Rule(_lost_data, OF_SERVERS | {ProblemKind.CLOSED, ProblemKind.UNOWNED_SLOTS}, stops_up=True),
    Rule(_closed, OF_SERVERS | {ProblemKind.UNOWNED_SLOTS}),
    Rule(_only_older_copies, OF_SERVERS, stops_up=True),
    Rule(_rival_primaries, OF_SERVERS, stops_up=True),
    Rule(_write_ban, frozenset({ProblemKind.WRITES_REFUSED})),
    # These explain why a node is silent or loading again and again, which a bare `up` would not end.
    Rule(_abandoned_drills),
    Rule(crash_causes.oom_kills, OF_SERVERS),
    Rule(crash_causes.crash_loops),
    # Nodes and sites that cannot be reached. Roles, slots and links cannot be judged without them.
    Rule(_each(Remedy.UP, ProblemKind.CERTIFICATE), OF_SERVERS),
    Rule(_each(Remedy.UP, ProblemKind.FOREIGN), OF_SERVERS),  # `up` restarts a node that refuses its login
    Rule(_silent_nodes, OF_SERVERS),
    Rule(_failing_searches),
    Rule(site_causes.broken_links, frozenset({ProblemKind.STANDBY_LINK})),
    # The slots of a cluster. Every slot needs one primary before its replicas matter.
    Rule(
        _each(Remedy.RESHARD, ProblemKind.TOO_FEW_VOTERS, ProblemKind.SPLIT_SHARD),
        frozenset({ProblemKind.NO_REPLICA, ProblemKind.NO_SLOTS}),
    ),
    Rule(_each(Remedy.UP, ProblemKind.LEADERLESS), OF_SERVERS | {ProblemKind.UNOWNED_SLOTS}),
    Rule(_broken_slots, OF_SERVERS),
    # Known reasons for failing replicas and refused writes. The next group would hide them behind a bare `up`.
    Rule(_sync_loops, OF_REPLICATION),
    Rule(
        _each(Remedy.UP, ProblemKind.LAGGING, first="check the network between these nodes"),
        OF_REPLICATION | {ProblemKind.NOT_SERVING},
    ),
    Rule(_each(Remedy.UP, ProblemKind.MISSING_KEYS)),
    Rule(_replication_login, OF_REPLICATION),
    Rule(_moved_replicas, frozenset({ProblemKind.WRITES_REFUSED})),
    Rule(_each(Remedy.UP, ProblemKind.PERSISTENCE), frozenset({ProblemKind.WRITES_REFUSED})),
    # Whatever else is wrong with the servers. `hosts spread` needs working nodes, so it follows `up`.
    Rule(_out_of_shape, OF_SERVERS | {ProblemKind.TOO_FEW_REPLICAS}),
    Rule(_each(Remedy.SPREAD, ProblemKind.TOO_FEW_REPLICAS)),
    # The topology is whole, but some commands of clients fail.
    Rule(_full_endpoints, stops_up=True),
    Rule(_full_memory),
    Rule(_paused),
    Rule(_functions),
    # Differences from the spec. A stopped reshard comes first, because it has changed parameters that show as drift.
    Rule(_stopped_move),
    Rule(_drift),
    # Clients are served. These concern the next failure, or the writes that an earlier one has set aside.
    Rule(_exposed_to_host_loss),
    Rule(_kept_files),
    Rule(_agents),
)
"""What must be solved first comes first. A rule sees only the problems that no earlier one explains."""


def can_work(advice: Advice, facts: Facts) -> bool:
    """Whether the command would pass its own preconditions now."""
    observation, inventory = facts.observation, facts.inventory
    try:
        match advice.remedy:
            case remedy if remedy in RESTORES:
                require_loadable(observation, inventory)
            case Remedy.TAKEOVER if facts.other_site and facts.other_site.has_taken_over:
                return False  # that site pauses the nodes here, so that none can be promoted
            case Remedy.TAKEOVER:
                observation.require_no_standby("a switchover")
                require_promoter(observation, inventory, advice.arguments[-1])
            case Remedy.SPREAD:
                require_working_nodes(observation, inventory)
            case Remedy.RESHARD:
                require_all_slots(cluster_slots(observation, inventory))
                observation.require_open("a reshard")
            case Remedy.REPAIR | Remedy.REPAIR_WITH_LOSS:
                observation.require_open("a repair")
            case Remedy.MERGE_KEPT | Remedy.CHECK_BACKUPS if not observation.is_standby:
                require_primaries(observation, inventory)
    except ToolkitError:
        return False
    return True
