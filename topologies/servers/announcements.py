"""Keeps operations and the spreaders of a stack apart, although they run on different machines.

A process that works on the stack subscribes to a channel on its nodes, and the others count the subscribers. The announcement
ends with the connection, so a process that is killed leaves nothing behind.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from topologies.errors import Busy, ToolkitError
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import items
from topologies.stack.inventory import Access
from topologies.util.waiting import wait_until

OPERATION, SPREADING = "redis-topologies:operation", "redis-topologies:spreading"
RENEW_SECONDS = 2.0
"""A node that restarts forgets its subscribers. This is shorter than the least `healing.steady_seconds`."""
SPREAD_SECONDS = 120.0


def announce(subscribers: Fleet, channel: str) -> bool:
    """Subscribe on all nodes, until the fleet is closed; returns whether all have answered."""
    replies = subscribers.each(lambda link: link.ask("SUBSCRIBE", channel))
    return not any(isinstance(reply, ToolkitError) for reply in replies.values())


def is_announced(fleet: Fleet, channel: str) -> bool:
    """Whether a node that answers has a subscriber."""
    counts = fleet.each(lambda link: items(link.ask("PUBSUB", "NUMSUB", channel))[1])
    return any(count for count in counts.values() if not isinstance(count, ToolkitError))


@contextmanager
def announced_operation(access: Access) -> Iterator[None]:
    """Keep the spreaders from acting, after one that acts has ended. Raises Busy if it does not end.

    One node on each host is enough. Nodes that do not answer are skipped, because spreaders act only while all nodes work.
    """
    if not access.inventory.declared.has_spreaders:
        yield
        return
    nodes = {node.docker_host: node for node in access.inventory.data_nodes}.values()
    ended = threading.Event()
    with Fleet(access, nodes) as subscribers:

        def renew() -> None:
            while not ended.wait(RENEW_SECONDS):
                try:
                    announce(subscribers, OPERATION)
                except RuntimeError as error:
                    if "shutdown" not in str(error):
                        raise
                    return  # Python is exiting: it stops thread pools before it ends the main thread

        if announce(subscribers, OPERATION):
            with Fleet(access, nodes) as fleet:
                what = f"the spreader of stack {access.inventory.stack} to end its switchover"
                wait_until(what, lambda: "it runs" if is_announced(fleet, SPREADING) else None, SPREAD_SECONDS, error=Busy)
        renewal = threading.Thread(target=renew, daemon=True)
        renewal.start()
        try:
            yield
        finally:
            ended.set()
            renewal.join()
