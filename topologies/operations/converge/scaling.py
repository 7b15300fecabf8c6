"""Changes the topology of a running stack: new nodes join, slots move, nodes that leave hand over and are forgotten.

Containers are removed only after all of this has succeeded. Every step looks at the live servers first, so an interrupted change
is simply run again; moves of slots keep a journal (`topologies/operations/reshard/`).
"""

import time
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial

from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.health.observing.observation import MIN_REPLICAS, PLACEHOLDER, Observation, observe_fleet
from topologies.health.observing.replica_lag import with_lags
from topologies.health.observing.unmerged_writes import new_links, unmerged_writes
from topologies.operations.converge.actions import Action, Addresses, act
from topologies.operations.converge.containers import (
    raise_memory_limits,
    regain_control,
    restore_container_settings,
    revive_nodes,
)
from topologies.operations.converge.converge import (
    Check,
    ConvergeResult,
    accept_any,
    converge,
    default_seconds,
    reach_shape,
    refuse_strangers,
)
from topologies.operations.converge.leaving_nodes import (
    Change,
    Departure,
    already_forgotten,
    decide_departure,
    departure,
    still_members,
    takes_no_part,
    with_extra_nodes,
    without_slots,
)
from topologies.operations.converge.logins import restore_logins_and_addresses
from topologies.operations.converge.lost_data import DataLost, refuse_lost_data, start_empty
from topologies.operations.converge.parameters import apply_parameters
from topologies.operations.converge.restart import restart_in_place
from topologies.operations.converge.shrinking import shrink_servers
from topologies.operations.converge.silent_nodes import SilentNodes
from topologies.operations.reshard.description import consequences, headline, move_lines, outcome
from topologies.operations.reshard.key_mover import Progress
from topologies.operations.reshard.module_state import RESTART_REASON, without_rule_dumps
from topologies.operations.reshard.move_slots import abort, carry_out
from topologies.operations.reshard.proposal import Proposal, Unfinished, propose
from topologies.operations.switchover import switchover
from topologies.remedies import Remedy, advised
from topologies.servers.hidden_keys import await_trim
from topologies.servers.node_connections import IDENTITY_PARAMETER, Fleet, Link, identity
from topologies.servers.replies import info_fields, items, role, sentinel_entry, text
from topologies.servers.server_connection import Refused
from topologies.servers.timeouts import LEAVING_TIMEOUTS
from topologies.stack.consent import has_consent
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

ROUNDS = 5
"""Each round of handing over and moving slots leaves less to do, unless nodes fail in between."""
FORGET_SECONDS = 60.0
POLL_SECONDS = 0.1
PROGRESS_SECONDS = 2.0
AGAIN = advised("nothing was removed", Remedy.UP(when="to try again"))
LEFT = "left"
"""Word in the process title of a node that has left: it empties its volume when it stops (topologies/node/handover.sh)."""


def reshape(access: Access, change: Change, report: Report = print) -> ConvergeResult:
    """Apply a change of topology to a running stack, then converge it.

    Raises the errors of `converge`, CheckFailed if a node cannot leave or there is no room for its slots, and Busy while another
    process moves slots. DataLost means that a shard has no copy left. After an error, the change can be run again.
    """
    try:
        return _reshape(access, change, report, partial(refuse_lost_data, access, was_up=change.was_up))
    except DataLost as error:
        whole = access.model_copy(update={"inventory": with_extra_nodes(access.inventory, change.data_nodes)})
        start_empty(whole, error, has_consent(access.inventory.stack), report)
    return _reshape(access, change, report, accept_any)


def _reshape(access: Access, change: Change, report: Report, check: Check) -> ConvergeResult:
    if change:
        _change_topology(access, change, report, check)
    else:
        revive_nodes(access.inventory, report)
        regain_control(access, report)
    raise_memory_limits(access.inventory, report)
    gone = frozenset(node.address for node in change.leaving)
    result = converge(access, report, gone=gone, is_other_trust=change.is_other_trust, check=check)
    shrink_servers(access, report)
    restore_container_settings(access.inventory, report)
    return result


def _change_topology(access: Access, change: Change, report: Report, check: Check) -> None:
    target = access.inventory
    if change.sentinels and not change.accept_loss:
        _await_staying(access, report)
    everyone = access.model_copy(update={"inventory": with_extra_nodes(target, change.leaving)})
    with Fleet(everyone) as fleet:
        observation = observe_fleet(fleet, everyone.inventory)
        check(observation, everyone.inventory)  # a lost shard may be one that leaves, and its blank nodes are dropped below
        _stop_watching(fleet, change.sentinels, report)
    if change.accept_loss:
        present = tuple(node for node in change.data_nodes if not takes_no_part(observation.of(node.name)))
    else:
        present = still_members(observation, target, change.data_nodes)  # a primary that is silent now may have the latest writes
    whole = access.model_copy(update={"inventory": with_extra_nodes(target, present)})
    dismissed = frozenset(node.address for node in change.sentinels)
    with Fleet(whole) as fleet:
        restore_logins_and_addresses(whole, fleet, report)
        try:
            reach_shape(fleet, whole, report, gone=dismissed, check=check)
        except (CheckFailed, Unreachable) as error:
            if not change.accept_loss or isinstance(error, DataLost):
                raise
            report(f"{error!s}\ngoing on all the same: change.accept_loss is set")
        if present and not change.accept_loss:
            _require_merged_files(fleet, whole.inventory, present)
        _hand_over(fleet, whole, target, replace(change, leaving=present), report, dismissed)
        if present:
            apply_parameters(fleet, target, "min-replicas-to-write")  # the old value counts the leaving replicas
            (_forget if target.topology == "cluster" else _detach)(fleet, whole, target, present, report)
    if target.topology == "cluster":
        absent = [node for node in change.data_nodes if node not in present]
        with Fleet(access, change.data_nodes, timeouts=LEAVING_TIMEOUTS) as leavers:
            for node in (*present, *already_forgotten(observation, target, absent)):
                _reset_node(leavers.links[node.name])
            for node in change.data_nodes:
                if observation.of(node.name).reachable:
                    _empty_node(leavers.links[node.name], target)


def _require_merged_files(fleet: Fleet, inventory: Inventory, leaving: Collection[NodeEntry]) -> None:
    """The preview has checked this too, but a node that has only now returned has only now kept its files."""
    observation = observe_fleet(fleet, inventory)
    running = [node for node in leaving if observation.of(node.name).reachable]
    if refusal := unmerged_writes(inventory, running, new_links(fleet, observation)):
        raise CheckFailed(f"stack {inventory.stack} keeps its nodes, because ", refusal)


# Sentinels


def _await_staying(access: Access, report: Report) -> None:
    """Wait until all data nodes that stay answer; until then the sentinels are still needed.

    Raises Unreachable after the time that a stack has to reach its shape, and CheckFailed for a node that cannot start.
    """
    inventory = access.inventory
    deadline = Deadline("the data nodes to answer", default_seconds(inventory), POLL_SECONDS)
    silent_nodes = SilentNodes(inventory, report)
    with Fleet(access, inventory.data_nodes) as fleet:
        while True:
            observation = observe_fleet(fleet, inventory)
            refuse_strangers(observation)
            silent = [node for node in observation.nodes if not node.reachable]
            if not silent:
                return
            if failed := silent_nodes.check(observation):
                raise CheckFailed(f"stack {inventory.stack} keeps its sentinels, which go on watching, because ", failed)
            if not deadline.pause(silent[0].problem):
                raise Unreachable(
                    f"stack {inventory.stack} keeps its sentinels, which go on watching, because {silent[0].problem}",
                    Remedy.UP(inventory.stack, when=f"to bring {', '.join(node.name for node in silent)} back first"),
                )


def _stop_watching(fleet: Fleet, sentinels: Collection[NodeEntry], report: Report) -> None:
    """Let sentinels that leave stop watching first, so that they neither vote nor are discovered again."""
    for node in sentinels:
        link = fleet.links[node.name]
        try:
            watched = [sentinel_entry(entry).fields.get("name", "") for entry in items(link.ask("SENTINEL", "MASTERS"))]
            for service in watched:
                link.ask("SENTINEL", "REMOVE", service)
                report(f"{node.name} stops watching {service}: it leaves")
        except ToolkitError as error:
            report(f"{node.name} leaves without having been asked: {error!s}")


# Handing over


def _hand_over(fleet: Fleet, whole: Access, target: Inventory, change: Change, report: Report, dismissed: Addresses) -> None:
    """Switch over from leaving primaries, and move slots to the remaining shards."""
    rebalance = change.rebalance and target.topology == "cluster"
    for _ in range(ROUNDS):
        observation = with_lags(fleet, observe_fleet(fleet, whole.inventory), whole.inventory)
        found = departure(observation, target, change.leaving)
        reasons = (*found.obstacles, *(() if change.accept_loss else found.problems))
        if reasons:
            raise CheckFailed("\n".join((f"stack {target.stack} keeps its nodes:", *(f"  - {line}" for line in reasons))))
        if found.switches or found.unsynced:
            for old, new in (*found.switches.items(), *found.unsynced.items()):
                report(f"{new} takes over from {old}, which leaves")
                switchover(whole, to=new, takeover=old in found.unsynced)
            reach_shape(fleet, whole, report, gone=dismissed)
        elif found.drained or (rebalance and not _is_formed_for_restore(observation)):
            if _move_slots(fleet, whole, without_slots(observation, found, change.leaving), report):
                rebalance = False
        elif found.reassigned:
            _reassign_replicas(fleet, whole, observation, found, report)
        else:
            return
    raise CheckFailed("nodes that leave became primaries again and again; ", AGAIN)


def _is_formed_for_restore(observation: Observation) -> bool:
    """Whether the whole cluster is empty and closed. It was formed with the declared shards then, so no slot has to move."""
    return all(node.closed_for and not node.keys for node in observation.nodes)


def _reassign_replicas(fleet: Fleet, whole: Access, observation: Observation, found: Departure, report: Report) -> None:
    """Let spare replicas follow primaries that would be left without any, and wait until they are in sync."""
    for line in found.reassigned_lines:
        report(line)
    led = {name: view.my_id for name, primary in found.reassigned.items() if (view := observation.of(primary).cluster)}
    steps = [Action(name, (("CLUSTER", "REPLICATE", node_id),), None) for name, node_id in led.items()]
    if refusals := act(fleet, steps, whole.credentials):
        raise CheckFailed("\n".join(("no spare replica could be reassigned:", *(f"  - {refusal}" for refusal in refusals))))
    reach_shape(fleet, whole, report)


def _move_slots(fleet: Fleet, access: Access, drained: Collection[str], report: Report) -> bool:
    """Give equal shares of slots to the primaries that stay, and none to the drained ones.

    Returns False when nodes had to restart first. That changes roles, so the caller has to look again.
    """
    proposal = _proposal(access, drained, report)
    if not proposal.moves:
        return True
    if proposal.to_restart and not proposal.problems:
        restart_in_place(access, fleet, dict.fromkeys(without_rule_dumps(access), (RESTART_REASON,)), report)
        return False
    for line in (headline(proposal), *move_lines(proposal), *consequences(proposal)):
        report(line)
    done = carry_out(access, proposal, report=report, watch=_progress(report))
    report(outcome(done))
    return True


def _proposal(access: Access, drained: Collection[str], report: Report) -> Proposal:
    """Plan the slot moves. An interrupted reshard is aborted first, because its goal may be outdated."""
    weights = dict.fromkeys(drained, 0.0)
    try:
        return propose(access, weights, may_restart=True)
    except Unfinished as error:
        report(f"{error.message.reason}; slots in mid-move are finished first")
    abort(access, report=report)
    return propose(access, weights, may_restart=True)


def _progress(report: Report) -> Callable[[Progress], None]:
    last = [time.monotonic()]

    def watch(progress: Progress) -> None:
        if time.monotonic() - last[0] >= PROGRESS_SECONDS:
            last[0] = time.monotonic()
            report(
                f"{progress.slots:,} of {progress.total_slots:,} slots moved, {plural(progress.keys, 'key')}, "
                f"{format_bytes(progress.bytes)}"
            )

    return watch


# Leaving


def _forget(fleet: Fleet, whole: Access, target: Inventory, leaving: Collection[NodeEntry], report: Report) -> None:
    """Make the remaining nodes forget the leaving ones, once those own no slots."""
    for state in observe_fleet(fleet, whole.inventory).answering:
        if state.is_primary and state.keys and any(node.name == state.name for node in leaving):
            await_trim(fleet.links[state.name])
    deadline = Deadline(f"{_names(leaving)} to leave", FORGET_SECONDS, POLL_SECONDS)
    while True:
        observation = observe_fleet(fleet, whole.inventory)
        _require_empty(observation, leaving)
        step = decide_departure(observation, target, leaving)
        if step.is_done:
            break
        for line in dict.fromkeys(action.text for action in step.actions if action.text):
            report(line)
        act(fleet, step.actions, whole.credentials)
        if not deadline.pause("; ".join(dict.fromkeys(awaited.text for awaited in step.waits)) or "the others still know them"):
            raise CheckFailed(deadline.timeout_message)


def _reset_node(link: Link) -> None:
    """Let a node forget the cluster. A primary that holds keys refuses."""
    try:
        link.ensure_ours()
        link.ask("CLUSTER", "RESET", "HARD")
    except Refused as error:
        raise CheckFailed(f"{link.node.name} does not leave: {error}") from None


def _require_empty(observation: Observation, leaving: Collection[NodeEntry]) -> None:
    for node in leaving:
        state = observation.of(node.name)
        if state.cluster is None:
            continue  # it died; what it served is served by others, or the move of slots would have failed
        if state.cluster.slots:
            raise CheckFailed(f"{node.name} was to leave and serves slots again; ", AGAIN)
        if state.is_primary and state.keys:
            stack = observation.stack
            raise CheckFailed(
                f"{node.name} was to leave, serves no slot and still holds {plural(state.keys, 'key')}. Nothing was removed",
                Remedy.REPAIR(stack),
                Remedy.CLI(stack, "--node", node.name, when="to look at them first"),
            )


def _empty_node(link: Link, inventory: Inventory) -> None:
    """Delete the data of a node that has left, so that its volume cannot bring it back later."""
    link.ensure_ours()
    if info_fields(text(link.ask("CLUSTER", "INFO"))).get("cluster_known_nodes") != "1":
        raise CheckFailed(f"{link.node.name} was to leave and still knows other nodes; ", AGAIN)
    link.ask("CONFIG", "SET", MIN_REPLICAS, 0)  # it has no replicas any more
    link.ask("FLUSHALL")
    _mark_left(link, inventory)


def _mark_left(link: Link, inventory: Inventory) -> None:
    title = f"{{title}} {{listen-addr}} {{server-mode}} {identity(inventory.stack, link.node.name)} {LEFT}"
    link.ask("CONFIG", "SET", IDENTITY_PARAMETER, title)


def _detach(fleet: Fleet, whole: Access, target: Inventory, leaving: Collection[NodeEntry], report: Report) -> None:
    """Detach leaving replicas outside a cluster. Sentinels are locked out first, so that none promotes them."""
    _repoint(fleet, whole, target, {node.address for node in leaving}, report)
    for node in leaving:
        link = fleet.links[node.name]
        link.ensure_ours()
        link.try_all([("ACL", "SETUSER", "sentinel", "off"), ("CLIENT", "KILL", "USER", "sentinel")])
        if role(link.ask("ROLE")).role == "primary":
            raise CheckFailed(f"{node.name} was to leave and became primary; ", AGAIN)
        link.ask("CONFIG", "SET", "replica-announced", "yes")  # on a standby, this ends topologies/node/standby.sh
        link.ask("REPLICAOF", *PLACEHOLDER)
        link.ask("CONFIG", "REWRITE")
        _mark_left(link, target)
        report(f"{node.name} leaves: it follows nobody any more")


def _repoint(fleet: Fleet, whole: Access, target: Inventory, addresses: Collection[str], report: Report) -> None:
    """Point the remaining replicas of leaving nodes at the primary."""
    observation = observe_fleet(fleet, whole.inventory)
    if observation.is_standby:
        return
    primary = next(node for node in target.data_nodes if observation.of(node.name).is_primary)
    for node in target.data_nodes:
        followed = observation.of(node.name).replication
        if followed is not None and followed.primary_address in addresses:
            report(f"{node.name} follows {primary.name} from now on")
            fleet.links[node.name].ensure_ours()
            fleet.links[node.name].ask("REPLICAOF", primary.address, primary.port)
            fleet.links[node.name].ask("CONFIG", "REWRITE")
            reach_shape(fleet, whole, report)


def _names(nodes: Collection[NodeEntry]) -> str:
    return ", ".join(node.name for node in nodes)
