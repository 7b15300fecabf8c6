"""Docker hosts"""

import docker

from topologies.errors import Unreachable
from topologies.health.diagnosing.hosts import majority_warnings
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.shards import live_shards
from topologies.stack.inventory import Access, Inventory
from topologies.verify.subject import Subject


def test_every_docker_host_answers(silent_hosts: dict[str, Unreachable]) -> None:
    """What the loss of one means, the health of the stack as a whole tells."""
    listed = " and ".join(f"host {name} ({error!s})" for name, error in silent_hosts.items())
    assert not silent_hosts, f"neither the nodes on {listed} could be checked, nor what all nodes do together"


def test_copies_of_a_shard_run_on_different_hosts(
    subjects: dict[str, Subject], access: Access, inventory: Inventory, engines: dict[str, docker.DockerClient]
) -> None:
    """Where the containers really are, and what they are copies of now: both may have been changed by hand."""
    machines = {host: engine.info()["Swarm"]["NodeID"] for host, engine in engines.items()}
    present = [node for node in inventory.data_nodes if node.docker_host in engines]
    machine_of = {node.name: machines[node.docker_host] for node in present if subjects[node.name].look()}
    for shard in live_shards(observe_stack(access), inventory).values():
        members = [name for name in shard.nodes if name in machine_of]
        assert len({machine_of[name] for name in members}) == len(members), (
            f"copies of shard {shard.number} share a host: {', '.join(members)}"
        )


def test_the_loss_of_any_host_leaves_a_majority_for_failovers(access: Access) -> None:
    """Roles move with every failover; a switchover brings them back."""
    assert list(majority_warnings(observe_stack(access), access.inventory)) == []
