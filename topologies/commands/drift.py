"""Compares the live servers and containers of a stack with its spec, and changes nothing. Exits with 10 when they differ."""

from dataclasses import replace

from rich import box
from rich.table import Table

from topologies.backup.agent.notes import agent_problem
from topologies.commands._command import JsonOption, StackOption, make_console, print_json
from topologies.errors import ExitCode, Unreachable
from topologies.health.container_drift import container_drift, endpoint_drift
from topologies.health.drift import Drift, server_drift, shape_drift
from topologies.health.endpoint_problems import endpoint_problems
from topologies.health.examination import url_problems
from topologies.health.observation import look
from topologies.health.verdict import verdict
from topologies.next_steps import Remedy
from topologies.servers.node_connections import Fleet

JSON_KEYS = ("node", "what", "declared", "live", "remedy")


def table(found: list[Drift]) -> Table:
    shown = Table(box=box.SIMPLE_HEAD, pad_edge=False)
    for name in ("node", "what", "declared", "live", "what to do"):
        shown.add_column(name, no_wrap=name in ("node", "what"))
    for drift in found:
        shown.add_row(drift.node or "(stack)", drift.what, drift.declared, drift.live, drift.remedy)
    return shown


def main(stack: StackOption, as_json: JsonOption = False) -> ExitCode:
    """Show every parameter, user, address, image and limit that is not as declared, and problems of shards and slots.

    It changes nothing. `verify` goes further and tries the stack out; `check` reads spec files, and `doctor` checks this machine.
    """
    access = stack.access()
    inventory = access.inventory
    with Fleet(access) as fleet:
        seen = look(fleet, inventory)
        if not seen.answering:
            raise Unreachable(f"stack {stack}: {verdict(seen, inventory).reasons[0]}", Remedy.UP(stack))
        found = [
            *server_drift(fleet, access, seen),
            *container_drift(inventory),
            *endpoint_drift(inventory),
            *map(shape_drift, (*url_problems(seen, inventory), *endpoint_problems(access, seen))),
        ]
    if problem := agent_problem(inventory):
        found.append(Drift("", "backup agent", "running", problem))
    found = [replace(drift, remedy=drift.remedy.format(stack=stack)) for drift in found]
    if as_json:
        print_json({"stack": stack.name, "drift": [{key: getattr(drift, key) for key in JSON_KEYS} for drift in found]})
    elif found:
        make_console().print(table(found))
        make_console().print(f"{len(found)} differences")
    else:
        make_console().print(f"stack {stack} is as declared: {len(inventory.nodes)} nodes")
    return ExitCode.MISSED if found else ExitCode.OK
