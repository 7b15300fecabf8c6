"""Defaults that the command line and the Python interface share. It imports nothing, so that `--help` can show them at once."""

CLIENTS = 12
RATE = 600.0
"""Requests per second of all clients together."""
KEY_PREFIX = "redis-topologies:drill"
EXTERNAL_TIMEOUT_SECONDS = 60.0
"""How long a drill against any Redis waits for its recovery."""
COMMAND_WARM_UP_SECONDS, COMMAND_TIMEOUT_SECONDS = 2.0, 60.0
"""How long a load of the user runs before the fault, and may run after the heal."""
