"""Lets a library call clean up when its process is told to end. Commands set their own handlers (`commands/_signals.py`).

Only the main thread can handle signals, so in any other thread these blocks change nothing.
"""

import signal
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from types import FrameType

from topologies.util.hangup import leave_terminal

TERMINATION = (signal.SIGTERM, signal.SIGHUP)


@contextmanager
def termination_as_interrupt() -> Iterator[None]:
    """Make SIGTERM and SIGHUP raise KeyboardInterrupt, unless the program handles or ignores them itself."""
    unhandled = [number for number in TERMINATION if signal.getsignal(number) is signal.SIG_DFL]
    with _handled(unhandled, _interrupt):
        yield


@contextmanager
def uninterrupted() -> Iterator[None]:
    """Delay Ctrl-C, SIGTERM and SIGHUP until the block has ended. CI systems and `timeout` send several in a row."""
    received: list[int] = []

    def delay(number: int, _frame: FrameType | None) -> None:
        if number == signal.SIGHUP:
            leave_terminal()
        received.append(number)

    # None stands for a handler that was not set from Python, and that cannot be put back.
    numbers = [number for number in (signal.SIGINT, *TERMINATION) if signal.getsignal(number) not in (signal.SIG_IGN, None)]
    try:
        with _handled(numbers, delay):
            yield
    finally:
        if received:
            signal.raise_signal(received[0])


def _interrupt(number: int, _frame: FrameType | None) -> None:
    if number == signal.SIGHUP:
        leave_terminal()
    raise KeyboardInterrupt


@contextmanager
def _handled(numbers: Iterable[int], handler: Callable[[int, FrameType | None], None]) -> Iterator[None]:
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    former = {number: signal.signal(number, handler) for number in numbers}
    try:
        yield
    finally:
        for number, former_handler in former.items():
            signal.signal(number, former_handler)
