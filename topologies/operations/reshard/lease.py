"""Whether somebody moves slots now: the lease in the journal (`journal.py`). Backup agents read it too, so this needs little."""

from topologies.servers.replies import Reply, info_fields, text
from topologies.servers.server_connection import Refused

KEY = "{redis-topologies}:reshard"
LEASE = ["HGET", KEY, "until"]
"""Until when the lock is held, in Unix milliseconds by the clock of the server."""


def is_valid(lease: Reply | Refused, info: str) -> bool:
    """Whether somebody moves slots now, by the answer to `LEASE` and to INFO of the node that has the journal.

    Slots that a server moves by itself are not marked as open.
    """
    if lease is None or isinstance(lease, Refused):
        return False
    return int(text(lease)) * 1000 > int(info_fields(info).get("server_time_usec", 0))
