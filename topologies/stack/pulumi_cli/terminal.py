"""Runs a command on the user's terminal, without ever killing it half-way."""

import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from types import FrameType
from typing import IO, Any

from topologies.errors import ExitCode
from topologies.util.hangup import leave_terminal

_NOT_FOUND = 6
_CANCELLED = 8
"""Exit codes of Pulumi."""


def run_visibly(
    command: Sequence[str],
    folder: Path | None = None,
    environment: Mapping[str, str] | None = None,
    stdout: IO[Any] | None = None,
    handles_hangup: bool = True,
) -> int:
    """Run any command on the user's terminal to its end; returns its exit code, negative when it was interrupted or killed.

    If `stdout` is given, the command's errors go there, too. The command is never killed half-way. Ctrl-C reaches it directly,
    and this process only waits for it to end. SIGTERM and a closed terminal (SIGHUP) are passed on to it as Ctrl-C.
    Unless the command `handles_hangup`, it is started with SIGHUP ignored, because a closed terminal sends that to it, too.
    """
    sys.stdout.flush()
    child: subprocess.Popen[bytes] | None = None
    interrupted = early = False

    def interrupt(number: int, _frame: FrameType | None) -> None:
        nonlocal interrupted, early
        is_repeated, interrupted = interrupted, True
        if number == signal.SIGHUP:
            leave_terminal()
            if is_repeated:  # SIGHUP comes twice, and a second Ctrl-C would end Pulumi in the middle of a step
                return
        if child is None:
            early = True
        elif number != signal.SIGINT:
            child.send_signal(signal.SIGINT)

    # Set before the command starts, so that no signal ends this process alone. Not SIG_IGN: the command would inherit that.
    hang_up = () if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else (signal.SIGHUP,)
    before = {number: signal.signal(number, interrupt) for number in (signal.SIGINT, signal.SIGTERM, *hang_up)}
    try:
        with nullcontext() if handles_hangup else _ignoring_hangup():
            child = subprocess.Popen(command, cwd=folder, env=environment, stdout=stdout, stderr=stdout)
        with child:
            if early:
                child.send_signal(signal.SIGINT)
            code = child.wait()
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
    # Pulumi ends an interrupted update like a failed one.
    return -signal.SIGINT if interrupted and code != 0 else code


@contextmanager
def _ignoring_hangup() -> Iterator[None]:
    """Processes that are started in this block ignore SIGHUP for good."""
    handler = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGHUP, handler)


def exit_code(code: int) -> int:
    """Pulumi's exit code (negative: the signal that ended it) as one of ours."""
    if code == 0:
        return ExitCode.OK
    if code in (_CANCELLED, -signal.SIGINT, -signal.SIGTERM, 128 + signal.SIGINT):
        return ExitCode.INTERRUPTED
    if code == _NOT_FOUND:
        return ExitCode.UNREACHABLE
    return ExitCode.BROKEN
