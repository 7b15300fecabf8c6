"""Settings that turn a failover into a pause instead of an error, for every framework on redis-py. Copy this file."""

# redis-py before 8.2 has no type hints for Sentinel.
# mypy: allow-untyped-calls

import json
import os
import random
import time
from pathlib import Path
from typing import Any

from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import ConnectionError, RedisError, TimeoutError
from redis.retry import Retry
from redis.sentinel import Sentinel, SentinelManagedConnection

connection = json.loads(Path(os.environ.get("CONNECTION", "connection.json")).read_text())  # the stack's output
to, timing = connection["inside"], connection["timing"]


class Patience(Retry):
    """Retries a command for as long as a failover may take. As with any retry, the command may run twice."""

    def __init__(self, seconds: float) -> None:
        super().__init__(NoBackoff(), 0)
        self.seconds = seconds

    def call_with_retry(self, do: Any, fail: Any, is_retryable: Any = None, with_failure_count: bool = False) -> Any:
        deadline, failures = time.monotonic() + self.seconds, 0
        while True:
            try:
                return do()
            except RedisError as error:
                # A new primary refuses writes until enough replicas follow it.
                temporary = isinstance(error, ConnectionError | TimeoutError) or "NOREPLICAS" in str(error)
                if not temporary or time.monotonic() > deadline or (is_retryable and not is_retryable(error)):
                    raise
                failures += 1
                fail(*((error, failures) if with_failure_count else (error,)))
            time.sleep(random.uniform(0.05, 0.25))  # noqa: S311


class CurrentPrimary(SentinelManagedConnection):
    """Asks the sentinels before each attempt. redis-py 8.2 asks only before the first, and retries at the old primary."""

    def send_packed_command(self, command: Any, check_health: bool = True) -> None:
        if not self._sock:
            self.connect()
        super().send_packed_command(command, check_health)


login = {
    "username": connection["username"],
    "password": connection["password"],
    "socket_connect_timeout": timing["connect_seconds"],
    "socket_timeout": timing["command_seconds"],
}
sentinels = [tuple(address) for address in to["sentinels"]]
patient: dict[str, Any] = {"retry": Patience(timing["patience_seconds"]), "connection_class": CurrentPrimary}


def primary(**more: Any) -> Redis:
    """A client that always talks to the current primary."""
    sentinel = Sentinel(sentinels, sentinel_kwargs=login, **login, **more)
    client: Redis = sentinel.master_for(to["service"], **patient)
    return client
