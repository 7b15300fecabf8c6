"""Compares the live servers and containers of a stack with its spec, and changes nothing. Exits with 10 when they differ."""

from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass

lazy from rich.table import Table

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._libraries import import_clients
from topologies.commands._output import make_console, print_json
from topologies.commands._working import moving_bar
from topologies.errors import ExitCode, Unreachable
from topologies.remedies import Advice
from topologies.util.plural import plural
lazy from topologies.backup.agent.notes import agent_problem
lazy from topologies.commands._console import new_table
lazy from topologies.docker.state.state_guard import answering_engines
lazy from topologies.health.diagnosing.diagnosis import diagnose
lazy from topologies.health.diagnosing.problem_kinds import ProblemKind
lazy from topologies.health.gather import with_volumes
lazy from topologies.health.observing.container_drift import container_drift, endpoint_drift
lazy from topologies.health.observing.drift import Drift, settings_drift
lazy from topologies.health.observing.endpoint_routes import misrouted_endpoints
lazy from topologies.health.observing.facts import Facts
lazy from topologies.health.observing.observation import observe_fleet
lazy from topologies.provision.lifecycle.unknown_objects import find_unknown
lazy from topologies.servers.node_connections import Fleet
lazy from topologies.stack.inventory import Inventory
lazy from topologies.stack.stack import Stack


@dataclass(frozen=True)
class Row:
    node: str
    what: str
    declared: str
    live: str
    remedy: str
    is_known: bool


def row_of(drift: Drift, advice: Sequence[Advice]) -> Row:
    return Row(drift.node, drift.what, drift.declared, drift.live, "; ".join(step.line() for step in advice), drift.is_known)


def table(found: list[Row]) -> Table:
    shown = new_table("node", "what", "declared", "live", "what to do", unwrapped=("node", "what"))
    for row in found:
        shown.add_row(row.node or "(stack)", row.what, row.declared, row.live, row.remedy)
    return shown


def _unknown_containers(stack: Stack, inventory: Inventory) -> Iterator[Drift]:
    """The containers that Pulumi's state lacks. Saved outputs have no state to compare with."""
    if not stack.has_state:
        return
    unknown = find_unknown(answering_engines(inventory.declared.hosts), stack)
    for found in (*unknown.importable, *unknown.running_leftovers):
        yield Drift(found.name.removeprefix(f"redis-{stack}-"), "container", "in Pulumi's state", "created outside Pulumi")


def main(stack: StackOption, as_json: JsonOption = False) -> ExitCode:
    """Show every parameter, user, address, image and limit that is not as declared, and problems of shards and slots.

    It changes nothing. `verify` goes further and tries the stack out; `check` reads spec files, and `doctor` checks this machine.
    """
    import_clients()
    access = stack.access()
    inventory = access.inventory
    with moving_bar(), Fleet(access) as fleet:
        seen = observe_fleet(fleet, inventory)
        seen = with_volumes(seen, inventory, [node.name for node in seen.nodes if not node.reachable or node.is_stale])
        judged = diagnose(Facts(inventory, seen, misrouted=misrouted_endpoints(access, seen)))
        if not seen.answering:
            raise Unreachable(f"stack {stack}: ", judged.causes[0].message)
        drifts = [*settings_drift(fleet, access, seen), *container_drift(inventory), *endpoint_drift(inventory)]
    drifts += _unknown_containers(stack, inventory)
    if problem := agent_problem(inventory):
        drifts.append(Drift("", "backup agent", "running", problem))
    found = [
        row_of(Drift("", "shape", "as declared", problem.text), cause.advice or judged.advice[:1])
        for cause in judged.causes
        for problem in (*cause.problems, *cause.symptoms)
        if problem.kind is not ProblemKind.HOST_LOSS  # roles belong to the running system
    ]
    found += (row_of(drift, drift.advice(stack.name)) for drift in drifts)
    if as_json:
        print_json({"stack": stack.name, "drift": list(map(asdict, found))})
    elif found:
        make_console().print(table(found))
        make_console().print(plural(len(found), "difference"))
    else:
        make_console().print(f"stack {stack} is as declared: {plural(len(inventory.nodes), 'node')}")
    return ExitCode.MISSED if found else ExitCode.OK
