"""The moving bar at a terminal, beside output that goes to a pipe."""

import os
import pty
import subprocess
import sys
from contextlib import suppress

import pytest

PROGRAM = """
from topologies.commands._working import moving_bar
with moving_bar():
    pass
print("the answer")
"""
HIDE_CURSOR = b"\x1b[?25l"


@pytest.mark.parametrize(("kind", "has_bar"), [("xterm", True), ("dumb", False)])
def test_the_bar_stays_out_of_the_answer_and_never_hides_the_cursor(kind, has_bar):
    screen, terminal = pty.openpty()
    answer = subprocess.check_output([sys.executable, "-c", PROGRAM], stderr=terminal, env={"TERM": kind})
    os.close(terminal)
    shown = b""
    with suppress(OSError):  # Linux reports the end of a terminal as an error
        while part := os.read(screen, 4096):
            shown += part
    os.close(screen)
    assert answer == b"the answer\n"
    assert (b"0:00:0" in shown) if has_bar else (shown == b"")
    assert HIDE_CURSOR not in shown
