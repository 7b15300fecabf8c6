"""The cluster client of redis-py, corrected in its redirections, the types of its errors, and when it rereads the slot map.

It needs nothing but redis-py, because client containers use it too.
"""

import contextlib
from contextvars import ContextVar
from typing import Any

import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, SlotNotCoveredError

from topologies.util.addresses import split_address

NO_NODE_ANSWERS = ("cannot be connected", "Cluster mode is not enabled")
"""In messages of redis-py when no node of a cluster answers, or all answer with errors when asked for the slots."""
_IS_IN_COMMAND = ContextVar("is_in_command", default=False)


def as_connection_error(error: RedisClusterException) -> redis.ConnectionError | None:
    """The error that other clients of redis-py raise when no node answers; None when the request itself was wrong.

    redis-py (8.1) raises an exception that is no RedisError when no node answers or serves the slot. An application that
    continues without Redis after a RedisError would stop instead.
    """
    if isinstance(error, SlotNotCoveredError) or any(part in str(error) for part in NO_NODE_ANSWERS):
        return redis.ConnectionError(str(error))
    return None


class MappedCluster(RedisCluster):
    """A cluster client that follows an ASK while slots move key by key, and whose errors are RedisErrors.

    redis-py does not know a shard without slots, as every new shard is at first. Before 8.2, it does not map the address in an
    ASK either. In both cases it ends with an AttributeError.
    """

    def __init__(self, *args: Any, **options: Any) -> None:
        # redis-py 8.2 would stay with a dead primary for up to a second after its failover. Earlier versions ignore the option.
        super().__init__(*args, **{"topology_refresh_min_interval": 0, **options})

    def get_node(self, host: str | None = None, port: int | None = None, node_name: str | None = None) -> Any:
        """During a command, redis-py looks here for the target of an ASK: by its mapped address, or before 8.2 by its name."""
        known = super().get_node(host, port, node_name)  # type: ignore[no-untyped-call]
        if known is not None or not _IS_IN_COMMAND.get():
            return known
        where = self.nodes_manager.remap_host_port(*split_address(node_name)) if node_name else (host, port)
        cluster_node: Any = ClusterNode
        known = super().get_node(*where)  # type: ignore[no-untyped-call]
        return known or self.nodes_manager.nodes_cache.setdefault(f"{where[0]}:{where[1]}", cluster_node(*where, "primary"))

    def execute_command(self, *args: Any, **kwargs: Any) -> Any:
        token = _IS_IN_COMMAND.set(True)
        try:
            return super().execute_command(*args, **kwargs)  # type: ignore[no-untyped-call]
        except RedisClusterException as error:
            if isinstance(error, SlotNotCoveredError):  # redis-py would keep this slot map, also when the slot has an owner again
                with contextlib.suppress(RedisClusterException):
                    self.nodes_manager.initialize()
            raise as_connection_error(error) or error from None
        finally:
            _IS_IN_COMMAND.reset(token)
