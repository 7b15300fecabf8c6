"""`redis-topologies migrate` as its users run it."""

import sys

from tests.live.harness import Result, Stack, run

PASSWORD = "of the compose file"


def migrate(stack: Stack, command: str, *options: str, password: str = PASSWORD) -> Result:
    """Run a command for a stack; the password is in the environment."""
    env = stack.env | {"REDIS_SOURCE_PASSWORD": password}
    return run([sys.executable, "scripts/migrate.py", command, "--to", stack.name, *options], env, 300)
