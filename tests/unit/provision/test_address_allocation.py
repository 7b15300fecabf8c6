"""Stacks side by side: a stack keeps its address index, and takes none that collides."""

from dataclasses import replace
from ipaddress import IPv4Network
from typing import Any

import pytest

from topologies.docker.engine.engine_state import EngineState, FoundContainer, FoundNetwork, FoundVolume
from topologies.docker.engine.host_network import Route
from topologies.errors import InvalidInput
from topologies.plan.addresses import preferred_index
from topologies.plan.nodes import LABEL_PREFIX
from topologies.provision.preflight.address_allocation import allocate
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import AGENT_OCTET, FIRST_PORT, PORTS_PER_STACK, default_subnet

SPEC = Spec(topology="cluster")


def labels(stack: str, index: int) -> dict[str, str]:
    return {f"{LABEL_PREFIX}.stack": stack, f"{LABEL_PREFIX}.index": str(index)}


def test_a_new_stack_takes_its_preferred_index_on_an_empty_engine() -> None:
    assert allocate(SPEC, "shop", EngineState("local")).index == preferred_index("shop")


def test_a_stack_that_stands_keeps_its_index() -> None:
    index = (preferred_index("shop") + 5) % 64
    state = EngineState("local", networks=(FoundNetwork("redis-shop", (str(default_subnet(index)),), labels("shop", index)),))
    assert allocate(SPEC, "shop", state).index == index


def test_kept_volumes_keep_the_index_of_a_destroyed_stack() -> None:
    index = (preferred_index("shop") + 9) % 64
    state = EngineState("local", volumes=(FoundVolume("redis-shop-node-1-1-data", labels("shop", index)),))
    assert allocate(SPEC, "shop", state).index == index


def test_a_stack_that_had_to_move_comes_back_where_it_ran_last() -> None:
    """Volume labels are immutable, so they still hold the address index of the first `up`."""
    first, last = 9, 12
    moved = FoundVolume("redis-shop-node-1-1-data", labels("shop", first), {"index": str(last)})
    unused = FoundVolume("redis-shop-sentinel-1-data", labels("shop", first))
    assert allocate(SPEC, "shop", EngineState("local", volumes=(unused, moved))).index == last


def test_kept_volumes_whose_subnet_somebody_has_taken_move_to_a_free_one() -> None:
    index = preferred_index("shop")
    volumes = (FoundVolume("redis-shop-node-1-1-data", labels("shop", index)),)
    networks = (FoundNetwork("redis-else", (str(default_subnet(index)),), labels("else", index)),)
    assert allocate(SPEC, "shop", EngineState("local", networks=networks, volumes=volumes)).index == (index + 1) % 64


def test_a_stack_that_comes_back_keeps_its_addresses_whatever_else_is_in_its_block() -> None:
    """Applications know its ports. The volumes of another stack that has moved may still be labelled with the same index."""
    index = (preferred_index("shop") + 9) % 64
    own = FoundVolume("redis-shop-node-1-1-data", labels("shop", index))
    moved = FoundVolume("redis-else-node-1-1-data", labels("else", index))
    unused, used = (frozenset({FIRST_PORT + index * PORTS_PER_STACK + octet}) for octet in (245, 10))
    assert allocate(SPEC, "shop", EngineState("local", volumes=(moved, own), busy_ports=unused)).index == index
    assert allocate(SPEC, "shop", EngineState("local", volumes=(moved, own), busy_ports=used)).index != index


def test_on_several_hosts_the_port_of_the_backup_agent_must_be_free_on_the_own_engine() -> None:
    """Stacks on other hosts, managed from here, have their agents here, too."""
    index = preferred_index("shop")
    port = FIRST_PORT + index * PORTS_PER_STACK + AGENT_OCTET
    agent = EngineState("local", containers=(FoundContainer("redis-else-backup-agent", {}, "", frozenset({port}), running=True),))
    hosts = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
    spec = Spec.model_validate({"topology": "cluster", "tls": "required", "hosts": hosts, "backup": {"schedule": "0 3 * * *"}})
    states = [EngineState(f"ssh://{name}", docker_host=name) for name in hosts]
    kept = FoundVolume("redis-shop-node-1-1-data", labels("shop", index), docker_host="a")
    for found in (states, [replace(states[0], volumes=(kept,)), *states[1:]]):
        assert allocate(spec, "shop", *found, own=EngineState("local")).index == index
        assert allocate(spec, "shop", *found, own=agent).index == (index + 1) % 64


def test_an_index_held_by_kept_volumes_of_another_stack_is_passed_over() -> None:
    index = preferred_index("shop")
    state = EngineState("local", volumes=(FoundVolume("redis-else-node-1-data", labels("else", index)),))
    assert allocate(SPEC, "shop", state).index == (index + 1) % 64


def test_a_subnet_that_overlaps_any_network_is_passed_over() -> None:
    index = preferred_index("shop")
    state = EngineState("local", networks=(FoundNetwork("office", (str(default_subnet(index)),), {}),))
    assert allocate(SPEC, "shop", state).index == (index + 1) % 64


def test_a_subnet_of_a_lan_or_vpn_is_passed_over() -> None:
    index = preferred_index("shop")
    same, part = Route(default_subnet(index), "eth0"), Route(IPv4Network(f"10.213.{(index + 1) % 64}.128/25"), "tun0")
    assert allocate(SPEC, "shop", EngineState("local", routes=(same, part))).index == (index + 2) % 64


def test_a_vpn_around_all_subnets_leaves_the_preferred_one() -> None:
    everything = Route(IPv4Network("10.0.0.0/8"), "tun0")
    assert allocate(SPEC, "shop", EngineState("local", routes=(everything,))).index == preferred_index("shop")
    half = Route(IPv4Network("10.213.0.0/19"), "eth0")
    assert allocate(SPEC, "shop", EngineState("local", routes=(half,))).index >= 32


def test_a_block_in_which_somebody_listens_is_passed_over() -> None:
    index = preferred_index("shop")
    state = EngineState("local", busy_ports=frozenset({FIRST_PORT + index * PORTS_PER_STACK + 200}))
    assert allocate(SPEC, "shop", state).index == (index + 1) % 64


def test_applications_never_get_the_address_of_a_node_that_is_down() -> None:
    def automatic(*networks: FoundNetwork, **fields: Any) -> str:
        spec = Spec.model_validate({"topology": "cluster", **fields})
        return str(allocate(spec, "shop", EngineState("local", networks=networks)).automatic)

    subnet = default_subnet(preferred_index("shop"))
    assert automatic() == str(subnet).replace(".0/24", ".192/26")
    assert automatic(network={"subnet": "10.50.0.0/16"}) == "10.50.1.0/24"
    assert automatic(shards=40, replicas=3) == "None", "nodes have these addresses"
    assert automatic(replicas=3) == str(subnet).replace(".0/24", ".224/27"), "temporary replicas have .202 to .204"
    for present in (None, "10.213.1.128/25"):
        network = FoundNetwork("redis-shop", (str(subnet),), labels("shop", preferred_index("shop")), present)
        assert automatic(network) == str(present), "Docker cannot change a network"


def test_what_the_user_declared_is_taken_as_it_is() -> None:
    spec = Spec.model_validate({"topology": "standalone", "network": {"subnet": "10.50.0.0/24", "port_base": 7000}})
    found = allocate(spec, "shop", EngineState("local"))
    assert found.address(10) == "10.50.0.10"
    assert found.host_port(10) == 7010


def test_declared_addresses_work_when_all_default_ones_are_taken() -> None:
    """The error message recommends declaring them."""
    state = EngineState("local", networks=(FoundNetwork("all", ("10.0.0.0/8",), {}),))
    with pytest.raises(InvalidInput, match=r"set network\.subnet and network\.port_base"):
        allocate(SPEC, "shop", state)
    spec = Spec(topology="cluster", network={"subnet": "192.168.77.0/24", "port_base": 7000})
    found = allocate(spec, "shop", state)
    assert (str(found.subnet), found.port_base) == ("192.168.77.0/24", 7000)
