"""Runs the release suite. Ctrl-C stops it, and the next call on the same commit continues.

A step that has failed stays failed on that commit: a second try would hide a flaky test.
"""

import argparse
import fcntl
import os
import signal
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import groupby
from pathlib import Path

from tests.release.results import FAILED, NOT_RUN, PASSED, Results
from tests.release.steps import ROOT, WORKERS, Step, marked_steps, run_step
from topologies.errors import ExitCode


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=ROOT, check=True, capture_output=True, text=True).stdout.strip()


def is_at(commit: str) -> bool:
    return git("rev-parse", "HEAD") == commit and not git("status", "--porcelain")


def run_suite(steps: Sequence[Step], folder: Path, must_stop: Callable[[], bool]) -> ExitCode:
    """Run the steps that have no result in `folder` yet, and print the table. A step that ends after a stop does not count."""
    results = Results(folder)

    def work(queue: deque[Step], worker: int) -> None:
        while not must_stop():
            try:
                step = queue.popleft()
            except IndexError:
                return
            result = run_step(step, folder, worker)
            if not must_stop():
                results.record(step.name, result)
                print(results.line(step.name), "" if result.outcome == PASSED else f"(see {step.log(folder)})", flush=True)

    def work_beside_others(monitored: deque[Step], others: deque[Step], worker: int) -> None:
        if worker == 0:  # they take turns, so a second worker would only wait
            work(monitored, worker)
        work(others, worker)

    pending = [step for step in steps if results.of(step.name).outcome == NOT_RUN]
    for is_alone, group in groupby(pending, lambda step: step.is_alone):
        if is_alone:
            work(deque(group), 0)
            continue
        side_by_side = list(group)
        monitored = deque(step for step in side_by_side if step.is_monitored)
        others = deque(step for step in side_by_side if not step.is_monitored)
        with ThreadPoolExecutor(WORKERS) as pool:
            list(pool.map(partial(work_beside_others, monitored, others), range(WORKERS)))

    print(f"\n{results.table([step.name for step in steps])}")
    outcomes = {results.of(step.name).outcome for step in steps}
    return ExitCode.OK if outcomes == {PASSED} else ExitCode.MISSED if FAILED in outcomes else ExitCode.UNKNOWN


def run_release(commit: str) -> ExitCode:
    if not is_at(commit):
        print("the suite proves a commit, and this checkout has changes; commit them (`git status` lists them)", file=sys.stderr)
        return ExitCode.USAGE
    folder, began, interrupted = ROOT / "reports" / "release" / commit[:12], time.monotonic(), threading.Event()
    folder.mkdir(parents=True, exist_ok=True)
    try:
        fcntl.flock(os.open(folder.parent, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        print("the suite is running in this checkout already; wait for it, or stop it with Ctrl-C", file=sys.stderr)
        return ExitCode.BUSY
    steps = sorted(marked_steps("release"), key=lambda step: step.is_alone)
    signal.signal(signal.SIGINT, lambda *_: interrupted.set())  # the steps get it too, and remove their stacks
    print(f"{len(steps)} steps on commit {commit[:12]}; their logs are in {folder}", flush=True)
    code = run_suite(steps, folder, lambda: interrupted.is_set() or not is_at(commit))
    print(f"commit {commit[:12]}; this call took {(time.monotonic() - began) / 60:.0f} minutes")
    if not is_at(commit):
        print("the checkout was changed meanwhile; go back to that commit to continue", file=sys.stderr)
    return ExitCode.INTERRUPTED if interrupted.is_set() else code


def main() -> int:
    argparse.ArgumentParser(description=__doc__).parse_args()
    return run_release(git("rev-parse", "HEAD"))


if __name__ == "__main__":
    sys.exit(main())
