"""The command line: one module for each command."""

import gc

gc.set_threshold(50_000)  # at the default, collecting takes a sixth of a command's start
