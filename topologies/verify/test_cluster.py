"""Cluster"""

from itertools import count

import pytest
from redis.crc import key_slot

from topologies.remedies import Remedy
from topologies.servers.application_client import TopologyClient
from topologies.servers.replies import (
    SLOT_COUNT,
    ClusterNode,
    cluster_nodes,
    cluster_shards,
    info_fields,
    pairs,
    slot_total,
    text,
    uncovered,
)
from topologies.stack.inventory import Inventory
from topologies.verify.subject import Subject
from topologies.verify.waiting import wait_until

FIRST_OFFSET_SECONDS = 15
"""A replica of an empty shard counts as loading until its primary has sent it anything, which it does every 10 s."""


def view(subject: Subject) -> tuple[ClusterNode, ...]:
    """The cluster as one node sees it."""
    return cluster_nodes(text(subject.ask("CLUSTER", "NODES")))


def essence(nodes: tuple[ClusterNode, ...]) -> dict[str, tuple[object, ...]]:
    """What all views must have in common: address, role, primary and slots of every node."""
    return {node.node_id: (node.address, node.port, node.is_primary, node.primary_id, node.slots) for node in nodes}


def test_the_node_says_that_the_cluster_is_well(data_node: Subject) -> None:
    state = info_fields(text(data_node.ask("CLUSTER", "INFO")))
    assert state["cluster_state"] == "ok"
    assert (state["cluster_slots_fail"], state["cluster_slots_pfail"]) == ("0", "0")


def test_the_nodes_own_view_is_the_view_of_all_others(
    data_node: Subject, subjects: dict[str, Subject], inventory: Inventory
) -> None:
    # When each agrees with the one before it, all agree.
    other = subjects[inventory.data_nodes[inventory.data_nodes.index(data_node.entry) - 1].name]
    assert essence(view(other)) == essence(view(data_node)), f"{other.name} sees another cluster than {data_node.name}"


def test_it_knows_all_nodes_of_the_stack_and_no_stranger(data_node: Subject, inventory: Inventory) -> None:
    known = {(node.address, node.port) for node in view(data_node)}
    assert known == {(entry.address, entry.port) for entry in inventory.data_nodes}
    assert not [node for node in view(data_node) if node.in_handshake]


def test_the_cluster_bus_accepts_only_nodes_with_a_certificate(data_node: Subject, inventory: Inventory) -> None:
    # With TLS, the bus demands a certificate whatever `tls-auth-clients` says.
    has_tls = pairs(data_node.ask("CONFIG", "GET", "tls-cluster")).get("tls-cluster") == "yes"
    remedy = Remedy.UP(inventory.stack).command()
    assert has_tls, f"any container in the stack's network can join the cluster and delete its keys; `{remedy}` prevents that"


def test_it_sees_no_node_failing_or_disconnected(data_node: Subject) -> None:
    troubled = [(node.address, sorted(node.flags)) for node in view(data_node) if node.is_failing or not node.connected]
    assert not troubled


def test_every_slot_is_served_exactly_once(data_node: Subject) -> None:
    owned = [node.slots for node in view(data_node)]
    assert uncovered(owned) == ()
    assert sum(slot_total(slots) for slots in owned) == SLOT_COUNT
    assert info_fields(text(data_node.ask("CLUSTER", "INFO")))["cluster_slots_ok"] == str(SLOT_COUNT)


def test_no_slot_is_open(data_node: Subject) -> None:
    assert not [slot for node in view(data_node) for slot in node.open_slots]


def test_as_many_primaries_serve_slots_as_there_are_shards(data_node: Subject, inventory: Inventory) -> None:
    serving = [node for node in view(data_node) if node.slots]
    assert len(serving) == len(inventory.shards)
    assert all(node.is_primary for node in serving)
    assert len([node for node in view(data_node) if node.is_primary]) == len(serving), "a primary serves no slot"


def test_every_primary_has_its_declared_number_of_replicas(data_node: Subject, inventory: Inventory) -> None:
    nodes = view(data_node)
    following = {node.node_id: [other for other in nodes if other.primary_id == node.node_id] for node in nodes if node.slots}
    counts = {name: len(replicas) for name, replicas in following.items()}
    remedy = f"if the cluster has moved a replica, this returns it: {Remedy.SPREAD(inventory.stack).command()}"
    assert counts == dict.fromkeys(following, inventory.replicas), remedy


def test_no_two_primaries_share_an_epoch(data_node: Subject) -> None:
    epochs = [node.config_epoch for node in view(data_node) if node.is_primary]
    assert len(set(epochs)) == len(epochs)


def test_clients_are_told_of_every_node_as_online(data_node: Subject, inventory: Inventory) -> None:
    def listed() -> dict[tuple[str, int], str]:
        shards = [shard for shard in cluster_shards(data_node.ask("CLUSTER", "SHARDS")) if shard.slots]
        return {(member.address, member.port): member.health for shard in shards for member in shard.members}

    def loading() -> str:
        return ", ".join(address for (address, _), health in listed().items() if health == "loading")

    wait_until("the end of loading", loading, FIRST_OFFSET_SECONDS)
    assert listed() == {(entry.address, entry.plain_port or entry.port): "online" for entry in inventory.data_nodes}


def test_the_node_keeps_its_identity_on_its_volume(data_node: Subject) -> None:
    kept = data_node.shell("cat /data/nodes.conf")
    assert [line for line in kept.splitlines() if line.startswith(f"{data_node.ask('CLUSTER', 'MYID')} ") and "myself" in line]


def test_keys_of_all_shards_come_back_through_a_cluster_client(
    client: TopologyClient, keys: list[str], subjects: dict[str, Subject], inventory: Inventory
) -> None:
    keys += [key_served_by(node, keys[0]) for node in view(subjects[inventory.data_nodes[0].name]) if node.slots]
    for key in keys:
        assert client.set(key, f"value of {key}")
    assert [client.get(key) for key in keys] == [f"value of {key}" for key in keys]


def key_served_by(node: ClusterNode, prefix: str) -> str:
    """A key in the slots of a node, which must have some."""
    names = (f"{prefix}:{number}" for number in count())
    return next(name for name in names if any(first <= key_slot(name.encode()) <= last for first, last in node.slots))


def redirect(data_node: Subject) -> tuple[ClusterNode, str]:
    """Another node that serves slots, and where this one sends a client that asks for a key of those."""
    own = data_node.ask("CLUSTER", "MYID")
    others = [node for node in view(data_node) if node.slots and node.node_id != own]
    assert others, "no other node serves slots"
    owner = others[0]
    refusal = data_node.refusal("GET", key_served_by(owner, "verify"), user="app")
    return owner, refusal.rpartition(" ")[2]


@pytest.mark.only_if.with_args(lambda inventory: not inventory.announces_published_ports)
def test_a_wrong_node_sends_the_client_to_the_right_one_by_its_address_in_the_network(
    data_node: Subject, inventory: Inventory
) -> None:
    owner, target = redirect(data_node)
    assert target == f"{owner.address}:{owner.port}"
    assert inventory.at(owner.address)


@pytest.mark.only_if.with_args(lambda inventory: inventory.announces_published_ports)
def test_a_wrong_node_sends_the_client_to_the_right_one_by_the_announced_name(data_node: Subject, inventory: Inventory) -> None:
    owner, target = redirect(data_node)
    node = inventory.at(owner.address)
    assert node
    assert target == f"{inventory.announced_host(node)}:{owner.port}"
