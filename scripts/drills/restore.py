"""Restore a backup while clients write. All writes after the backup are lost, also those of your applications.

usage: python restore.py STACK
"""

import subprocess
import sys
import time

from topologies import open_stack

if len(sys.argv) != 2:
    sys.exit(__doc__)
stack = open_stack(sys.argv[1])

with stack.under_load("restore", max_downtime_seconds=120, max_loss_seconds=120, progress=print) as drill:
    subprocess.run(["redis-topologies", "backup", "create", "--stack", stack.name], check=True)
    time.sleep(3)
    subprocess.run(["redis-topologies", "restore", "--stack", stack.name, "--accept-loss"], check=True)

print(drill.report.summary)
sys.exit(drill.report.exit_code)
