"""Lists all stacks with their verdict."""

import os
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace

lazy from docker.errors import DockerException
lazy from rich.table import Table
lazy from rich.text import Text

from topologies.commands._command import JsonOption
from topologies.commands._libraries import import_clients
from topologies.commands._output import make_console, print_json
from topologies.commands._working import moving_bar
from topologies.errors import ExitCode, ToolkitError, UsageError
from topologies.remedies import Remedy
lazy from topologies.checks.examination import examine_stack
lazy from topologies.commands._console import new_table
lazy from topologies.commands._status import COLOURS
lazy from topologies.docker.engine.docker_context import DockerEndpoint, use_endpoint
lazy from topologies.docker.engine.engine_affinity import engine_of
lazy from topologies.docker.engine.labelled_stacks import LabelledStack, stacks_on_chosen_engine
lazy from topologies.health.diagnosing.diagnosis import diagnose
lazy from topologies.health.diagnosing.problem_types import StackState
lazy from topologies.stack.find_project import find_project, project_for_files
lazy from topologies.stack.other_state import SHARING
lazy from topologies.stack.program_project import noted_programs
lazy from topologies.stack.pulumi_cli.failures import NoStack
lazy from topologies.stack.stack import Stack

NOT_UP = "not up"
OTHER_OWNER = "other owner"
AT_ONCE = 4


@dataclass(frozen=True)
class Row:
    """`source` is the spec file, or the folder of a Pulumi program. `state` is that of `status`, or NOT_UP.

    A stack of another Pulumi state has the state OTHER_OWNER, and no source.
    """

    stack: str
    source: str
    state: str = NOT_UP
    verdict: str = NOT_UP
    topology: str | None = None
    engine: str | None = None
    nodes: int = 0


def main(as_json: JsonOption = False) -> ExitCode:
    """List the stacks of spec files, of the Pulumi program in this folder, and of programs used by earlier commands.

    Stacks that other users have on the Docker engine are listed, too.

    Exits with 10 when a deployed stack is degraded or down, and with 20 when the state of one is unknown.
    """
    import_clients()
    stacks, unreadable = known_stacks()
    on_engine = stacks_on_chosen_engine()
    stacks += stacks_of_colleagues(on_engine, stacks)
    others = rows_of_other_owners(on_engine, stacks)
    with moving_bar():
        rows = [*rows_of(stacks), *unreadable, *others]
    if as_json:
        print_json([asdict(row) for row in rows])
    elif rows:
        make_console().print(table(rows))
        if others:
            make_console().print(f"\n{SHARING}.")
    else:
        print(f"there is no stack yet; `{Remedy.INIT(None, 'shop').command()}` writes a spec for one")
    states = {row.state for row in rows}
    if states & {StackState.DEGRADED, StackState.DOWN}:
        return ExitCode.MISSED
    return ExitCode.UNKNOWN if StackState.UNKNOWN in states else ExitCode.OK


def known_stacks() -> tuple[list[Stack], list[Row]]:
    """The stacks by name, and a row for the program in this folder if its stacks cannot be read."""
    stacks: dict[str, Stack] = {name: program.by_full_name(name) for name, program in noted_programs().items()}
    unreadable = []
    for find in (find_project, project_for_files):
        try:
            project = find()
        except UsageError:  # the folder or the environment points to the other kind of project
            continue
        try:
            stacks |= {stack.name: stack for stack in project.stacks()}
        except ToolkitError as error:
            unreadable.append(Row("", str(project.folder), StackState.UNKNOWN, f"unknown: {error!s}"))
    return [stacks[name] for name in sorted(stacks)], unreadable


def rows_of(stacks: list[Stack]) -> list[Row]:
    """Check the stacks, grouped by Docker engine, because a process uses one engine at a time."""
    by_engine: dict[DockerEndpoint, list[Stack]] = {}
    rows = []
    for stack in stacks:
        try:
            by_engine.setdefault(_engine(stack), []).append(stack)
        except ToolkitError as error:
            rows.append(Row(stack.name, str(stack.project.folder), StackState.UNKNOWN, f"unknown: {error!s}"))
    for engine, group in by_engine.items():
        use_endpoint(engine)
        with ThreadPoolExecutor(AT_ONCE) as pool:
            rows += pool.map(row_of, group)
    return sorted(rows, key=lambda row: row.stack)


def stacks_of_colleagues(on_engine: list[LabelledStack], known: list[Stack]) -> list[Stack]:
    """The stacks that others have brought up in a backend that this user shares with them."""
    if not os.environ.get("PULUMI_BACKEND_URL"):
        return []
    names = {stack.name for stack in known}
    try:
        project = project_for_files()
    except UsageError:  # the environment names a program
        return []
    candidates = ((project.stack(found.name), found.owner) for found in on_engine if found.name not in names)
    return [stack for stack, owner in candidates if _may_be(stack, owner)]


def rows_of_other_owners(on_engine: list[LabelledStack], stacks: list[Stack]) -> list[Row]:
    """The stacks on the selected Docker engine that are none of `stacks`."""
    known = {stack.name: stack for stack in stacks}
    rows = []
    for found in on_engine:
        if found.name not in known or not _may_be(known[found.name], found.owner):
            verdict = f"of another Pulumi state (owner id {found.owner})" + ("" if found.nodes else "; only its data is left")
            rows.append(Row(found.name, "", OTHER_OWNER, verdict, nodes=found.nodes))
    return rows


def _may_be(stack: Stack, owner: str) -> bool:
    try:
        return stack.owner == owner
    except ToolkitError:  # a program's stack that is down; its own row tells any other reason
        return True


def _engine(stack: Stack) -> DockerEndpoint:
    return engine_of(stack.name, lambda: stack.owner)


def row_of(stack: Stack) -> Row:
    """Check one stack. An error gives the state unknown, so that the other stacks are still listed."""
    row = Row(stack.name, "")
    try:
        row = replace(row, source=str(stack.source) if stack.is_declared else "")
        if "inventory" not in stack.outputs():
            return row
        access = stack.access()
        inventory, engine = access.inventory, access.inventory.engine
        row = replace(row, topology=inventory.topology, engine=f"{engine.name} {engine.version}", nodes=len(inventory.nodes))
        verdict = diagnose(examine_stack(access))
    except NoStack:
        return row
    except (ToolkitError, DockerException) as error:
        return replace(row, state=StackState.UNKNOWN, verdict=f"unknown: {error!s}")
    return replace(row, state=verdict.state, verdict=verdict.line)


def table(rows: list[Row]) -> Table:
    short = ("stack", "topology", "engine", "nodes")
    shown = new_table(*short, "verdict", "declared in", unwrapped=short, ruled=False)
    for row in rows:
        verdict = Text(row.verdict, style="dim" if row.state in (NOT_UP, OTHER_OWNER) else COLOURS[StackState(row.state)])
        shown.add_row(row.stack, row.topology, row.engine, str(row.nodes or ""), verdict, row.source)
    return shown
