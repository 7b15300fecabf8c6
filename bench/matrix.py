"""Measures which topology and policy carries which workload, and writes bench/workloads.md; what `make matrix` does.

It plays the workloads through drills on temporary stacks, which takes about half an hour. --topology, --policy and --drill
measure a part of it again and keep the rest of --results. --careless plays the naive versions instead.

Exit code 0 when every drill gave a result, 20 otherwise. A workload that breaks is a result.
"""

import os
import platform
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated

import typer
import yaml
from pydantic import ValidationError

from bench.matrix_page import POLICIES, Policy, Result, Results, page
from topologies.commands._command import JsonOption
from topologies.commands._output import make_console, print_json
from topologies.commands.drill import new_seed
from topologies.drills.definition import find
from topologies.drills.report.journal import worst_workload_results
from topologies.drills.run_drills import run_unlocked
from topologies.drills.runner import DrillRequest
from topologies.drills.workloads.registry import NAIVE, RECIPES
from topologies.errors import ExitCode, InvalidInput, ToolkitError, Undetermined
from topologies.paths import PROJECT_FOLDER
from topologies.throwaway.stack import throwaway_stack

PAGE = PROJECT_FOLDER / "bench" / "workloads.md"
DRILLS = {
    "sentinel": ("crash-primary", "hang-primary", "isolate-primary", "switchover"),
    "cluster": ("crash-primary", "hang-primary", "isolate-primary", "switchover", "reshard"),
}
SHORT_TIMEOUTS = {
    "sentinel": {"sentinel": {"count": 3, "quorum": 2, "down_after_seconds": 1, "failover_timeout_seconds": 5}},
    "cluster": {"cluster": {"node_timeout_seconds": 2, "full_coverage": False}},
}
"""Shorter than in production, so that the failovers are shorter, too."""
POLICY_NAMES = [policy.name for policy in POLICIES]
HEALTHY_SECONDS = 90


def measure(topology: str, policy: Policy, drills: Sequence[str], workloads: Sequence[str]) -> Iterator[Result]:
    """Every drill on one temporary stack."""
    shipped = yaml.safe_load((PROJECT_FOLDER / "configs" / f"{topology}.yaml").read_text())
    spec = {**shipped, **SHORT_TIMEOUTS[topology], **policy.spec}
    console = make_console(stderr=True)
    with throwaway_stack(spec, "matrix", f"{topology}-{policy.name}", console.print) as stack, TemporaryDirectory() as folder:
        for drill in drills:
            request = DrillRequest(
                find(drill), Path(folder), seed=new_seed(), patience_seconds=HEALTHY_SECONDS, check_roles=False,
                workloads=tuple(workloads),
            )  # fmt: skip
            try:
                journal = run_unlocked(stack.access, request, lambda _line: None)
            except ToolkitError as error:  # the results of the other drills are kept, and the exit code is 20
                console.print(f"  {drill}: refused: {error!s}")
                continue
            if journal.interrupted:
                raise KeyboardInterrupt
            console.print(f"  {drill}: {journal.result}: {journal.summary}")
            for found, _ in worst_workload_results(journal.repetitions):
                yield Result(
                    topology=topology, policy=policy.name, drill=drill, workload=found.name, verdict=found.verdict,
                    sentence=found.sentence, figures=found.figures, date=datetime.now(UTC).date().isoformat(),
                )  # fmt: skip


def read_results(file: Path) -> Results | None:
    try:
        return Results.model_validate_json(file.read_text(encoding="utf-8"))
    except FileNotFoundError:
        return None
    except (OSError, ValidationError) as error:
        raise InvalidInput(f"--results {file} cannot be read: {error}; remove it and measure again") from None


def chosen(option: str, names: str, known: Sequence[str]) -> list[str]:
    """Names from an option; raises InvalidInput for an unknown one."""
    found = [name for name in names.split(",") if name]
    if not found or set(found) - set(known):
        raise InvalidInput(f"--{option} is {names!r}; choose from {','.join(known)}")
    return found


def main(
    as_json: JsonOption = False,
    topology: Annotated[str, typer.Option(metavar="T,...", help="Topologies to measure.")] = ",".join(DRILLS),
    policy: Annotated[str, typer.Option(metavar="P,...", help="Policies to measure.")] = ",".join(POLICY_NAMES),
    drill: Annotated[str, typer.Option(metavar="D,...", help="Drills to run.")] = ",".join(DRILLS["cluster"]),
    results: Annotated[Path, typer.Option(metavar="FILE", help="Where the results are kept.")] = Path("reports/matrix.json"),
    again: Annotated[bool, typer.Option("--again", help="Only write the page again from --results.")] = False,
    careless: Annotated[bool, typer.Option("--careless", help="Play the naive versions instead.")] = False,
) -> ExitCode:
    """Measure which topology and policy carries which workload."""
    measured = read_results(results)
    topologies = chosen("topology", topology, list(DRILLS))
    policies = chosen("policy", policy, POLICY_NAMES)
    drills = chosen("drill", drill, DRILLS["cluster"])
    expected = 0
    newer: list[Result] = []
    if not again:
        workloads = NAIVE if careless else RECIPES
        for name in topologies:
            fitting = [one for one in DRILLS[name] if one in drills]
            for one in (one for one in POLICIES if one.name in policies):
                newer += measure(name, one, fitting, workloads)
                expected += len(fitting)
        machine = f"{os.cpu_count()} processors, {platform.machine()}"
        measured = (measured or Results(machine=machine, results=())).updated(newer)
        results.parent.mkdir(parents=True, exist_ok=True)
        results.write_text(measured.model_dump_json(indent=1) + "\n", encoding="utf-8")
    if measured is None:
        raise InvalidInput(f"--results {results} does not exist; measure first: make matrix")
    if not measured.results:
        raise Undetermined(f"no drill gave a result, so {PAGE.name} was left as it is")
    PAGE.write_text(page(measured), encoding="utf-8")
    if as_json:
        print_json(measured.model_dump(mode="json"))
    else:
        make_console().print(f"written: {PAGE.relative_to(PROJECT_FOLDER)}")
    return ExitCode.OK if len({(one.topology, one.policy, one.drill) for one in newer}) == expected else ExitCode.UNKNOWN
