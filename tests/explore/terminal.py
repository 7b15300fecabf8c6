"""Runs commands of the toolkit as a user types them, interrupts them, and reads their advice."""

import contextlib
import json
import os
import re
import shlex
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from tests.advice_reader import CONSENTS, commands_in
from tests.explore.history import Advice, Ran
from tests.explore.sites import PROGRAM, Sites
from tests.live.harness import engine

HANG_SECONDS = 300
OLDER_CONSENTS = re.compile(r"(?<!swarm leave )--(force|takeover|replace)\b")


@dataclass(frozen=True)
class Interruption:
    """`act` gets the command's process group at its sign of progress number `moment`; see `Command.shows_progress_by`."""

    act: Callable[[int], None]
    moment: int
    shows_progress_by: str


def gives_up_data(line: str) -> bool:
    return bool(CONSENTS.search(line) or OLDER_CONSENTS.search(line))


def read_advice(output: str, errors: str) -> tuple[Advice, ...]:
    """The advice in a command's JSON. Where there is none, as in release 0.4.0, it is read from the text."""
    documents = [document for text in (errors.strip().rpartition("\n")[2], output) if (document := json_object(text))]
    for document in documents:
        if "advice" in document:
            steps = document["advice"]
            return tuple(Advice(step["command"], step["gives_up_data"], step.get("when") == "after that") for step in steps)
    remedies = [problem["remedy"] for document in documents for problem in document.get("problems", ())]
    steps = commands_in(*([*remedies, errors] if documents else [errors, output]))
    return tuple(sorted((Advice(step, gives_up_data(step)) for step in steps), key=lambda one: one.gives_up_data))


def json_object(text: str) -> dict:
    try:
        document = json.loads(text)
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}


class Terminal:
    def __init__(self, sites: Sites, log: Callable[[str], None]) -> None:
        self._sites, self._log = sites, log

    def type(self, line: str, interruption: Interruption | None = None) -> tuple[Ran, str]:
        """Run a command line without a shell; returns how it ended, and its standard output."""
        site, (program, *arguments) = self._sites.live, shlex.split(line)
        command = [*PROGRAM, *arguments] if program == "redis-topologies" else [program, *arguments]
        self._log(f"$ {line}")
        began = time.monotonic()
        with tempfile.TemporaryDirectory() as folder, self._container_events() as events:
            output, errors = Path(folder, "output"), Path(folder, "errors")
            with output.open("wb") as first, errors.open("wb") as second:
                process = subprocess.Popen(
                    command, cwd=site.folder, env=site.env, stdin=subprocess.DEVNULL, stdout=first, stderr=second,
                    start_new_session=True,
                )  # fmt: skip

            def progress() -> int:
                if interruption.shows_progress_by == "containers":
                    return len(events)
                return output.read_bytes().count(b"\n") + errors.read_bytes().count(b"\n")

            code, was_interrupted = _watch(process, interruption, progress)
            printed, complained = output.read_text(errors="replace"), errors.read_text(errors="replace")
        self._log(f"ended with {code}" + (f":\n{printed}{complained}".rstrip() if not json_object(printed) else ""))
        advice = read_advice(printed, complained) if code else ()
        ran = Ran(line, code, f"{printed}\n{complained}", advice, gives_up_data(line), time.monotonic() - began)
        return replace(ran, was_interrupted=was_interrupted), printed

    @contextlib.contextmanager
    def _container_events(self) -> Iterator[list[dict]]:
        """A list that grows by each start and end of a container of the live site."""
        stream = engine().api.events(filters={"type": "container", "event": ["start", "die"]}, decode=True)
        name, seen = self._sites.live.name, []

        def collect() -> None:
            for event in stream:
                if name in str(event["Actor"]["Attributes"]):
                    seen.append(event)

        threading.Thread(target=collect, daemon=True).start()
        with contextlib.closing(stream):
            yield seen


def _watch(process: subprocess.Popen, interruption: Interruption | None, progress: Callable[[], int]) -> tuple[int | None, bool]:
    """Wait for the end; returns the exit code, or None after a hang, and whether the interruption came in time."""
    deadline, was_interrupted = time.monotonic() + HANG_SECONDS, False
    try:
        while process.poll() is None and time.monotonic() < deadline:
            if interruption and not was_interrupted and progress() >= interruption.moment:
                interruption.act(process.pid)
                was_interrupted = True
            time.sleep(0.02)
        return process.poll(), was_interrupted
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
