"""`status` of 3 shards with a replica each, next to `redis-cli --cluster check` through `docker exec`."""

import os
import subprocess
import sys

from bench.comparison import Comparison
from bench.provisioning import SPEC
from bench.pulumi_stack import pulumi_stack
from bench.usage import Usage, measured, resources, seconds
from topologies.stack.inventory import Access

FLOOR = """
import gc; gc.disable()
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
import docker, redis, rich.table, typer, yaml
from pydantic import BaseModel
gc.freeze()
"""


def compare(rounds: int) -> list[Comparison]:
    """The target is a ratio to the floor, because that to `redis-cli` depends on how fast the machine starts Python."""
    ours: list[Usage] = []
    peer: list[Usage] = []
    floor: list[Usage] = []
    with pulumi_stack("status", SPEC) as stack:
        for _ in range(rounds):
            with measured(peer):
                _check_with_redis_cli(stack.access)
            with measured(ours):
                stack.run(sys.executable, "-m", "topologies.commands", "status", "--stack", stack.name)
            with measured(floor):
                stack.run(sys.executable, "-c", FLOOR)
    return [
        Comparison("status, next to its floor", "s", seconds(ours), seconds(floor), target=1.4),
        Comparison("status, next to redis-cli --cluster check", "s", seconds(ours), seconds(peer)),
        Comparison("floor: importing the libraries", "s", seconds(floor), seconds(peer)),
        *resources("status", ours, peer),
    ]


def _check_with_redis_cli(access: Access) -> None:
    node = access.inventory.data_nodes[0]
    command = [
        "docker", "exec", "-e", "REDISCLI_AUTH", node.container,
        "redis-cli", "--user", "admin", "--cluster", "check", f"{node.address}:{node.port}",
    ]  # fmt: skip
    environment = {**os.environ, "REDISCLI_AUTH": access.credentials.password("admin")}
    subprocess.run(command, env=environment, capture_output=True, check=True)
