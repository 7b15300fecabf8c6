"""Forwarders: the services that lead Compose projects to the stack"""

from contextlib import closing
from typing import Any

import pytest

from topologies.docker.containers.forwarders import find_forwarders, renewal
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.plan.nodes import ONE_HOP
from topologies.spec.fields.stack import LOOPBACK
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory


def forwarders_of(inventory: Inventory) -> list[dict[str, Any]]:
    if inventory.is_on_hosts:
        return []
    with closing(docker_client(LOCAL_HOST)) as client:
        return find_forwarders(client, inventory.stack)


def fault(forwarder: dict[str, Any], what: str) -> str:
    return f"{forwarder['Name'].lstrip('/')} {what}; {renewal(forwarder['Config']['Labels'])!s}"


pytestmark = pytest.mark.only_if.with_args(forwarders_of)


def test_no_forwarder_lets_other_machines_in_without_a_password(inventory: Inventory, engines: dict[str, Any]) -> None:
    if not forwards_from_neighbours(engines[LOCAL_HOST].info()):
        return
    for forwarder in forwarders_of(inventory):
        sysctls = forwarder["HostConfig"].get("Sysctls") or {}
        assert ONE_HOP.items() <= sysctls.items(), fault(forwarder, "lets other machines connect")


def test_forwarders_publish_their_ports_on_loopback_only(inventory: Inventory) -> None:
    for forwarder in forwarders_of(inventory):
        for bindings in (forwarder["HostConfig"]["PortBindings"] or {}).values():
            assert {binding["HostIp"] for binding in bindings} == {LOOPBACK}, fault(forwarder, "publishes to other machines")


def test_a_node_answers_through_every_running_forwarder(inventory: Inventory, engines: dict[str, Any]) -> None:
    for forwarder in forwarders_of(inventory):
        if forwarder["State"]["Running"]:
            _, *health_check = forwarder["Config"]["Healthcheck"]["Test"]
            result = engines[LOCAL_HOST].containers.get(forwarder["Id"]).exec_run(["timeout", "10", *health_check])
            assert result.exit_code == 0, fault(forwarder, "leads to no node")
