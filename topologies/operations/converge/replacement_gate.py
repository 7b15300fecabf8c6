"""The gate before the replacement of a node: it opens when the stack can do without that node.

Every node has one. `pulumi up` goes through it only when something changed that replaces the node's container, and the chain of
replacements goes through one gate after the other. A gate that stays shut fails the update, so that all nodes behind it are left
as they are (docs/decisions/changes.md).
"""

from collections.abc import Sequence

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, Unreachable
from topologies.health.diagnosing.node_summary import node_health
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.operations.converge.actions import Addresses
from topologies.operations.converge.converge import decide, reach_shape, refuse_strangers
from topologies.operations.converge.data_files import may_hide_changes, save_changes
from topologies.operations.converge.encryption import switch_encryption
from topologies.operations.converge.leaving_nodes import still_members, with_extra_nodes, without_entries
from topologies.operations.converge.lost_data import settle_lost_data
from topologies.operations.converge.restart_order import accepts_loss, data_loss, unsafe_to_stop
from topologies.operations.converge.temporary_replicas import Surge, add_temporary_replicas
from topologies.operations.converge.wait_until_settled import await_settled
from topologies.remedies import Message, Remedy, advised
from topologies.servers.node_connections import Fleet
from topologies.stack.consent import has_consent
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

QUIET_SECONDS = 5.0
"""A wait is reported once, and only if it lasts longer than the usual return of the previous node."""
SETTLE_SECONDS = 5.0
"""A node that was just replaced rejoins by itself within this time."""


def await_turn(
    access: Access,
    name: str,
    report: Report,
    surge: Surge | None = None,
    moves: bool = False,
    leaving: Sequence[NodeEntry] = (),
) -> None:
    """Wait until `name` may be taken down; raises CheckFailed with what is in the way when that takes too long.

    With `surge` every shard first gets a temporary replica in sync. A broken node is replaced without one, because the others may
    be waiting for its replacement. A node that `moves` starts on another host without data, and joins at the next gate. Nodes
    that are `leaving` are still part of the stack: they leave after the last replacement. Only those of an interrupted update may
    have left already. Nodes that are new or blank get their roles here, because the convergence comes only after the last gate.

    A node whose container does not run is replaced at once: the stack does without it already, and may be waiting for it.
    """
    is_stopped = not _is_running(Containers(access.inventory), name)
    if is_stopped and not moves:
        report(f"{name} is replaced now; it does not run")
        return
    if surge:
        temporary = {node.name for node in surge.existing(Containers(access.inventory))}  # they are added below
        leaving = [node for node in leaving if node.name not in temporary]
    members = _still_members(access, leaving)
    gone = frozenset(node.address for node in leaving if node not in members)
    access = access.model_copy(update={"inventory": with_extra_nodes(access.inventory, members)})
    if surge:
        access = _with_temporary(access, name, surge, report, gone)
    inventory = access.inventory
    quiet, has_reported = Deadline("a turn without a word", QUIET_SECONDS), False
    settling = Deadline("the nodes to settle by themselves", SETTLE_SECONDS)

    def problem_of(observation: Observation) -> str | None:
        nonlocal has_reported
        refuse_strangers(observation)
        if not settling.left and needs_convergence(observation, inventory, name, gone):
            settle_lost_data(access, has_consent(inventory.stack), report)
            away = [] if observation.of(name).reachable else [name]
            _, observation = reach_shape(fleet, access, report, gone=gone, away=away)
        problem = unsafe_to_stop(without_entries(observation, gone), inventory, name, [node.name for node in members])
        if problem and not (has_reported or quiet.left):
            has_reported = True
            report(f"{name} waits for its turn: {problem}")
        return problem

    containers = Containers(inventory)
    with Fleet(access) as fleet:
        if moves or (inventory.topology == "cluster" and switch_encryption(access, fleet, report)):
            away = [name] if is_stopped and inventory.replicas else []  # without replicas, its volume has the only copy
            reach_shape(fleet, access, report, gone=gone, away=away)  # until all know each other's new ports
        observation, problem = await_settled(fleet, containers, report, problem_of, taken=name)
        if problem is None and not inventory.replicas:
            observation = save_changes(fleet, inventory, observation, [name])
    if problem is None:
        is_silent = not observation.of(name).reachable
        if loss := unknown_loss(containers, name) if is_silent else data_loss(observation, inventory, name):
            raise CheckFailed(loss, ". Nothing was replaced")
        report(f"{name} is replaced now" + ("" if inventory.replicas or inventory.node(name).is_sentinel else _alone(name)))
        return
    silent = [node for node in inventory.nodes if node.name != name and not observation.of(node.name).reachable]
    why = [advised(f"\n{observation.of(node.name).problem}; ", containers.last_words(node)) for node in silent]
    raise CheckFailed(
        f"{name} was not replaced, and neither were the nodes after it, because ",
        problem,
        "; they run as before.",
        *why,
        "\nFix that, or set back what you changed",
        Remedy.STATUS(inventory.stack, when="to see what helps"),
        Remedy.UP(inventory.stack, when="to continue from here"),
    )


def needs_convergence(observation: Observation, inventory: Inventory, name: str, gone: Addresses = frozenset()) -> bool:
    """Whether the stack has a problem that no waiting would cure, such as a blank node. Pure.

    The convergence either cures it, or says what a person must decide. It can do neither while a node besides `name` is silent,
    and it brings no stack back to service without `name`, which may have the newest data.
    """
    states = {problem.state for problem in shape_problems(observation, inventory)}
    if not states or any(not node.reachable for node in observation.nodes if node.name != name):
        return False
    if states == {StackState.DEGRADED}:
        return bool(decide(observation, inventory, gone=gone).actions)
    return observation.of(name).reachable


def _is_running(containers: Containers, name: str) -> bool:
    found = containers.inspect(containers.inventory.node(name))
    return found is not None and found["State"]["Status"] in ("running", "paused")


def unknown_loss(containers: Containers, name: str) -> Message | None:
    """Describe the writes that stopping an unresponsive node could lose. It may only hang, and recover later.

    Returns None if nothing is at risk. As in `data_loss`, the server's current persistence counts.
    """
    inventory, node = containers.inventory, containers.inventory.node(name)
    if node.is_sentinel or inventory.replicas or accepts_loss(inventory) or not may_hide_changes(containers, node):
        return None
    return advised(
        f"{name} runs but does not answer, and would lose what it has in memory alone, because it writes no append-only file "
        "and has no replica. Look why it does not answer",
        Remedy.UP_WITH_LOSS(inventory.stack, when="if it cannot be saved"),
    )


def _still_members(access: Access, leaving: Sequence[NodeEntry]) -> tuple[NodeEntry, ...]:
    if not leaving:
        return ()
    whole = access.model_copy(update={"inventory": with_extra_nodes(access.inventory, leaving)})
    with Fleet(whole) as fleet:
        return still_members(observe_fleet(fleet, whole.inventory), access.inventory, leaving)


def _with_temporary(access: Access, name: str, surge: Surge, report: Report, gone: Addresses) -> Access:
    """The stack together with its temporary replicas; those that are missing are added first."""
    inventory = access.inventory
    if not inventory.node(name).is_sentinel:
        with Fleet(access) as fleet:
            observation = observe_fleet(fleet, inventory)
        refuse_strangers(observation)
        if node_health(observation, inventory, name) == "ok":
            try:
                add_temporary_replicas(access, surge, report, gone)
            except (CheckFailed, Unreachable) as error:
                raise CheckFailed(f"{name} was not replaced, and neither were the nodes after it: ", error) from None
    present = surge.existing(Containers(inventory))
    return access.model_copy(update={"inventory": with_extra_nodes(inventory, present)})


def _alone(name: str) -> str:
    return f"; {name} has no replica, so its keys are not served until it is back"
