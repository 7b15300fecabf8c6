"""Gives a primary back to shards whose nodes have all become replicas of other shards.

The cluster does that to a primary that gives its last slot away, for example through `redis-cli --cluster rebalance`.
"""

from topologies.errors import CheckFailed
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import MIN_REPLICAS, Observation, observe_fleet
from topologies.health.observing.shards import live_shard_of, live_shards
from topologies.operations.converge.converge import reach_shape
from topologies.operations.converge.return_to_shards import return_spare_replicas
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import pairs, text
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report


def dissolved_shards(observation: Observation, inventory: Inventory) -> tuple[int, ...]:
    """The numbers of the shards that have no node now. Pure."""
    return tuple(number for number, shard in live_shards(observation, inventory).items() if not shard.nodes)


def spare_replica(observation: Observation, inventory: Inventory, shard: int) -> str | None:
    """A replica that was made for `shard`, and that its present shard can do without. Pure."""
    for node in inventory.data_nodes:
        replicas = live_shard_of(observation, inventory, node.name).replicas
        if node.shard == shard and node.name in replicas and len(replicas) > inventory.replicas:
            return node.name
    return None


def _make_empty_primary(replica: Link) -> None:
    """A reset empties the server, but neither its append-only file nor its replication stream.

    Without the FLUSHALL, another replica of its former primary would resume from it, and keep all keys of that shard.
    """
    replica.ensure_ours()
    needed = text(pairs(replica.ask("CONFIG", "GET", MIN_REPLICAS))[MIN_REPLICAS])
    # A soft reset would keep the id of the shard that it leaves. A node that was promoted meanwhile refuses any reset.
    replica.ask("CLUSTER", "RESET", "HARD")
    replica.ask_all([("CONFIG", "SET", MIN_REPLICAS, 0), ("FLUSHALL",), ("CONFIG", "SET", MIN_REPLICAS, needed)])


def refound_shards(access: Access, report: Report) -> None:
    """Make a spare replica the primary of each dissolved shard, without slots. Raises CheckFailed unless all nodes work."""
    inventory = access.inventory
    with Fleet(access) as fleet:
        observation = observe_fleet(fleet, inventory)
        for shard in dissolved_shards(observation, inventory):
            if problems := shape_problems(observation, inventory):
                raise CheckFailed(
                    f"shard {shard} gets a primary again only while all nodes work, but {problems[0].text}",
                    Remedy.UP(inventory.stack, then="this command again"),
                )
            if (name := spare_replica(observation, inventory, shard)) is None:
                raise CheckFailed(
                    f"shard {shard} has no node, and none of its own is spare",
                    Remedy.SPREAD(inventory.stack, when="to return replicas to their shards"),
                )
            report(f"{name}, a spare replica, becomes the primary of shard {shard} again")
            _make_empty_primary(fleet.links[name])
            _, observation = reach_shape(fleet, access, report)
            return_spare_replicas(access, observation, report)
            observation = observe_fleet(fleet, inventory)
