"""Sets the declared parameters on running servers: with CONFIG SET where possible, and otherwise by a restart.

If a server refuses a value, all earlier changes are rolled back. `append_only_file.py` handles `appendonly`. No CONFIG REWRITE
is needed, because a server reads the declared file at its next start.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import partial

from topologies.errors import CheckFailed, ToolkitError
from topologies.health.observing.observation import Observation
from topologies.health.observing.parameters import differing, expected_parameters, live_values, shown
from topologies.operations.converge.append_only_file import switch_append_only
from topologies.operations.converge.due_restarts import NEEDS_RESTART, due_restarts, require_restart_helped
from topologies.operations.converge.restart import restart_in_place
from topologies.operations.reshard.move_slots import finish_open_slots
from topologies.operations.saving import APPEND_ONLY
from topologies.remedies import Message, advised
from topologies.servers.capacity import TOLERANCE, consent_to_evict
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access, Inventory, NodeEntry, database_limit
from topologies.util.byte_sizes import format_bytes
from topologies.util.progress import Report

SAVE = "save"


@dataclass(frozen=True)
class Applied:
    """The result on one node. `changed` parameters were set and read back, and `waiting` ones need a restart."""

    changed: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()


@dataclass(frozen=True)
class _Attempt:
    """One node's attempt: the old values of what was set, the parameters that need a restart, and the first refusal."""

    replaced: Mapping[str, str]
    waiting: tuple[str, ...] = ()
    problem: str = ""


def settle_parameters(access: Access, fleet: Fleet, observation: Observation, report: Report) -> list[str]:
    """Set the declared parameters on every data node. Returns one line for each change, and reports each as it happens.

    Raises CheckFailed if a server refuses a value, would have to drop data, or does not return from its restart.
    """
    inventory = access.inventory
    problem = memory_problem(observation, inventory) or databases_problem(observation, inventory)
    if problem:
        raise CheckFailed(problem)
    if any(node.awaits_marks for node in observation.nodes):  # the declared parameters would end that guard too early
        report("a move of slots has stopped; its half-moved slots are finished first")
        finish_open_slots(access, report)
    lines = []

    def apply(only: str | None = None) -> None:
        outcome = apply_parameters(fleet, inventory, only)
        for line in describe_changes(outcome, inventory.data_nodes):
            lines.append(line)
            report(line)

    apply()
    lines += switch_append_only(fleet, inventory, report)
    apply(SAVE)
    waiting = _results(due_restarts(fleet, inventory))
    if not waiting:
        return lines
    lines += restart_in_place(access, fleet, waiting, report, check_restarted=partial(require_restart_helped, fleet, inventory))
    apply_parameters(fleet, inventory)
    return lines


def apply_parameters(fleet: Fleet, inventory: Inventory, only: str | None = None) -> dict[str, Applied]:
    """Set the parameters that differ, or the parameter `only`, with CONFIG SET on every data node. Returns the results by node.

    If a server refuses a value, this rolls back and raises CheckFailed. One node goes first, so that a refusal usually affects
    no other. When an append-only file replaces snapshots, these stop only with `only=SAVE`, after that file is written.
    """
    declared = [name for name in inventory.parameters.get("data", {}) if only in (None, name)]
    expected = {n: value for n, value in expected_parameters(inventory).items() if only in (None, n)}
    names = [node.name for node in inventory.data_nodes]
    live = _results(fleet.each(lambda link: live_values(link, expected), nodes=names, seconds=30))
    _refuse_unknown(declared, live)
    wanted = {name: differing(expected, values) for name, values in live.items()}
    for values in wanted.values():
        values.pop(APPEND_ONLY, None)
        if expected.get(APPEND_ONLY) == "yes" and values.get(SAVE) == "":
            del values[SAVE]
    due = [name for name in names if wanted[name]]
    attempts: dict[str, _Attempt | ToolkitError] = {}
    for group in (due[:1], due[1:]):
        attempts |= fleet.each(lambda link: _set(link, wanted[link.node.name], live[link.node.name]), nodes=group, seconds=30)
        problems = [str(a) if isinstance(a, ToolkitError) else a.problem for a in attempts.values()]
        if any(problems):
            raise CheckFailed(f"{'; '.join(filter(None, problems))}. {_set_back(fleet, attempts)}; correct it in the spec")
    done = {name: a for name, a in attempts.items() if isinstance(a, _Attempt)}
    return {name: Applied(tuple(done[name].replaced), done[name].waiting) if name in done else Applied() for name in names}


def _results[T](outcomes: Mapping[str, T | ToolkitError]) -> dict[str, T]:
    """Return all outcomes, or raise the first error among them."""
    results = {}
    for name, outcome in outcomes.items():
        if isinstance(outcome, ToolkitError):
            raise outcome
        results[name] = outcome
    return results


def _refuse_unknown(declared: Iterable[str], live: Mapping[str, Mapping[str, str]]) -> None:
    for node, values in live.items():
        unknown = [name for name in declared if name not in values]
        if unknown:
            raise CheckFailed(
                f"{node} does not know {', '.join(unknown)}, so nothing was set on any node; remove it from the spec, or the "
                "node does not start again once it stops"
            )


def _set(link: Link, wanted: Mapping[str, str], live: Mapping[str, str]) -> _Attempt:
    """Set the parameters one by one until the server refuses one, then read them back."""
    link.ensure_ours()
    replaced, waiting = dict[str, str](), list[str]()
    for name, value in wanted.items():
        try:
            link.ask("CONFIG", "SET", name, value)
            replaced[name] = live[name]
        except Refused as error:
            if not NEEDS_RESTART.search(str(error)):
                return _Attempt(replaced, tuple(waiting), f"{link.node.name} refuses {name} {shown(name, value)}: {error}")
            waiting.append(name)
    left = differing({name: wanted[name] for name in replaced}, live_values(link, replaced))
    problem = f"{link.node.name} accepted {', '.join(left)} but does not hold it; another program changes it back" if left else ""
    return _Attempt(replaced, tuple(waiting), problem)


def _set_back(fleet: Fleet, attempts: Mapping[str, _Attempt | ToolkitError]) -> str:
    """Roll the changes back. Returns the end of a sentence that says whether that worked."""
    old = {name: a.replaced for name, a in attempts.items() if isinstance(a, _Attempt) and a.replaced}

    def undo(link: Link) -> None:
        for name, value in old[link.node.name].items():
            link.ask("CONFIG", "SET", name, value)

    answers = fleet.each(undo, nodes=old, seconds=30)
    failed = [name for name, answer in answers.items() if isinstance(answer, ToolkitError)]
    if failed:
        return f"What had been set before could not be set back on {', '.join(failed)}"
    return "What had been set before was set back on every node" if old else "Nothing was changed on any node"


def describe_changes(outcomes: Mapping[str, Applied], nodes: tuple[NodeEntry, ...]) -> list[str]:
    """Describe the changes in one line for each parameter."""
    lines = []
    for attribute, text in (("changed", "set live on"), ("waiting", "takes effect at the next start of")):
        names = sorted({name for outcome in outcomes.values() for name in getattr(outcome, attribute)})
        for name in names:
            where = [node.name for node in nodes if node.name in outcomes and name in getattr(outcomes[node.name], attribute)]
            lines.append(f"{name} {text} {', '.join(where)}")
    return lines


def databases_problem(observation: Observation, inventory: Inventory) -> str | None:
    """Explain why the number of databases must not be lowered, if a node has keys in the ones that would go.

    A server with too few databases ignores a failed SELECT in its append-only file or replication stream. It then writes the
    following keys into the previous database, where they overwrite keys of the same name.
    """
    declared = database_limit(inventory.topology, inventory.parameters)
    over = {node.name: node.info.highest_database for node in observation.nodes if node.info}
    over = {name: number for name, number in over.items() if number >= declared}
    if not over:
        return None
    held = ", ".join(f"{name} has keys in database {number}" for name, number in over.items())
    parameter = "cluster-databases" if inventory.topology == "cluster" else "databases"
    return (
        f"parameters.{parameter} would be {declared}, but {held}, which would get into another database and replace keys there; "
        f"set it to {max(over.values()) + 1} or more, or remove those keys first"
    )


def memory_problem(observation: Observation, inventory: Inventory) -> str | Message | None:
    """Explain why maxmemory must not be lowered, if a node holds more and would refuse writes or evict keys at once.

    A node that is closed for a restore has no limit, so it may hold a little more.
    """
    declared = int(inventory.parameters.get("data", {}).get("maxmemory", "0"))
    over = [
        f"{node.name} uses {format_bytes(node.info.used_memory_bytes)}"
        for node in observation.nodes
        if node.info and declared not in (0, node.info.maxmemory_bytes)
        if declared * (TOLERANCE if node.closed_for else 1) < node.info.used_memory_bytes
    ]
    if not over or inventory.may_evict:
        return None
    policy = inventory.parameters["data"].get("maxmemory-policy")
    effect = "refuse every write" if policy == "noeviction" else f"evict keys at once ({policy})"
    problem = (
        f"memory.maxmemory is {format_bytes(declared)}, but {', '.join(over)}: it would {effect}, so no parameter was set on any "
        "node; set memory.maxmemory higher, or delete keys first"
    )
    return advised(problem, consent_to_evict(inventory.stack)) if inventory.is_cache else problem
