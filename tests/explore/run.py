"""Generates scenarios, plays them, and reports what the judges find. See tests/explore/README.md.

usage: python -m tests.explore.run [FILE…] [--seed N] [--count N] [--only DIMENSION=VALUE,…] [--release COMMIT] [--shrink TRIES]
"""

import contextlib
import multiprocessing
import os
import random
import shutil
import subprocess
import tempfile
import time
import traceback
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count as numbers
from itertools import islice
from pathlib import Path
from typing import Annotated

import typer

from tests.explore import disks
from tests.explore.judges import excused, judge
from tests.explore.pairs import choices, coverage, restricted
from tests.explore.play import play
from tests.explore.results import Outcome, claim, exit_code_of, saved_outcome, summary
from tests.explore.scenario import Scenario
from tests.explore.session import NotPlayed
from tests.explore.shrink import shrink
from tests.live import sweep
from tests.live.harness import ROOT
from tests.release.run import git
from tests.soak.run import report_folder
from topologies.commands._command import run as run_command
from topologies.errors import ExitCode, UsageError
from topologies.servers.connect import connect_as_application


@dataclass(frozen=True)
class Release:
    """`folder` has the package `topologies`."""

    name: str
    folder: Path


THIS_CHECKOUT = Release("this checkout", ROOT)


@contextlib.contextmanager
def release_of(commit: str | None) -> Iterator[Release]:
    if commit is None:
        yield THIS_CHECKOUT
        return
    try:
        name = git("rev-parse", "--short=8", f"{commit}^{{commit}}")
    except subprocess.CalledProcessError:
        raise UsageError(f"--release: this clone has no commit {commit}") from None
    with tempfile.TemporaryDirectory(prefix="release-") as folder:
        git("archive", f"--output={folder}/package.tar", name, "topologies")
        subprocess.run(["tar", "--extract", "--file=package.tar"], cwd=folder, check=True)
        yield Release(name, Path(folder))


def outcome_of(scenario: Scenario, release: Release, folder: Path) -> Outcome:
    """Play and judge a scenario. `folder` gets its file, with the findings as comments, and its logs."""
    began, history, unknown = time.monotonic(), [], ""
    folder.mkdir(parents=True, exist_ok=True)
    for log in folder.glob("*.log"):  # of a run that was stopped
        log.unlink()
    try:
        history = play(scenario, release.folder, folder)
    except Exception as error:  # one scenario that cannot be played must not end a search of hours
        unknown = f"{type(error).__name__}: {error}"
        history = error.history if isinstance(error, NotPlayed) else []
        (folder / "traceback.log").write_text(traceback.format_exc())
    findings = tuple(judge(history))
    comments = "".join(f"# {' '.join(str(finding).split())}\n" for finding in findings)
    (folder / "scenario.yaml").write_text(comments + scenario.text)
    return Outcome(scenario.text, release.name, round(time.monotonic() - began, 1), findings, unknown, tuple(excused(history)))


def shrink_failure(scenario: Scenario, failure: Outcome, release: Release, folder: Path, most_tries: int) -> None:
    """Write `shrunk.yaml`: the smallest scenario found that has the first finding's kind."""
    kind, tries = failure.findings[0].kind, numbers(1)
    shutil.copy(folder / "scenario.yaml", folder / "shrunk.yaml")

    def still_fails(candidate: Scenario) -> bool:
        place = folder / f"shrink-{next(tries)}"
        fails = any(finding.kind == kind for finding in outcome_of(candidate, release, place).findings)
        if fails:
            shutil.copy(place / "scenario.yaml", folder / "shrunk.yaml")
        return fails

    print(f"{folder.name}  shrunk to: {shrink(scenario, still_fails, most_tries)}", flush=True)


def work(scenarios: Mapping[Path, Scenario], release: Release, most_tries: int, deadline: float) -> None:
    """Play the scenarios that have no outcome yet, each in its folder."""
    for folder, scenario in scenarios.items():
        with claim(folder) as is_mine:
            if not is_mine:
                continue
            outcome = outcome_of(scenario, release, folder)
            outcome.save(folder)
            reasons = (f"\n      {' '.join(str(reason).split())}" for reason in (*outcome.findings, outcome.unknown) if reason)
            print(f"{folder.name}  {outcome.word} in {outcome.seconds:.0f} s  {scenario}{''.join(reasons)}", flush=True)
            if outcome.findings and most_tries:
                shrink_failure(scenario, outcome, release, folder, most_tries)
        if time.monotonic() > deadline:
            return


def work_together(jobs: int, *arguments) -> None:
    """Run `work` in several processes. Ctrl-C reaches them too, and they remove their stacks before this returns."""

    def worker(number: int) -> None:
        os.environ.update(PYTEST_XDIST_WORKER=f"gw{number}", PYTEST_XDIST_WORKER_COUNT=str(jobs))  # keeps their subnets apart
        connect_as_application()
        with contextlib.suppress(KeyboardInterrupt):
            work(*arguments)

    workers = [multiprocessing.get_context("fork").Process(target=worker, args=(number,)) for number in range(jobs)]
    with contextlib.ExitStack() as joins:
        for process in workers:
            process.start()
            joins.callback(process.join)
        for process in workers:
            process.join()


def outcomes_of(scenarios: Mapping[Path, Scenario]) -> dict[Path, Outcome]:
    """The outcomes so far. Raises UsageError if the folders belong to another run."""
    outcomes = {folder: outcome for folder in scenarios if (outcome := saved_outcome(folder))}
    for folder, outcome in outcomes.items():
        if outcome.scenario != scenarios[folder].text:
            raise UsageError(f"{folder} is from another seed, --only or generator; use another --seed or --report")
    return outcomes


def filters_of(only: Sequence[str]) -> dict[str, list[str]]:
    return {name: values.split(",") for name, _, values in (word.partition("=") for word in only)}


def main(
    files: Annotated[
        list[Path] | None, typer.Argument(exists=True, help="Play these scenarios instead of generated ones.")
    ] = None,
    seed: Annotated[int | None, typer.Option(help="The same seed gives the same scenarios, and continues its run.")] = None,
    count: Annotated[int, typer.Option(min=1, help="How many scenarios the run has, with those of earlier calls.")] = 100,
    only: Annotated[
        list[str] | None, typer.Option(metavar="DIMENSION=VALUE,…", help="Use only these values; repeatable.")
    ] = None,
    release: Annotated[str | None, typer.Option(metavar="COMMIT", help="Search this commit instead of the checkout.")] = None,
    most_tries: Annotated[int, typer.Option("--shrink", min=0, help="Runs that may be spent on shrinking each failure.")] = 8,
    jobs: Annotated[int, typer.Option(min=1, help="Scenarios at a time.")] = 2,
    minutes: Annotated[float, typer.Option(help="No further scenario begins later.")] = float("inf"),
    report: Annotated[Path | None, typer.Option(help="The folder of the run; default: reports/explore-SEED.")] = None,
) -> ExitCode:
    """Search for faults in combinations of settings, accidents and commands."""
    if os.geteuid() != 0:
        raise UsageError("the search reads and damages the data volumes of its stacks in Docker's folder; run it as root")
    if files:
        report, chosen = report_folder(report, ROOT / "reports" / "explore-files"), {}
        scenarios = {report / f"{place}-{file.stem}": Scenario.read(file.read_text()) for place, file in enumerate(files, 1)}
    else:
        seed = random.SystemRandom().randrange(10_000) if seed is None else seed
        report, domains = report or ROOT / "reports" / f"explore-{seed}", restricted(filters_of(only or ()))
        chosen = {report / f"{place:03}": choice for place, choice in enumerate(islice(choices(seed, domains), count), 1)}
        scenarios = {folder: Scenario.of(choice) for folder, choice in chosen.items()}
    print(f"{len(outcomes_of(scenarios))} of {len(scenarios)} scenarios are done; report in {report}", flush=True)
    try:
        with release_of(release) as searched, tempfile.TemporaryDirectory(prefix="explore-images-") as images:
            os.environ["KEPT_IMAGES"] = images  # copying them to three new hosts would take a third of such a scenario
            work_together(jobs, scenarios, searched, most_tries, time.monotonic() + minutes * 60)
    finally:
        disks.release()
        sweep.main()
        outcomes = outcomes_of(scenarios)
        print(summary(list(outcomes.values())))
        if chosen:
            covered, missing = coverage([chosen[folder] for folder in outcomes if not outcomes[folder].unknown], domains)
            lines = sorted(" ".join(f"{name}={value}" for name, value in sorted(pair)) + "\n" for pair in missing)
            (report / "missing-pairs.txt").write_text("".join(lines))
            print(f"{len(covered):,} of {len(covered | missing):,} pairs are covered; --seed {seed} continues this run")
    return exit_code_of(list(outcomes.values()))


if __name__ == "__main__":
    run_command(main)
