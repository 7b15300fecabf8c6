#!/usr/bin/env -S bash -c 'source "${0%/*}/../env.sh" && exec "${0%/*}/../.venv/bin/python" "$0" "$@"'
"""Shows the logs of a stack's nodes, merged in order of time."""

from topologies.commands._command import run
from topologies.commands.logs import main

if __name__ == "__main__":
    run(main)
