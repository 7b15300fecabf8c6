"""What a node must know to find out that the stack has forgotten its host (node/forgotten.sh). Pure."""

from topologies.plan.nodes import Plan, PlannedNode


def host_variables(plan: Plan, node: PlannedNode) -> dict[str, str]:
    """Variables for a node's scripts; none for a stack on one Docker host.

    It may ask one node on each other host, and those of its own shard, which know whether the stack lacks its writes.
    """
    if not plan.spec.hosts:
        return {}
    hosts = sorted(host.address for host in plan.spec.hosts.values() if not host.drained)
    elsewhere = [other for other in plan.data_nodes if other.host != node.host]
    witnesses = {other.host: other for other in elsewhere}.values()
    others = [
        f"{other.announced_address}@{other.host}:{other.tls_host_port}"
        for other in elsewhere
        if other.shard == node.shard or other in witnesses
    ]
    own_ports = [f"@{host}:{node.tls_host_port}" for host in hosts if host != node.host]
    return {"HOST": node.host, "HOSTS": ",".join(hosts), "OTHERS": " ".join([*others, *own_ports])}
