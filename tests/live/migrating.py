"""`redis-topologies migrate` as its users run it."""

import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from tests.live.harness import Result, Stack, fresh_name, run

PASSWORD = "of the compose file"


def migrate(stack: Stack, command: str, *options: str, password: str = PASSWORD) -> Result:
    """Run a command for a stack; the password is in the environment."""
    env = stack.env | {"REDIS_SOURCE_PASSWORD": password}
    return run([sys.executable, "scripts/migrate.py", command, "--stack", stack.name, *options], env, 300)


@contextmanager
def beside(stack: Stack, topic: str, spec: Mapping[str, Any]) -> Iterator[Stack]:
    """Another stack in the same Pulumi backend and environment, which is not up yet; removed at the end."""
    name = fresh_name(topic)
    made = Stack(name, stack.folder, stack.folder / f"{name}.yaml", extra_env=dict(stack.extra_env))
    made.write_spec(spec)
    made.note()
    try:
        made.prepare()
        yield made
    finally:
        made.remove()
        made.note_file.unlink(missing_ok=True)
