"""What `up` does around Pulumi about containers and networks that were changed by hand."""

from types import SimpleNamespace

import pytest
from docker.errors import APIError, NotFound

from topologies.docker.containers.revival import OWNER_LABEL
from topologies.errors import CheckFailed
from topologies.provision.lifecycle import healing
from topologies.provision.lifecycle.recovery import parse_state

OWN = "urn:pulumi:dev::shop::redis:topology:Topology$"
CONTAINER, NETWORK, VOLUME = (f"docker:index/{kind.lower()}:{kind}" for kind in ("Container", "Network", "Volume"))
ADDRESS = "10.0.0.11"


def resource(kind, name, parent=OWN, **inputs):
    return {"type": kind, "urn": f"{parent}{kind}::{name}", "id": name, "inputs": {"name": name, **inputs}}


RESOURCES = [
    resource(NETWORK, "net"),
    resource(VOLUME, "data"),
    resource(CONTAINER, "node", networksAdvanced=[{"name": "net", "ipv4Address": ADDRESS}]),
    resource(CONTAINER, "carrier", mustRun=False),
    resource(CONTAINER, "web", parent="urn:pulumi:dev::shop::"),
]
STATE = parse_state({"deployment": {"resources": RESOURCES}})


class Engine:
    """A Docker engine with the objects of STATE; `done` lists what was changed."""

    def __init__(self, status="running", network="net", endpoint="net", owner="us", name="node", carrier=True, data=True):
        self.api, self.done = self, []
        self._network, self._owner, self._carrier, self._data = network, owner, carrier, data
        attached = {"net": {"NetworkID": endpoint, "IPAMConfig": {"IPv4Address": ADDRESS}}} if endpoint else {}
        self._node = {
            "Id": "node",
            "Name": f"/{name}",
            "State": {"Running": status != "exited", "Paused": status == "paused", "Restarting": status == "restarting"},
            "Config": {"Labels": {OWNER_LABEL: "us"}},
            "NetworkSettings": {"Networks": attached},
        }

    def containers(self, **_):
        return [{"Id": name} for name in ("node", "web", *(["carrier"] * self._carrier))]

    def networks(self):
        return [{"Id": self._network}] if self._network else []

    def volumes(self):
        return {"Volumes": [{"Name": "data"}] if self._data else None}

    def inspect_container(self, container):
        return self._node if container == "node" else {"Name": f"/{container}", "State": {"Running": False}}

    def inspect_network(self, _name):
        if self._network is None:
            raise NotFound("no such network")
        return {"Id": self._network, "Labels": {OWNER_LABEL: self._owner}}

    def __getattr__(self, change):
        return lambda container, *_, **__: self.done.append(f"{change.partition('_')[0]} {container}")


@pytest.fixture
def heal(monkeypatch):
    def healed(engine):
        seen = SimpleNamespace(lines=[], refreshed=[], done=engine.done)
        monkeypatch.setattr(healing, "refresh", lambda _, options: seen.refreshed.extend(options[1::2]))
        healing.heal("shop", STATE, [engine], seen.lines.append)
        seen.refreshed = [urn.rpartition("::")[2] for urn in seen.refreshed]
        return seen

    return healed


@pytest.mark.parametrize(
    ("found", "done"),
    [
        ({}, []),
        ({"status": "exited"}, ["start node"]),
        ({"status": "paused"}, ["unpause node"]),
        ({"status": "restarting"}, ["restart node"]),
        ({"endpoint": None}, ["connect node"]),
        ({"name": "old"}, ["rename node"]),
    ],
)
def test_containers_are_revived_in_place_and_those_of_the_users_program_are_left_alone(heal, found, done):
    seen = heal(Engine(**found))
    assert (seen.done, seen.refreshed) == (done, [])


@pytest.mark.parametrize(
    ("found", "refreshed"),
    [
        ({"network": None, "status": "exited"}, ["net", "data"]),
        ({"carrier": False}, ["data", "carrier"]),
        ({"data": False}, ["data"]),
    ],
)
def test_pulumi_reads_what_may_be_gone_and_never_a_container_that_exists(heal, found, refreshed):
    seen = heal(Engine(**found))
    assert (seen.done, seen.refreshed) == ([], refreshed)


def test_a_stopped_container_joins_the_network_that_was_created_again():
    engine = Engine(status="exited", network="new")
    healing.finish_healing(STATE, [engine], print, list)
    assert engine.done == ["disconnect node", "connect node", "start node"]


def test_no_container_joins_a_network_of_somebody_else_that_has_the_name(heal):
    assert heal(Engine(status="exited", network="other", owner="them")).done == []


def test_a_container_that_does_not_start_lets_the_update_run_and_fails_it_afterwards(heal):
    def start(_container):
        raise APIError("500", explanation="port is already allocated")

    engine = Engine(status="exited")
    engine.start = start
    assert "node does not start: port is already allocated" in heal(engine).lines
    with pytest.raises(CheckFailed, match="node does not start: port is already allocated"):
        healing.finish_healing(STATE, [engine], print, list)
