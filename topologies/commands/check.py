"""Checks spec files, for a pre-commit hook or a pipeline: `redis-topologies check redis/*.yaml`."""

from pathlib import Path
from typing import Annotated

import typer

from topologies.commands._output import make_console
from topologies.errors import ExitCode, InvalidInput
lazy from topologies.commands._spec_file import base_of
lazy from topologies.spec.error_messages import MISSING
lazy from topologies.spec.load import check_document
lazy from topologies.spec.problems import SpecFindings
lazy from topologies.spec.spec_files import read_spec


def main(
    files: Annotated[list[Path], typer.Argument(help="Specs, for example shop.yaml.", show_default=False)],
    allow_warnings: Annotated[
        bool, typer.Option("--allow-warnings", help="Accept what works but may not be intended, such as a weak quorum.")
    ] = False,
) -> ExitCode:
    """Check specs and say what is wrong; touches nothing. Ends with 65 for an invalid spec, 10 for a warning.

    It reads only files. `drift` and `verify` check a running stack, and `doctor` checks this machine.
    """
    console, worst = make_console(stderr=True), ExitCode.OK
    for file in files:
        try:
            document = read_spec(file)
            findings = check_document(document, base=base_of(file)).findings
        except InvalidInput as error:
            console.print(str(error), markup=False)
            worst = ExitCode.INVALID
            continue
        if "topology" not in document.data:
            console.print(f"{file} has no topology, so it is checked as a base that other specs extend", markup=False)
            findings = SpecFindings(tuple(problem for problem in findings.problems if problem.reason != MISSING))
        for finding in (*findings.problems, *findings.warnings):
            console.print(f"{file}: {'warning: ' if finding.is_warning else ''}{finding.located}", markup=False)
        if findings.problems:
            worst = ExitCode.INVALID
        elif findings.warnings and not allow_warnings:
            worst = max(worst, ExitCode.MISSED)
    return worst
