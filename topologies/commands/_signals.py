"""What Ctrl-C, SIGTERM and a closed terminal do before, during and after a command.

Python raises KeyboardInterrupt at any line, so it is allowed only while the caller is there to catch it.
"""

import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType

lazy from topologies.util.hangup import leave_terminal

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
FINALIZER_SECONDS = 0.01


def end_at_once_on_signals() -> None:
    """For the time before a command, when there is nothing to clean up or report."""
    _handle(signal.SIG_DFL, *SIGNALS)


@contextmanager
def interruptible() -> Iterator[None]:
    """Within the block, a signal raises KeyboardInterrupt, so that the command cleans up. Afterwards, it raises nothing."""
    try:
        sys.unraisablehook = _repeat_lost_interrupt
        _handle(signal.default_int_handler, signal.SIGINT)
        _handle(_interrupt, signal.SIGTERM, signal.SIGHUP)
        yield
    finally:
        _handle(_let_finish, *SIGNALS)


def _handle(handler: Callable[[int, FrameType | None], object] | signal.Handlers, *numbers: int) -> None:
    for number in numbers:
        if signal.getsignal(number) is not signal.SIG_IGN:  # respect `nohup`
            signal.signal(number, handler)


def _interrupt(number: int, _frame: FrameType | None) -> None:
    if number == signal.SIGHUP:
        _hang_up()
    raise KeyboardInterrupt


def _repeat_lost_interrupt(lost: "sys.UnraisableHookArgs") -> None:
    """Python prints and drops what a finalizer raises. So an interrupt that has hit one is sent again when that has ended."""
    if issubclass(lost.exc_type, KeyboardInterrupt):
        threading.Timer(FINALIZER_SECONDS, signal.pthread_kill, (threading.get_ident(), signal.SIGTERM)).start()
    else:
        sys.__unraisablehook__(lost)


def _let_finish(number: int, _frame: FrameType | None) -> None:
    """The outcome is known, so it is still reported and the exit handlers run. If they hang, the next signal ends the process."""
    if number == signal.SIGHUP:
        _hang_up()
    else:
        signal.signal(number, signal.SIG_DFL)


def _hang_up() -> None:
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # it comes twice: from the shell, and when the shell exits
    leave_terminal()
