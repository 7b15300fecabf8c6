"""Without sentinels, the client asks the nodes themselves which of them is the primary, before every call."""

import redis
from common import no_retry, settings, side

nodes = [redis.Redis(host=host, port=port, retry=no_retry, **settings) for host, port in side["nodes"]]


def client() -> redis.Redis:
    """The node with the role of primary; raises ConnectionError when there is none."""
    for node in nodes:
        try:
            if node.execute_command("ROLE")[0] == "master":  # type: ignore[no-untyped-call]
                return node
        except (redis.ConnectionError, redis.TimeoutError):
            continue
    raise redis.ConnectionError("no node says that it is the primary")
