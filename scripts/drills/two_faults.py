"""Crash a replica, and then its primary while the replica is still down.

usage: python two_faults.py [STACK]
"""

import sys
import time

from topologies import open_stack

stack = open_stack(*sys.argv[1:])

with stack.under_load("two-faults", max_downtime_seconds=60, max_loss_seconds=2, progress=print) as drill:
    stack.crash("replica")
    time.sleep(2)
    stack.crash("primary")
    time.sleep(5)

print(drill.report.summary)
sys.exit(drill.report.exit_code)
