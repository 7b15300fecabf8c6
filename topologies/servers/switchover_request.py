"""Asks a primary under Sentinel to lead a switchover, as it does before a stop (topologies/node/switchover.sh).

The request is the name of a connection, so it needs no access to Docker, and it ends with the process that has made it.
"""

from topologies.servers.node_connections import Link
from topologies.servers.replies import text
from topologies.stack.inventory import Access, NodeEntry
from topologies.util.waiting import Deadline

REQUEST_SECONDS = 5.0
POLL_SECONDS = 0.5


def request_switchover(access: Access, primary: Link, successor: NodeEntry) -> bool:
    """Return True if the node has taken the request. It then finishes the switchover, whatever becomes of this process.

    After False nothing has changed or will: the node cannot lead the sentinels, or has the scripts of release 0.8 or earlier.
    """
    name = f"switchover:{successor.address}"
    with Link(access, primary.node) as request:
        client_id = str(request.ask("CLIENT", "ID"))
        request.ask("CLIENT", "SETNAME", name)
        deadline = Deadline(f"{primary.node.name} to take the request for a switchover", REQUEST_SECONDS, POLL_SECONDS)
        while f" name={name} " in text(primary.ask("CLIENT", "LIST", "ID", client_id)):
            if not deadline.left:
                is_withdrawn = primary.ask("CLIENT", "KILL", "ID", client_id) == 1
                return not is_withdrawn
            _wake_supervisor(primary)
            deadline.pause()
    return True


def _wake_supervisor(link: Link) -> None:
    """End the login of the node's sampler, which then looks for a request. Polling would cost an idle node CPU time."""
    for port in {link.node.port, link.node.tls_port or link.node.port}:
        link.ask("CLIENT", "KILL", "USER", "monitor", "LADDR", f"127.0.0.1:{port}")
