#!/usr/bin/env -S bash -c 'source "${0%/*}/../env.sh" && exec "${0%/*}/../.venv/bin/python" "$0" "$@"'
"""Moves the writes to a standby at a second site, planned and without loss; --accept-loss when the other site is lost."""

from topologies.commands._command import run
from topologies.commands.promote import main

if __name__ == "__main__":
    run(main)
