"""Samples when the keys of a shard expire, so that a restore can tell how many are left before it loads them."""

import logging
import math
from collections.abc import Sequence
from typing import Any

import redis

from topologies.backup.repository.manifest import EXPIRY_STEPS
from topologies.servers.node_connections import node_client
from topologies.stack.inventory import Access, NodeEntry

SAMPLES = 200
NO_EXPIRY, NO_KEY = -1, -2
"""Replies of EXPIRETIME."""

log = logging.getLogger(__name__)


def sample_expiries(access: Access, node: NodeEntry, user: str) -> tuple[int, ...] | None:
    """The value of `ShardRecord.expiries`. None if the node does not answer: a backup must not fail for this estimate."""
    try:
        with node_client(access, node, user, single_connection_client=True) as client:
            return expiry_steps(_sample(client))
    except (redis.RedisError, OSError) as error:
        log.info("the expiries of %s are unknown: %s", node.name, error)
        return None


def _sample(client: Any) -> list[int]:
    """The expiries of random keys. Each database has its share."""
    databases = client.info("keyspace")
    if not any(counts["expires"] for counts in databases.values()):
        return []
    total = sum(counts["keys"] for counts in databases.values())
    expiries = []
    for name, counts in databases.items():
        client.select(int(name.removeprefix("db")))
        for _ in range(round(SAMPLES * counts["keys"] / total)):
            key = client.randomkey()
            if key is not None:
                expiries.append(client.expiretime(key))
    return [expiry for expiry in expiries if expiry != NO_KEY]


def expiry_steps(sample: Sequence[int]) -> tuple[int, ...]:
    """The time at which each further 1/EXPIRY_STEPS of a sample has expired. Pure."""
    expiring = sorted(expiry for expiry in sample if expiry != NO_EXPIRY)
    steps = []
    for step in range(1, EXPIRY_STEPS + 1):
        count = math.ceil(step * len(sample) / EXPIRY_STEPS)
        if 0 < count <= len(expiring):
            steps.append(expiring[count - 1])
    return tuple(steps)
