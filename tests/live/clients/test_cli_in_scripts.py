"""`cli` without a terminal."""

import shlex
import sys

from tests.live.harness import run
from tests.waiting import wait_until

HANG_SECONDS = 30


def test_it_leaves_a_piped_script_its_lines_and_ends_with_its_reader(make):
    stack = make({"topology": "standalone"})
    cli = shlex.join([sys.executable, "scripts/cli.py", "--stack", stack.name])
    script = f"""
        {cli} SET first 1
        printf 2 | {cli} -x SET second
        {cli} MONITOR | head -n 1
        echo MGET first second | {cli}
    """
    assert run(["bash"], stack.env, text=script).ok().output.split() == ["OK", "OK", "OK", "1", "2"]

    def monitors() -> str:
        clients = stack.script("cli", "CLIENT", "LIST").ok().output.splitlines()
        return "\n".join(client for client in clients if "cmd=monitor" in client)

    wait_until("MONITOR to end in the container", monitors, HANG_SECONDS)
