#!/usr/bin/env -S bash -c 'source "${0%/*}/../env.sh" && exec "${0%/*}/../.venv/bin/python" "$0" "$@"'
"""Makes a replica the primary of its shard, planned and without loss; --accept-loss when the primary is gone."""

from topologies.commands._command import run
from topologies.commands.switchover import main

if __name__ == "__main__":
    run(main)
