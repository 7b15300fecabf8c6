"""A Redis cluster and an application that uses it. The application starts when the cluster is ready."""

import pulumi
import pulumi_docker as docker

from topologies import Cluster

# It starts from any node that answers, because the first one may be down.
COUNT = """
for host in $REDIS_HOSTS; do timeout 2 redis-cli -h "$host" --user app PING >/dev/null 2>&1 && break; done
redis-cli -c -h "$host" --user app INCR visits
exec sleep infinity
"""

cache = Cluster("cache", shards=3, replicas=1)

docker.Container(
    "web",
    name=f"shop-{pulumi.get_stack()}-web",
    image=pulumi.Config().get("image") or "redis:8.0",  # in place of your application's
    command=["sh", "-c", COUNT],
    envs=cache.connection.apply(
        lambda to: [
            "REDIS_HOSTS=" + " ".join(host for host, _ in to["inside"]["startup_nodes"]),
            "REDISCLI_AUTH=" + to["password"],
        ]
    ),
    networks_advanced=[docker.ContainerNetworksAdvancedArgs(name=cache.network)],
    must_run=True,
    opts=pulumi.ResourceOptions(delete_before_replace=True),  # its successor has the same name
)

# For programs with a StackReference, and for commands with --outputs.
pulumi.export("cache", {"inventory": cache.inventory, "credentials": cache.credentials, "connection": cache.connection})
