"""Starts a client process, in a container or on this machine, and keeps its history as it comes."""

import base64
import contextlib
import json
import os
import queue
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from types import TracebackType
from typing import Any, Self

from topologies.docker.containers.container_code import bootstrap, pack
from topologies.drills.load.client_containers import ClientContainer, StartedContainer
from topologies.errors import ToolkitError

READY_SECONDS = 30.0
CLOCK_ROUNDS = 9
PIPE_BYTES = 1 << 16
KILLED = (-9, 137)
"""Exit codes of a killed process, and of its container."""
EXIT_SECONDS = 1.0
CLIENTS = "topologies.drills.load.client_agent"
WORKLOADS = "topologies.drills.load.workload_agent"
WATCHER = "topologies.drills.load.role_watcher"
SLOW_CONSUMERS = "topologies.drills.load.slow_consumer"
"""Modules whose `main` runs in client processes."""

LIMITS = ("limits", "deprecated", "wrapt", "packaging")
POSTGRES = ("pg8000", "scramp", "asn1crypto", "dateutil")
"""Libraries that some workloads need and the client image does not have. They are sent along from this environment, without their
compiled parts, which are optional."""


class LoadFailed(ToolkitError):
    """A client process did not start, died, or its history could not be kept."""


class ClientProcess:
    """A process that takes commands on standard input, answers on standard error, and writes history to standard output.

    `keep` takes whole lines of history. An OSError that it raises (disk full) ends the process, and `failure` says so.
    """

    def __init__(self, command: Sequence[str], module: str, keep: Callable[[bytes], object], name: str) -> None:
        self.name = name
        self.failure: str | None = None
        self._keep = keep
        self._answers: queue.Queue[dict[str, Any] | None] = queue.Queue()
        self._messages: deque[str] = deque(maxlen=20)
        self._process = subprocess.Popen(
            [*command, bootstrap(module)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,  # Ctrl-C is for the drill, which then stops the load itself
        )
        self._threads = [threading.Thread(target=job, daemon=True) for job in (self._read_history, self._read_answers)]
        for thread in self._threads:
            thread.start()

    def send(self, line: bytes) -> None:
        """Send one line; raises LoadFailed if nobody reads it."""
        assert self._process.stdin is not None  # noqa: S101 - opened as a pipe
        try:
            view = memoryview(line + b"\n")
            while view:
                view = view[self._process.stdin.write(view) :]
        except OSError, ValueError:  # ValueError: closed before
            raise LoadFailed(f"{self.name} ended: {self._last_message}") from None

    def wait_answer(self, seconds: float) -> dict[str, Any]:
        """The next answer; raises LoadFailed if there is none within `seconds`."""
        try:
            answer = self._answers.get(timeout=seconds)
        except queue.Empty:
            raise LoadFailed(f"{self.name} did not answer within {seconds:g} s; {self._last_message}") from None
        if answer is None:
            self._answers.put(None)
            raise LoadFailed(f"{self.name} ended: {self._last_message}")
        return answer

    def ask(self, do: str, within: float = 15.0, **arguments: Any) -> dict[str, Any]:
        """Send a command and wait for its answer, for at most `within` seconds."""
        self.send(json.dumps({"do": do, **arguments}).encode())
        return self.wait_answer(within)

    @property
    def exit_code(self) -> int | None:
        return self._process.poll()

    @property
    def _last_message(self) -> str:
        killed = "killed, as happens when memory is short" if self._process.poll() in KILLED else ""
        return self.failure or "; ".join(self._messages) or killed or "without a message"

    def _read_history(self) -> None:
        assert self._process.stdout is not None  # noqa: S101 - opened as a pipe
        source = self._process.stdout.fileno()
        rest = b""
        while data := os.read(source, PIPE_BYTES):
            if self.failure is not None:
                continue  # keep reading, so that the process can end
            whole, newline, rest = (rest + data).rpartition(b"\n")
            if newline:
                try:
                    self._keep(whole + newline)
                except OSError as error:
                    self.failure = f"the history cannot be written: {error.strerror}"
                    self._process.kill()

    def _read_answers(self) -> None:
        assert self._process.stderr is not None  # noqa: S101 - opened as a pipe
        for line in self._process.stderr:
            try:
                answer = json.loads(line)
            except ValueError:
                self._messages.append(line.decode(errors="replace").strip())
                continue
            if isinstance(answer, dict):
                self._answers.put(answer)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(EXIT_SECONDS)
        self._answers.put(None)

    def close(self, seconds: float = 5.0) -> None:
        """End the process, and keep what it still had to send."""
        with contextlib.suppress(LoadFailed):
            self.send(b'{"do": "quit"}')
        with contextlib.suppress(OSError):
            assert self._process.stdin is not None  # noqa: S101 - opened as a pipe
            self._process.stdin.close()
        try:
            self._process.wait(seconds)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        for thread in self._threads:
            thread.join(seconds)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()


def start_process(
    settings: Mapping[str, Any], keep: Callable[[bytes], object], container: ClientContainer | StartedContainer | None,
    module: str = CLIENTS, name: str = "the load",
) -> ClientProcess:  # fmt: skip
    """Start a client process (on this machine if there is no `container`) and wait until it is ready for commands."""
    libraries: tuple[str, ...] = LIMITS if "limiter-limits" in settings.get("workloads", ()) else ()
    libraries += POSTGRES if settings.get("origin_url") else ()
    code = base64.b64encode(pack(module, libraries))
    process = ClientProcess(container.command() if container else [sys.executable, "-P", "-c"], module, keep, name)
    try:
        process.send(code)
        process.send(json.dumps(settings).encode())
        process.wait_answer(READY_SECONDS)
    except BaseException:
        process.close()
        raise
    return process


@dataclass(frozen=True)
class HistoryClock:
    """The clock of the history, read from this machine. Readings are off by at most `error` nanoseconds.

    `offset` leads from the local monotonic clock to that of the clients, `origin` is the reading there that counts as 0.
    """

    offset: int
    error: int
    origin: int

    def now(self) -> int:
        return time.monotonic_ns() + self.offset - self.origin


def synchronise(process: ClientProcess) -> HistoryClock:
    """The clock of a process, from the fastest of several rounds. Its time counts from now."""
    rounds = []
    for _ in range(CLOCK_ROUNDS):
        before = time.monotonic_ns()
        there = process.ask("clock")["now"]
        after = time.monotonic_ns()
        rounds.append(((after - before) // 2, there - (before + after) // 2))
    error, offset = min(rounds)
    return HistoryClock(offset, error, time.monotonic_ns() + offset)
