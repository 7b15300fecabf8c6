"""Any node knows which node serves which slots, and redirects a client that asks the wrong one.

redis-py reads the slot map again after such a redirect, and after a lost connection.
"""

from functools import cache

from common import no_retry, reachable, settings, side
from redis.cluster import ClusterNode, RedisCluster


@cache  # connected at the first call, so that the application can also start during a failover
def client() -> RedisCluster:
    return RedisCluster(
        startup_nodes=[ClusterNode(host, port) for host, port in side["startup_nodes"]],  # type: ignore[no-untyped-call]
        address_remap=lambda address: reachable(*address),
        require_full_coverage=False,  # the other shards work while one fails over
        topology_refresh_min_interval=0,  # else it stays with a dead primary for up to a second after the failover
        retry=no_retry,
        **settings,
    )
