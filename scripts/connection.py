#!/usr/bin/env -S bash -c 'source "${0%/*}/../env.sh" && exec "${0%/*}/../.venv/bin/python" "$0" "$@"'
"""Shows how applications connect to a running stack: for people, as a URL, as environment variables or as JSON."""

from topologies.commands._command import run
from topologies.commands.connection import main

if __name__ == "__main__":
    run(main)
