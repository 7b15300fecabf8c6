"""Detects a recent election in a cluster's shard, which blocks the next one.

For four node timeouts, a replica does not ask for votes again, even after CLUSTER FAILOVER. In the first half it counts the old
votes and becomes a second primary with an outdated epoch. In the second half it does nothing, while its primary pauses writes.
Voters also refuse all replicas of the same primary for two node timeouts.
"""

from topologies.servers.node_connections import Link, link_age
from topologies.servers.replies import info_fields, text


def election_seconds(node_timeout_seconds: float) -> float:
    """How long a server remembers an election."""
    return max(4 * node_timeout_seconds, 4.0)


def has_recent_election(replica: Link, node_timeout_seconds: float) -> bool:
    """Whether a replica may still remember an election that it won.

    Servers do not report the election's time, but it precedes their current replication link, whose age they do report.
    """
    if int(info_fields(text(replica.ask("CLUSTER", "INFO"))).get("cluster_stats_messages_auth-req_sent", 0)) == 0:
        return False
    age = link_age(replica)
    return age is not None and age <= election_seconds(node_timeout_seconds)
