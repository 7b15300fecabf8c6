"""Shared by all connections: addresses, time-outs and retries."""

import json
import os
import random
import time
from collections.abc import Callable
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.exceptions import AuthorizationError, RedisClusterException
from redis.retry import Retry

connection = json.loads(Path(os.environ.get("CONNECTION", "connection.json")).read_text())
# inside: in the stack's Docker network; host: on the machine where the nodes' ports are published
side = connection[os.environ.get("PLACE", "inside")]
timing = connection["timing"]

settings = {
    "username": connection["username"],
    "password": connection["password"],
    "decode_responses": True,
    "socket_connect_timeout": timing["connect_seconds"],
    "socket_timeout": timing["command_seconds"],
}
if "ca" in connection:  # with `tls` the servers prove who they are by certificates of the stack's own authority
    settings |= {"ssl": True, "ssl_ca_data": connection["ca"]}
no_retry = Retry(NoBackoff(), 0)  # only `patiently` retries

TEMPORARY_ERRORS = ("CLUSTERDOWN", "LOADING", "MASTERDOWN", "NOREPLICAS", "READONLY", "TRYAGAIN")
"""Replies of a server during a failover. It has not executed the command."""


def reachable(host: str, port: int) -> tuple[str, int]:
    """Translate the address that a node announces to one that this process can reach: outside the network, its published port."""
    mapped = side.get("address_remap", {}).get(f"{host}:{port}", f"{host}:{port}")
    outer, _, published = mapped.rpartition(":")
    return outer, int(published)


def patiently[T](call: Callable[[], T], seconds: float = timing["patience_seconds"]) -> T:
    """Repeat `call` until it succeeds, by default for as long as a failover may take; then raise its last error.

    It may be executed twice, because the lost reply may have been a success.
    """
    deadline = time.monotonic() + seconds
    while True:
        try:
            return call()
        except (redis.RedisError, RedisClusterException) as error:  # the second is no RedisError: no node of a cluster answers
            if not is_temporary(error) or time.monotonic() >= deadline:
                raise
        time.sleep(random.uniform(0.05, 0.25))  # noqa: S311 - so that not all clients return at the same moment


def is_temporary(error: Exception) -> bool:
    """Whether the same call may succeed a moment later."""
    if isinstance(error, redis.AuthenticationError | AuthorizationError):
        return False
    if isinstance(error, redis.ResponseError):
        code = getattr(error, "status_code", None) or str(error).partition(" ")[0]
        return code in TEMPORARY_ERRORS
    return isinstance(error, redis.ConnectionError | redis.TimeoutError | RedisClusterException)
