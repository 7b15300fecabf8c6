"""The client asks the sentinels for the primary whenever it opens a connection, and closes one that answers READONLY."""

# redis-py before 8.2 has no type hints for Sentinel.
# mypy: allow-untyped-calls

from typing import Any

import redis
from common import no_retry, reachable, settings, side
from redis.sentinel import Sentinel


class MappedSentinel(Sentinel):
    """Sentinels answer with addresses inside the network; outside, they are mapped to published ports."""

    def discover_master(self, service_name: str) -> tuple[str, int]:
        return reachable(*super().discover_master(service_name))

    def discover_slaves(self, service_name: str) -> list[tuple[str, int]]:
        return [reachable(str(host), int(port)) for host, port in super().discover_slaves(service_name)]


options: dict[str, Any] = {**settings, "retry": no_retry}
sentinel = MappedSentinel([tuple(address) for address in side["sentinels"]], sentinel_kwargs=options, **options)
primary: redis.Redis = sentinel.master_for(side["service"])


def client() -> redis.Redis:
    return primary
