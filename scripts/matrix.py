#!/usr/bin/env -S bash -c 'source "${0%/*}/../env.sh" && exec "${0%/*}/../.venv/bin/python" "$0" "$@"'
"""Measures which topology and policy carries which workload, and writes bench/workloads.md."""

from bench.matrix import main
from topologies.commands._command import run

if __name__ == "__main__":
    run(main)
