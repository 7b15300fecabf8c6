"""Pulumi program: spec -> plan -> topology -> outputs. Everything else lives in `topologies/`."""

import gc

gc.disable()  # the process is short-lived, and collecting would take a sixth of the imports

from topologies.provision.program import run  # noqa: E402

run()
