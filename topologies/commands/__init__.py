"""The command line: one module for each command."""

import gc

gc.set_threshold(200_000)  # above what the imports allocate; at the default, collecting takes a sixth of a command's start
