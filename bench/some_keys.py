"""`restore --merge` of 2,500 deleted keys of a million, next to `backup verify`. A client reads and writes during both."""

import json
import math
import os
import time
from itertools import batched
from typing import Any

from bench.backups import COMMAND, backups_of
from bench.client_latency import with_p99
from bench.comparison import Comparison
from bench.pulumi_stack import PulumiStack, pulumi_stack
from topologies.errors import CheckFailed
from topologies.servers.application_client import application_client

KEYS = 1_000_000
DELETED = 2500
VALUE_BYTES = 100
KEYS_PER_TAG = 500
"""Keys with one hash tag are written with one command."""


def compare(rounds: int, scale: float) -> list[Comparison]:
    spec = {"topology": "cluster", "shards": 3, "memory": {"maxmemory": f"{round(256 * max(scale, 1))}mb"}}
    orders = [f"order:{number}" for number in range(DELETED)]
    verified: list[float] = []
    merged: list[float] = []
    verify_p99s: list[float] = []
    merge_p99s: list[float] = []
    with pulumi_stack("keys", spec) as stack, backups_of(stack.access):
        client: Any = application_client(stack.access)
        _fill(client, round(KEYS * scale) - DELETED)
        client.mset_nonatomic({name: os.urandom(VALUE_BYTES) for name in orders})
        _timed(stack, "backup", "create")
        for _ in range(rounds):
            with with_p99(stack.access, verify_p99s):
                verified.append(_timed(stack, "backup", "verify")[0])
            client.delete(*orders)
            with with_p99(stack.access, merge_p99s):
                seconds, result = _timed(stack, "restore", "--match", "order:*", "--merge")
            merged.append(seconds)
            if len(result["added"]) != DELETED or client.exists(*orders) != DELETED:
                raise CheckFailed(f"the merge has added {len(result['added'])} of {DELETED} keys")
        client.close()
    if any(map(math.isnan, merge_p99s)):
        raise CheckFailed("a request of the client has failed during a merge")
    return [
        Comparison("`restore --merge` of 2,500 keys, next to `backup verify`", "s", tuple(merged), tuple(verified), 1.5),
        Comparison("p99 of clients meanwhile", "ms", tuple(merge_p99s), tuple(verify_p99s)),
    ]


def _fill(client: Any, keys: int) -> None:
    for tag, numbers in enumerate(batched(range(keys), KEYS_PER_TAG, strict=False)):
        client.mset({f"item:{{{tag}}}:{number}": os.urandom(VALUE_BYTES) for number in numbers})


def _timed(stack: PulumiStack, *words: str) -> tuple[float, dict[str, Any]]:
    """The seconds that a command takes, and its JSON."""
    began = time.monotonic()
    output = stack.run(str(COMMAND), *words, "--stack", stack.name, "--json")
    return time.monotonic() - began, json.loads(output)
