"""The endpoint's part in a switchover.

Each endpoint watches every node, and names its connections after the node that it routes writes to (proxy.lua). It lets go of a
paused primary as soon as it sees that a replica with all of its writes was promoted.
"""

from topologies.servers.node_connections import Link
from topologies.servers.replies import text
from topologies.util.waiting import Deadline

RELEASE_SECONDS = 1.0
POLL_SECONDS = 0.002


def release_endpoints(old: Link, new: Link) -> None:
    """Wait until the endpoints have closed their connections to the paused primary `old`, which would soon answer READONLY.

    `new` must have been promoted. An endpoint that hangs does not hold up the switchover.
    """
    new.ask("CLIENT", "KILL", "USER", "monitor")  # the endpoints reconnect and look at once
    deadline = Deadline(f"the endpoints to leave {old.node.name}", RELEASE_SECONDS, POLL_SECONDS)
    while f" name=endpoint:{old.node.name} " in text(old.ask("CLIENT", "LIST")) and deadline.pause():
        pass
