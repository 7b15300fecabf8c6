"""Turns on the machine. Live tests run side by side, but a test of time limits runs alone, and monitoring serves one test."""

import fcntl
import os
from pathlib import Path

TESTS = Path(__file__).resolve().parent
ENTRANCE, MACHINE = TESTS / "live", TESTS
"""What is locked. Everybody passes the entrance first, so that nobody overtakes a test that waits to be alone."""
MONITORING = ENTRANCE / "monitoring"


def take_monitoring() -> int:
    """Wait until no other test uses monitoring. Call it before `take_turn`, so that the waiting keeps nobody else out."""
    turn = os.open(MONITORING, os.O_RDONLY)
    fcntl.flock(turn, fcntl.LOCK_EX)
    return turn


def take_turn(alone: bool) -> int:
    """Wait for a turn, which lasts until the file descriptor that is returned is closed."""
    entrance = os.open(ENTRANCE, os.O_RDONLY)
    try:
        fcntl.flock(entrance, fcntl.LOCK_EX)
        turn = os.open(MACHINE, os.O_RDONLY)
        fcntl.flock(turn, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
        return turn
    finally:
        os.close(entrance)
