"""Version and configuration"""

from topologies.docker.images.deployed_image import deployed_image_id
from topologies.health.observing.drift import parameter_drift
from topologies.health.observing.parameters import connection_parameters
from topologies.servers.replies import STANDBY_PREFIX
from topologies.verify.subject import Subject


def test_the_server_is_of_the_engine_and_version_of_the_inventory(node: Subject) -> None:
    engine, server = node.access.inventory.engine, node.info("server")
    assert server.get("valkey_version" if engine.name == "valkey" else "redis_version") == engine.version
    assert ("valkey_version" in server) == (engine.name == "valkey")


def test_the_version_is_of_the_declared_series(node: Subject) -> None:
    declared = node.access.inventory.declared.engine.version
    assert node.access.inventory.engine.version.startswith(f"{declared}.")


def test_the_container_runs_the_image_of_the_inventory(node: Subject) -> None:
    wanted = node.access.inventory.engine
    image_id = deployed_image_id(node.engine, node.access.inventory)
    assert node.inspection["Image"] == image_id
    assert node.engine.images.get(wanted.image).id == image_id, f"{wanted.image} names a newer image than the one that runs"


def test_the_live_configuration_is_the_declared_one(data_node: Subject) -> None:
    declared = data_node.access.inventory.parameters["data"]
    live = {name: str(data_node.config(name)) for name in declared}
    wrong = "; ".join(map(str, parameter_drift(data_node.entry, declared, live)))
    assert not wrong, wrong


def test_the_declared_limits_and_policies_stand_in_the_inventory(data_node: Subject) -> None:
    spec, parameters = data_node.access.inventory.declared, data_node.access.inventory.parameters["data"]
    assert parameters["maxmemory"] == str(spec.memory.maxmemory)
    assert parameters["maxmemory-policy"] == spec.memory.eviction
    assert parameters["appendonly"] == ("yes" if spec.persistence.policy in ("aof", "both") else "no")


def test_the_server_accepts_as_many_clients_as_its_files_allow(data_node: Subject) -> None:
    assert data_node.config("maxclients") == data_node.access.inventory.parameters["data"]["maxclients"]
    assert int(str(data_node.config("maxclients"))) + 32 <= int(data_node.server.limits["Max open files"])


def test_the_server_announces_its_address_in_the_network_of_the_stack(data_node: Subject) -> None:
    wanted = {
        name: value for name, value in connection_parameters(data_node.access, data_node.entry).items() if "-announce-" in name
    }
    assert len(wanted) >= 2
    if data_node.config("replica-announced") == "no" and data_node.config("masteruser") != "replication":
        wanted["replica-announce-ip"] = STANDBY_PREFIX + data_node.access.inventory.stack
    assert {name: str(data_node.config(name)) for name in wanted} == wanted
