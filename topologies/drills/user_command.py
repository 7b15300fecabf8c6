"""The user's own load: a shell command that runs on this machine while the fault happens. Its exit code is its verdict."""

import contextlib
import os
import signal
import subprocess
import tempfile
import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import IO, Any

from topologies.drills.defaults import COMMAND_TIMEOUT_SECONDS, COMMAND_WARM_UP_SECONDS
from topologies.drills.first_use import FIRST_USE_SECONDS, FirstUse
from topologies.drills.judge.unavailability import ShardWindow
from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.files import COMMAND_LOG
from topologies.drills.report.journal import CommandResult
from topologies.plan.outputs import with_primary
from topologies.servers.application_client import primary_name
from topologies.stack.connection_variables import variables
from topologies.stack.inventory import Access
from topologies.throwaway.isolation import without_connection
from topologies.util.progress import Report
from topologies.util.shell_secrets import redact, secrets_in

STOP_SECONDS = 5.0
CONTROL_SECONDS = 2.0
HEAD_START_SECONDS = 1.0
"""A command may find the new primary this much sooner than the drill's slowest client."""
TAIL_LINES, LINE_CHARACTERS = 20, 500


@dataclass(frozen=True)
class UserCommand:
    """The shell command of `drill run --with`.

    `connection` is the stack's output. The command runs at least `warm_up_seconds` before the fault, and at most
    `timeout_seconds` after the heal.
    """

    line: str
    connection: Mapping[str, Any] = field(repr=False)
    warm_up_seconds: float = COMMAND_WARM_UP_SECONDS
    timeout_seconds: float = COMMAND_TIMEOUT_SECONDS

    def redacted(self, text: str) -> str:
        return redact(text, self._secrets)

    @cached_property
    def _secrets(self) -> tuple[str, ...]:
        return self.connection["password"], *secrets_in(self.line)


def connection_now(connection: Mapping[str, Any], access: Access) -> Mapping[str, Any]:
    """Point the connection at the current primary. Only replication without an endpoint needs this."""
    is_direct = access.inventory.topology == "replication" and not access.inventory.declared.endpoint
    return with_primary(connection, access.inventory, primary_name(access)) if is_direct else connection


def judge_command(exit_code: int, was_stopped: bool, saw_fault: bool, has_connected: bool) -> tuple[Verdict, str]:
    """Return the command's verdict and the sentence for the report. `exit_code` is negative for a signal. Pure."""
    ended = f"exited with code {exit_code}" if exit_code >= 0 else f"was ended by signal {-exit_code}"
    if not saw_fault:
        return Verdict.UNKNOWN, f"your command {ended} before the fault, so it proves nothing"
    if exit_code == 0 and not has_connected:
        return (
            Verdict.UNKNOWN,
            "your command was not seen to use Redis before the fault; if it is slow, raise --with-warm-up",
        )
    if exit_code == 0:
        return Verdict.TRUE, "your command ran through the fault and exited with code 0"
    if was_stopped:
        return Verdict.UNKNOWN, "your command did not end within --with-timeout; let it end by itself, or exit with 0 on SIGTERM"
    return Verdict.FALSE, f"your command {ended}"


def unless_ended_early(result: CommandResult, windows: Iterable[ShardWindow]) -> CommandResult:
    """A command has not passed if it ended before the longest outage did. Pure."""
    outages = [(start, end) for window in windows for start, end in window.outages if end is not None]
    if result.verdict is not Verdict.TRUE or result.seconds_after_fault is None or not outages:
        return result
    _, end = max(outages, key=lambda outage: outage[1] - outage[0])
    early = end - result.seconds_after_fault
    if early <= HEAD_START_SECONDS:
        return result
    sentence = f"your command exited with code 0, but {early:.1f} s before writes were back; let it run longer"
    return result.model_copy(update={"verdict": Verdict.UNKNOWN, "sentence": sentence})


class RunningCommand:
    def __init__(self, command: UserCommand, environment: Mapping[str, str], output: IO[bytes]) -> None:
        self._command, self._output = command, output
        self._has_connected = False
        self._began = self._ended = time.time()
        self._process = subprocess.Popen(  # noqa: S602 - the user's own shell line
            command.line, shell=True, env=environment, stdin=subprocess.DEVNULL, stdout=output,
            stderr=subprocess.STDOUT, start_new_session=True,
        )  # fmt: skip
        self._waiter = threading.Thread(target=self._note_end, daemon=True)
        self._waiter.start()

    def _note_end(self) -> None:
        self._process.wait()
        self._ended = time.time()

    def wait_for_first_use(self, first_use: FirstUse) -> None:
        seconds = max(FIRST_USE_SECONDS, self._command.warm_up_seconds)
        self._has_connected = first_use.wait(self._waiter.is_alive, seconds, session=self._process.pid)

    @property
    def warm_up_left(self) -> float:
        return max(0.0, self._began + self._command.warm_up_seconds - time.time())

    def result(self, repetition: int, fault_time: float, directory: Path) -> CommandResult:
        """Wait for the end, and append the output to the report's log. `fault_time` is a Unix time."""
        self._waiter.join(self._command.timeout_seconds)
        was_stopped = self._waiter.is_alive()
        self.stop()
        code = self._process.returncode
        verdict, sentence = judge_command(code, was_stopped, self._ended > fault_time, self._has_connected)
        return CommandResult(
            repetition=repetition, command=self._command.redacted(self._command.line), exit_code=code, verdict=verdict,
            seconds=round(self._ended - self._began, 3), sentence=sentence, last_lines=self._save_output(directory / COMMAND_LOG),
            seconds_after_fault=round(self._ended - fault_time, 3),
        )  # fmt: skip

    def stop(self) -> None:
        """End the command and everything that it started."""
        for number in (signal.SIGTERM, signal.SIGKILL):
            with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS refuses a group of zombies
                os.killpg(self._process.pid, number)
            self._waiter.join(STOP_SECONDS)

    def _save_output(self, path: Path) -> tuple[str, ...]:
        tail: deque[str] = deque(maxlen=TAIL_LINES)
        self._output.seek(0)
        with path.open("a", encoding="utf-8") as log:
            for raw in self._output:
                line = self._command.redacted(raw.decode(errors="replace"))
                log.write(line)
                tail.append(line.rstrip()[:LINE_CHARACTERS])
        return tuple(tail)


@contextlib.contextmanager
def running(command: UserCommand) -> Iterator[RunningCommand]:
    """Run the command with REDIS_URL and related variables, and stop it when the block exits."""
    with tempfile.TemporaryFile() as output, tempfile.NamedTemporaryFile("w", suffix=".crt") as ca_file:
        environment = without_connection(os.environ) | variables(command.connection, "host")
        if ca := command.connection.get("ca"):
            ca_file.write(ca)
            ca_file.flush()
            environment["REDIS_CA_FILE"] = ca_file.name
        process = RunningCommand(command, environment, output)
        try:
            yield process
        finally:
            process.stop()


@contextlib.contextmanager
def connected(command: UserCommand, access: Access, report: Report) -> Iterator[RunningCommand]:
    """Like `running`, but wait until the command uses the stack. The drill's own clients must not have begun."""
    first_use = FirstUse(access, CONTROL_SECONDS)
    with running(command) as process:
        report("waiting for your command to use Redis")
        process.wait_for_first_use(first_use)
        yield process
