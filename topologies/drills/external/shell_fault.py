"""A fault that the user's own shell commands inject and heal."""

import contextlib
import os
import signal
import subprocess
import tempfile
from collections.abc import Iterable
from typing import IO

from topologies.drills.faults.fault_failed import FaultFailed
from topologies.util.shell_secrets import redact, secrets_in

HEAL_SECONDS = 300.0
STOP_SECONDS = 5.0
LAST_CHARACTERS = 300
HEALER = 'read -r _; exec sh -c "$1" </dev/null'
"""Runs the heal after a line of input, or when the input ends. It ends even if the drill is killed with SIGKILL."""
INJECTOR = 'sh -c "$1" </dev/null; exit'
"""Keeps its own input open while the command runs, but does not pass it on to processes that the command leaves behind."""


class ShellFault:
    """Both commands run in sessions of their own, so Ctrl-C reaches only the drill. No sentence shows a password."""

    def __init__(self, inject: str, heal: str | None, *, passwords: Iterable[str]) -> None:
        self._inject_line = inject
        self._heal_line = heal
        self._secrets = [*passwords, *secrets_in(inject), *secrets_in(heal or "")]
        self._files = contextlib.ExitStack()
        self._healer: subprocess.Popen[bytes] | None = None
        self._heal_output: IO[bytes] | None = None
        self.has_failed = False
        """Whether the command that injects the fault has exited with an error."""

    def inject(self) -> str:
        # The injector holds the healer's input open too, so the heal of a killed drill cannot overtake it.
        trigger = self._start_healer()
        with tempfile.TemporaryFile() as output:
            process = subprocess.Popen(
                ["sh", "-c", INJECTOR, "sh", self._inject_line],
                stdin=trigger or subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
            try:
                code = process.wait()
            except BaseException:
                _stop(process)
                raise
            self.has_failed = code != 0
            return self._outcome(self._inject_line, code, output)

    def _start_healer(self) -> IO[bytes] | None:
        if self._heal_line is None:
            return None
        self._heal_output = self._files.enter_context(tempfile.TemporaryFile())  # noqa: SIM115 - `heal` closes it
        self._healer = subprocess.Popen(
            ["sh", "-c", HEALER, "sh", self._heal_line],
            stdin=subprocess.PIPE,
            stdout=self._heal_output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            bufsize=0,
        )
        return self._healer.stdin

    def heal(self) -> str | None:
        """Run the heal, if there is one that has not run. Raises FaultFailed."""
        healer = self._healer
        if healer is None or self._heal_line is None or self._heal_output is None:
            return None
        self._healer = None
        with self._files:
            try:
                healer.communicate(b"\n", timeout=HEAL_SECONDS)
            except subprocess.TimeoutExpired:
                raise FaultFailed(self._redact(f"`{self._heal_line}` still runs after {HEAL_SECONDS:g} s")) from None
            outcome = self._outcome(self._heal_line, healer.returncode, self._heal_output)
        if healer.returncode != 0:
            raise FaultFailed(outcome)
        return outcome

    def _redact(self, text: str) -> str:
        return redact(text, self._secrets)

    def _outcome(self, line: str, code: int, output: IO[bytes]) -> str:
        output.seek(0)
        printed = self._redact(output.read().decode(errors="replace"))
        words = "".join(letter if letter.isprintable() else " " for letter in printed).split()
        last = " ".join(words)[-LAST_CHARACTERS:]
        ended = f"exited with code {code}" if code >= 0 else f"was ended by signal {-code}"
        return f"`{self._redact(line)}` {ended}" + (f" and printed: {last}" if last else "")


def _stop(process: "subprocess.Popen[bytes]") -> None:
    """End a command and all that it has started, so that it injects nothing after the heal."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS refuses a group of zombies
            os.killpg(process.pid, number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECONDS)
