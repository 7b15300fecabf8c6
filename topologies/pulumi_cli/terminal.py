"""Runs a command on the user's terminal, without ever killing it half-way."""

import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import FrameType
from typing import IO, Any

from topologies.errors import ExitCode

_NOT_FOUND = 6
_CANCELLED = 8
"""Exit codes of Pulumi."""


def run_visibly(
    command: Sequence[str],
    folder: Path | None = None,
    environment: Mapping[str, str] | None = None,
    stdout: IO[Any] | None = None,
) -> int:
    """Run any command on the user's terminal to its end; returns its exit code, negative when it was interrupted or killed.

    Ctrl-C reaches the command directly, and this process only waits for it to end. SIGTERM reaches this process alone, and is
    passed on as an interruption, like the end of a terminal. The command is never killed half-way.
    """
    sys.stdout.flush()
    child: subprocess.Popen[bytes] | None = None
    interrupted = early = False

    def interrupt(number: int, _frame: FrameType | None) -> None:
        nonlocal interrupted, early
        interrupted = True
        if child is None:
            early = True
        elif number != signal.SIGINT:
            child.send_signal(signal.SIGINT)

    # Set before the command starts, so that no signal ends this process alone. Not SIG_IGN: the command would inherit that.
    hang_up = () if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else (signal.SIGHUP,)
    before = {number: signal.signal(number, interrupt) for number in (signal.SIGINT, signal.SIGTERM, *hang_up)}
    try:
        with subprocess.Popen(command, cwd=folder, env=environment, stdout=stdout) as child:
            if early:
                child.send_signal(signal.SIGINT)
            code = child.wait()
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
    # Pulumi ends an interrupted update like a failed one.
    return -signal.SIGINT if interrupted and code != 0 else code


def exit_code(code: int) -> int:
    """Pulumi's exit code (negative: the signal that ended it) as one of ours."""
    if code == 0:
        return ExitCode.OK
    if code in (_CANCELLED, -signal.SIGINT, -signal.SIGTERM, 128 + signal.SIGINT):
        return ExitCode.INTERRUPTED
    if code == _NOT_FOUND:
        return ExitCode.UNREACHABLE
    return ExitCode.BROKEN
