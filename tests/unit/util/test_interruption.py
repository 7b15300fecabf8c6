"""Signals end a block of a library call only where it can clean up."""

import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from topologies.util.interruption import termination_as_interrupt, uninterrupted


@pytest.fixture(autouse=True)
def default_handler():
    former = signal.signal(signal.SIGTERM, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGTERM, former)


def test_sigterm_interrupts_the_block_and_ends_the_process_again_afterwards():
    with pytest.raises(KeyboardInterrupt), termination_as_interrupt():
        signal.raise_signal(signal.SIGTERM)
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL


def test_a_handler_of_the_program_stays():
    received = []
    signal.signal(signal.SIGTERM, lambda number, _frame: received.append(number))
    with termination_as_interrupt():
        signal.raise_signal(signal.SIGTERM)
    assert received == [signal.SIGTERM]


def test_signals_wait_for_the_end_of_an_uninterrupted_block():
    steps = []
    with pytest.raises(KeyboardInterrupt), termination_as_interrupt(), uninterrupted():
        signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(signal.SIGTERM)
        steps.append("healed")
    assert steps == ["healed"]


def test_another_thread_runs_the_block_without_handlers():
    def work():
        with termination_as_interrupt(), uninterrupted():
            return signal.getsignal(signal.SIGTERM)

    with ThreadPoolExecutor(1) as pool:
        assert pool.submit(work).result() is signal.SIG_DFL
