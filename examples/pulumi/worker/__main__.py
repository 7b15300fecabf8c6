"""An application that uses the cluster of another Pulumi project, ../shop."""

import pulumi
import pulumi_docker as docker

# It starts from any node that answers, because the first one may be down.
COUNT = """
for host in $REDIS_HOSTS; do timeout 2 redis-cli -h "$host" --user app PING >/dev/null 2>&1 && break; done
redis-cli -c -h "$host" --user app INCR visits
exec sleep infinity
"""

shop = pulumi.StackReference(f"organization/shop/{pulumi.get_stack()}")  # in Pulumi Cloud: your organization
connection = shop.require_output("cache")["connection"]

docker.Container(
    "worker",
    name=f"shop-{pulumi.get_stack()}-worker",
    image=pulumi.Config().get("image") or "redis:8.0",
    command=["sh", "-c", COUNT],
    envs=connection.apply(
        lambda to: [
            "REDIS_HOSTS=" + " ".join(host for host, _ in to["inside"]["startup_nodes"]),
            "REDISCLI_AUTH=" + to["password"],
        ]
    ),
    networks_advanced=[docker.ContainerNetworksAdvancedArgs(name=connection["network"])],
    must_run=True,
    opts=pulumi.ResourceOptions(delete_before_replace=True),  # its successor has the same name
)
