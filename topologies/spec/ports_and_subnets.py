"""Ports on which servers listen; subnets and published ports of stacks that declare none; how many nodes fit into a subnet.

A stack has an index 0..63: subnet 10.213.<index>.0/24 and a block of 256 published ports. On several hosts its subnet is a /23
above those.
"""

from ipaddress import IPv4Network

DATA_PORT = 6379
BUS_PORT = 16379
SENTINEL_PORT = 26379
"""These accept plaintext. TLS has the next port, 6380 or 26380."""
MIGRATE_PORT = 16380
"""With TLS on the bus, MIGRATE and the requests of modules to other shards use TLS too. In a cluster without `tls`, nodes receive
them on this port, which is not published, and which demands the certificate of the bus."""

INDEX_COUNT = 64
FIRST_PORT = 13000
"""64 blocks of 256 ports end at 29383, below the range from which the kernel takes ports for outgoing connections."""
PORTS_PER_STACK = 256
MAX_SHARDS = 48
FIRST_DATA_OCTET = 10
ENDPOINT_PORT_OFFSET = 1
"""The port on which an endpoint takes writes is published so far above `network.port_base`."""
AGENT_OCTET = 252
"""Last part of the address of a stack's backup agent."""
FILES_OCTET = 251
"""In its place for the server that gives the agent files of nodes on another machine. It has only a published port."""
DISK_OCTET = 254
"""In its place for the disk reporter of each of several hosts. It has only a published port, too."""
MONITORING_OCTET = 2
"""Last part of the address of the monitoring container, below those of all nodes and helpers."""
AGENT_METRICS_PORT = 9121
"""Where the backup agent tells Prometheus about backups, in the stack's network."""
TLS_PORT_DISTANCE = 24
"""The published port for TLS is so far above the one for plaintext. Members of a shard are 48 apart, so it is free for the
first 24 shards; for later ones see `port_shift`."""
MAX_MEMBERS = 5
"""A primary and its replicas, temporary ones included."""
MAX_SHIFTED_MEMBERS = 2
"""The same in a cluster that publishes ports for TLS and has more than 24 shards."""

OVERLAY_PREFIX = 23


def default_subnet(index: int, is_overlay: bool = False) -> IPv4Network:
    return IPv4Network(f"10.213.{INDEX_COUNT + 2 * index}.0/{OVERLAY_PREFIX}" if is_overlay else f"10.213.{index}.0/24")


def port_shift(shard: int, has_tls: bool) -> int:
    """How far the published ports of a node are above `port_base` plus the last part of its address.

    With TLS, shards 1 to 24 use the ports of shards 25 to 48, too. So these take the ports of the fourth and fifth members.
    """
    is_shifted = has_tls and shard > TLS_PORT_DISTANCE
    return (MAX_MEMBERS - MAX_SHIFTED_MEMBERS) * MAX_SHARDS - TLS_PORT_DISTANCE if is_shifted else 0


def automatic_range(subnet: IPv4Network, last_octet: int) -> IPv4Network | None:
    """Where a network takes addresses that nobody chose, for example for applications: beyond `last_octet`, the last of a node.

    Docker would give them the address of a node that is down, which then could not start again. In a /24 it is the last quarter,
    or half of that; None when nodes have these, too. Swarm needs an address for each host as soon as a container starts there.
    """
    ranges = ((192, 26), (224, 27)) if subnet.prefixlen == 24 else ((256, 24),)
    start, length = next(((start, length) for start, length in ranges if start > last_octet), (0, 0))
    return IPv4Network((int(subnet.network_address) + start, length)) if length else None
