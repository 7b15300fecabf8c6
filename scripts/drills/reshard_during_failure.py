"""Crash a primary of a cluster while it gives slots away, and let the reshard finish after the failover.

usage: python reshard_during_failure.py [STACK]
"""

import subprocess
import sys
import time

from topologies import open_stack

stack = open_stack(*sys.argv[1:])
reshard = ["redis-topologies", "reshard", "--stack", stack.name]


def slot_map() -> object:
    with stack.client() as client:
        return {slots: nodes["primary"] for slots, nodes in client.execute_command("CLUSTER SLOTS").items()}


with stack.under_load("reshard-during-failure", max_downtime_seconds=60, max_loss_seconds=1, progress=print) as drill:
    before = slot_map()
    with subprocess.Popen([*reshard, "--weights", "1=0.4", "--way", "keys"]) as moving:
        while slot_map() == before and moving.poll() is None:
            time.sleep(0.02)
        if moving.poll() is not None:
            raise RuntimeError("the reshard ended before the primary could fail")
        stack.crash("primary of shard 1")
        stack.wait_until_healthy()
    if moving.returncode != 0:
        subprocess.run([*reshard, "resume"], check=True)
    subprocess.run(reshard, check=True)  # back to equal shares

print(drill.report.summary)
sys.exit(drill.report.exit_code)
