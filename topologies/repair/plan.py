"""What a repair does about each problem, and in which order. Pure: a dry run prints the same steps.

The order makes sure that no step deletes the only copy of a key:

- A server that loses a slot to a claim with a higher epoch deletes the keys of that slot. So a second owner stops serving the
  slot before the two can hear of each other.
- A slot without an owner goes to the node that holds its keys.
- Misplaced keys never replace a key that the owner of their slot has.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal, get_args

from topologies.health.diagnosing.diagnosis import Diagnosis
from topologies.health.diagnosing.functions import LibraryDifference
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import (
    SlotsClaimedTwice,
    SlotsWithoutPrimary,
    UnassignedSlots,
    UnfinishedSlotMove,
    shorten,
)
from topologies.operations.converge.actions import Action, Word
from topologies.remedies import Message, Remedy, advised
from topologies.repair.problem_types import (
    ClusterProblem,
    ForeignNode,
    InterruptedReshard,
    MisplacedKeys,
    MissingPeer,
    OutdatedSlotMap,
    StaleNodeEntry,
    UnreachableNode,
)
from topologies.servers.replies import ranges_of
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural

Stage = Literal[
    "restart", "takeover", "yield", "meet", "assign", "convince", "roles", "home", "finish", "forget", "functions", "converge",
]  # fmt: skip
ORDER: tuple[Stage, ...] = get_args(Stage)
WITH_ALL_SLOTS = ORDER[ORDER.index("roles") :]
"""These stages write keys, or wait until every slot is served."""

RepairableProblem = ClusterProblem | LibraryDifference


@dataclass(frozen=True)
class Step:
    """One step, in plain words. Most are `actions`: commands for nodes; `restart` names a node, `misplaced` are keys to move."""

    stage: Stage
    text: str
    actions: tuple[Action, ...] = ()
    restart: str | None = None
    misplaced: MisplacedKeys | None = None


@dataclass(frozen=True)
class RepairPlan:
    """Steps in their order, and the problems that are not repaired, each with the reason and the way out."""

    steps: tuple[Step, ...]
    held_back: tuple[str, ...]

    @property
    def next(self) -> tuple[Step, ...]:
        """The steps of the first stage; after them the cluster is observed again."""
        return tuple(step for step in self.steps if step.stage == self.steps[0].stage)


def plan_repair(
    problems: Sequence[RepairableProblem],
    inventory: Inventory,
    ids: Mapping[str, str],
    accept_loss: bool = False,
    idle: Sequence[str] = (),
) -> RepairPlan:
    """The steps for problems; `ids` gives the cluster id of each node that answers, and `idle` nodes should be replicas.

    Nothing is done while two clusters are connected, and only takeovers while slots have no primary: what looks wrong then may be
    right again afterwards. While lost slots wait for consent, so do the stages that need all slots. A server that hangs is
    restarted in any case.
    """
    stack = inventory.stack
    hung = [problem for problem in problems if isinstance(problem, UnreachableNode) and problem.hangs]
    held_back = [
        _why_untouched(one, stack) for one in problems if isinstance(one, UnreachableNode | ForeignNode) and one not in hung
    ]
    if any(isinstance(problem, ForeignNode) for problem in problems):
        return RepairPlan((), tuple(map(str, held_back)))
    leaderless = [problem for problem in problems if isinstance(problem, SlotsWithoutPrimary)]
    considered: Sequence[RepairableProblem] = [*hung, *leaderless] if leaderless else problems
    steps: list[Step] = []
    for problem in considered:
        reason = _why_held_back(problem, stack, accept_loss)
        if reason:
            held_back.append(reason)
        else:
            steps += _steps(problem, inventory, ids)
    if unfinished := [problem for problem in considered if isinstance(problem, UnfinishedSlotMove | InterruptedReshard)]:
        steps.append(_finish(unfinished))
    has_lost_slots = any(isinstance(problem, UnassignedSlots) and problem.lost_with for problem in considered)
    if has_lost_slots and not accept_loss:
        steps = [step for step in steps if step.stage not in WITH_ALL_SLOTS]
    needs_writes = any(step.stage in WITH_ALL_SLOTS for step in steps)
    if idle and needs_writes and inventory.declared.replication.min_replicas_to_write:
        steps.append(Step("roles", f"primaries need replicas to accept writes, so that role goes to {', '.join(idle)}"))
    return RepairPlan(tuple(sorted(steps, key=lambda step: ORDER.index(step.stage))), tuple(map(str, held_back)))


def plan_convergence(diagnosis: Diagnosis, stack: str) -> RepairPlan:
    """The step for the causes that `up` would end without Pulumi: roles, replication, users and parameters."""
    is_silent = any(problem.kind in (ProblemKind.SILENT, ProblemKind.NO_ANSWER) for problem in diagnosis.problems)
    own = [
        cause
        for cause in diagnosis.causes
        if cause.advice == (Remedy.UP(stack),) and cause.problems[0].kind is not ProblemKind.CONTAINER_DRIFT and not is_silent
    ]
    step = Step("converge", "roles, replication, users and parameters are set as declared")
    return RepairPlan((step,) if own else (), tuple(cause.message.text for cause in diagnosis.causes if cause not in own))


def _why_untouched(problem: UnreachableNode | ForeignNode, stack: str) -> str | Message:
    if isinstance(problem, UnreachableNode):
        return advised(problem.text, Remedy.UP(stack, when="to start it"))
    return (
        f"{problem.text}. Nothing is changed until they are apart: stop that node, or separate the two networks, then send "
        f"CLUSTER FORGET {problem.node_id} to every node of stack {stack}"
    )


def _why_held_back(problem: RepairableProblem, stack: str, accept_loss: bool) -> str | Message | None:
    """Why nothing is done about a problem; None when something is."""
    if isinstance(problem, LibraryDifference) and problem.is_ambiguous:
        return f"{problem.text}. Load the right version with FUNCTION LOAD REPLACE on every primary"
    if isinstance(problem, SlotsWithoutPrimary) and not problem.replicas:
        return advised(f"{problem.text}, and no replica of it answers", Remedy.UP(stack, when="to bring one of them back"))
    if accept_loss:
        return None
    if isinstance(problem, SlotsWithoutPrimary):
        return _why_not_promoted(problem, stack)
    if isinstance(problem, UnassignedSlots) and problem.lost_with:
        empty = Remedy.REPAIR_WITH_LOSS(stack, when=f"to let {problem.owner} serve them empty", gives_up="their keys")
        return advised(f"{problem.text}. Bring back its volume or restore a backup", empty)
    return None


def _why_not_promoted(problem: SlotsWithoutPrimary, stack: str) -> Message | None:
    """Why a replica takes over only with consent; None when it holds the newest copy that exists."""
    lacks = f"the writes that {problem.replicas[0][0]} lacks"
    if not problem.is_replaced:
        up = Remedy.UP(stack, when="to start the missing nodes and keep the newest copy")
        return advised(problem.text, up, Remedy.REPAIR_WITH_LOSS(stack, when="if they are gone for good", gives_up=lacks))
    if problem.is_outdated:
        return advised(problem.text, Remedy.REPAIR_WITH_LOSS(stack, when="if the primary's volume is lost", gives_up=lacks))
    return None


def _steps(problem: RepairableProblem, inventory: Inventory, ids: Mapping[str, str]) -> Iterator[Step]:
    match problem:
        case UnreachableNode(node=node, hangs=True):
            yield Step("restart", f"{node} hangs and is restarted", restart=node)
        case SlotsWithoutPrimary(replicas=replicas):
            best = replicas[0][0]
            option = "FORCE" if problem.majority else "TAKEOVER"
            served = shorten(problem.slots)
            text = f"{best}, the most advanced replica of {problem.label}, takes over slots {served} (FAILOVER {option})"
            yield Step("takeover", text, (Action(best, (("CLUSTER", "FAILOVER", option),), None),))
        case SlotsClaimedTwice(winner=winner, loser=loser, slots=slots):
            text = f"{loser} stops serving slots {shorten(slots)}, which {winner} owns by the higher epoch; its keys are kept"
            commands = tuple(("CLUSTER", "DELSLOTSRANGE", first, last) for first, last in ranges_of(slots))
            yield Step("yield", text, (Action(loser, commands, None),))
        case MissingPeer(node=node, other=other):
            entry = inventory.node(other)
            meet: tuple[Word, ...] = ("CLUSTER", "MEET", entry.address, entry.port, *([entry.bus_port] if entry.bus_port else []))
            yield Step("meet", f"{node} is introduced to {other}", (Action(node, (meet,), None),))
        case UnassignedSlots(owner=owner, slots=slots):
            text = f"{owner} gets slots {shorten(slots)}" + (
                f" with {plural(problem.keys, 'key')}" if problem.keys else ", empty"
            )
            claims = tuple(("CLUSTER", "SETSLOT", slot, "NODE", ids[owner]) for slot in slots)
            yield Step("assign", text, (Action(owner, (*claims, ("CLUSTER", "BUMPEPOCH")), None),))
        case OutdatedSlotMap(owner=owner, slots=slots):
            text = f"{owner} takes a new epoch, so that every node accepts its claim to slots {shorten(slots)}"
            yield Step("convince", text, (Action(owner, (("CLUSTER", "BUMPEPOCH"),), None),))
        case MisplacedKeys(node=node, owner=owner, slots=slots):
            text = (
                f"{plural(problem.keys, 'key')} of slots {shorten(slots)} move from {node} to {owner}, which owns these slots; "
                f"copies of keys that {owner} has are deleted from {node}, and kept under another name if they differ"
            )
            yield Step("home", text, misplaced=problem)
        case StaleNodeEntry(node_id=node_id, by=by):
            forget = tuple(Action(name, (("CLUSTER", "FORGET", node_id),), None) for name in by)
            yield Step("forget", f"all nodes forget {node_id[:8]}, which is gone", forget)
        case LibraryDifference():
            yield Step("functions", f"function library {problem.library} is copied to {', '.join(problem.missing_on)}")


def _finish(problems: Sequence[UnfinishedSlotMove | InterruptedReshard]) -> Step:
    """One step for all, because the mover continues everything that is unfinished."""
    slots = [slot for problem in problems if isinstance(problem, UnfinishedSlotMove) for slot in problem.slots]
    moves = [
        f"the interrupted move is continued ({problem.goal})" for problem in problems if isinstance(problem, InterruptedReshard)
    ]
    finished = [f"slots {shorten(slots)} are moved to their end"] if slots else []
    return Step("finish", "; ".join((*finished, *moves)))
