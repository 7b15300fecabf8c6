"""What becomes of containers and networks that Pulumi's state lacks: imported, refused or removed."""

import sys
from types import SimpleNamespace

import pytest
from docker.errors import NotFound

from tests.unit.projects import checkout
from topologies.docker.containers.revision import IMPORTED, REVISION_LABEL
from topologies.errors import CheckFailed
from topologies.provision.lifecycle import unknown_objects
from topologies.provision.lifecycle.confirmation import Declined
from topologies.provision.lifecycle.deployed_objects import CONTAINER_TYPE
from topologies.provision.lifecycle.unknown_objects import clear_unknown, describe_unknown, find_unknown
from topologies.spec.fields.stack import Spec
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import COMPONENT_TYPE, CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.spec_project import SpecStack
from topologies.stack.state_resources import prerequisites

ROOT = f"urn:pulumi:shop::redis-topologies::{COMPONENT_TYPE}"
COMPONENT = f"{ROOT}::shop"
PROVIDER, NETWORK, VOLUME = "pulumi:providers:docker", "docker:index/network:Network", "docker:index/volume:Volume"


def resource(kind, name, identifier, host=None, **inputs):
    provider = {"provider": f"{ROOT}${PROVIDER}::host-{host}::{host}"} if host else {}
    identity = {"urn": f"{ROOT}${kind}::{name}", "type": kind, "id": identifier, "parent": COMPONENT}
    return {**identity, **provider, "inputs": inputs, "outputs": dict(inputs)}


def node(host="a", identifier="old", **flags):
    return resource(CONTAINER_TYPE, "node-1", identifier, host, destroyGraceSeconds=77) | flags


def deployed(*containers):
    """The resources of a stack on the hosts a and b."""
    resources = [{"urn": COMPONENT, "type": COMPONENT_TYPE}, resource(CREDENTIALS_TYPE, "credentials", "c", stack="shop")]
    for host in "ab":
        resources.append(resource(PROVIDER, f"host-{host}", host) | {"inputs": {"host": f"ssh://{host}"}})
        resources.append(resource(VOLUME, f"config-{host}", "redis-shop-config", host))
    convergence = resource(CONVERGENCE_TYPE, "convergence", "done", inventory={"stack": "shop"})
    return [*resources, resource(NETWORK, "network", "net", "a"), *containers, convergence]


class Engine:
    """A Docker host with the stack's network. `removed` has the ids of what was removed from it."""

    def __init__(self, host, network="net"):
        self.address, self.inspections, self.removed, self._network = f"ssh://{host}", {}, [], network
        self.api = SimpleNamespace(
            address=self.address,
            containers=self._listed,
            networks=lambda **_: [{"Id": self._network, "Name": "redis-shop"}],
            inspect_container=self._inspect,
            remove_network=self.removed.append,
        )
        self.containers = SimpleNamespace(get=self._get)

    def add(self, identifier, name="redis-shop-node-1", status="running", of_node="node-1"):
        labels = {"redis-topologies.stack": "shop", REVISION_LABEL: "0123"}
        labels |= {"redis-topologies.node": of_node, "redis-topologies.shard": "1"} if of_node else {}
        self.inspections[identifier] = {
            "Id": identifier,
            "Name": f"/{name}",
            "Image": "sha256:1",
            "State": {"Running": status in ("running", "paused"), "Status": status},
            "Config": {"Labels": labels, "StopTimeout": 60},
            "HostConfig": {},
            "Mounts": [{"Name": "redis-shop-config"}],
            "NetworkSettings": {"Networks": {"redis-shop": {"IPAMConfig": {"IPv4Address": "10.0.0.11"}}}},
        }
        return self

    def _listed(self, filters, **_):
        found = () if "network" in filters else self.inspections.values()
        return [{"Id": it["Id"], "Names": [it["Name"]], "State": it["State"]["Status"], **it["Config"]} for it in found]

    def _inspect(self, identifier):
        if identifier not in self.inspections:
            raise NotFound(identifier)
        return self.inspections[identifier]

    def _get(self, identifier):
        return SimpleNamespace(id=identifier, status="exited", remove=lambda **_: self.removed.append(identifier))


@pytest.fixture
def resources(monkeypatch):
    """The resources in the state, which an import exchanges."""
    state = {"deployment": {"resources": []}}

    def import_state(_home, imported):
        state["deployment"]["resources"][:] = imported["deployment"]["resources"]

    monkeypatch.setattr(PulumiStack, "export", lambda _: state)
    monkeypatch.setattr(PulumiStack, "import_state", import_state)
    monkeypatch.setattr(SpecStack, "spec", lambda *_: Spec(topology="standalone"))
    monkeypatch.setattr(unknown_objects, "loss_without_state", lambda _: None)
    return state["deployment"]["resources"]


@pytest.fixture
def stack(tmp_path):
    stack = checkout(tmp_path).stack("shop")
    stack.owner = "me"
    return stack


def clear(stack, *engines, is_certain=True):
    clear_unknown(engines, stack, is_certain=is_certain, yes=False)


def containers_in(resources):
    return {found["urn"].rpartition("::")[2]: found for found in resources if found["type"] == CONTAINER_TYPE}


@pytest.mark.parametrize("is_certain", [True, False], ids=["local backend", "remote backend"])
@pytest.mark.parametrize(
    ("former", "name", "status"),
    [
        (node(), "redis-shop-node-1", "running"),
        (node(), "redis-shop-node-1", "exited"),
        (node(), "8b3b3c4de280_redis-shop-node-1", "running"),
        (node(pendingReplacement=True), "redis-shop-node-1", "running"),
        (node("b", pendingReplacement=True), "redis-shop-node-1", "running"),
    ],
    ids=["re-created", "stopped since", "under a temporary name", "by a killed replacement", "by a killed move"],
)
def test_a_container_takes_the_entry_of_its_predecessor(stack, resources, former, name, status, is_certain):
    resources += deployed(former)
    engine = Engine("a").add("new", name, status)
    clear(stack, engine, Engine("b"), is_certain=is_certain)
    (entry,) = containers_in(resources).values()
    assert (entry["id"], entry["provider"], entry["outputs"]["destroyGraceSeconds"]) == ("new", node()["provider"], 77)
    assert "pendingReplacement" not in entry
    assert {"label": REVISION_LABEL, "value": IMPORTED} in entry["outputs"]["labels"]
    assert engine.removed == []
    assert not list(describe_unknown(find_unknown([engine], stack)))


def test_running_containers_without_an_entry_get_the_names_that_the_program_declares(stack, resources):
    resources += deployed()
    first = Engine("a").add("node").add("files-a", "redis-shop-file-server", of_node=None)
    second = Engine("b").add("proxy", "redis-shop-endpoint-b", of_node=None).add("idle", "redis-shop-carrier", "created", None)
    clear(stack, first, second)
    entries = containers_in(resources)
    assert {name: entry["id"] for name, entry in entries.items()} == {
        "node-1": "node",
        "file-server-a": "files-a",
        "endpoint-b": "proxy",
    }
    assert "::host-b::" in entries["endpoint-b"]["provider"]
    assert entries["node-1"]["outputs"]["destroyGraceSeconds"] == 60
    assert (first.removed, second.removed) == ([], ["idle"])
    urns = [found["urn"] for found in resources]
    assert all(prerequisites(found) <= set(urns[:position]) for position, found in enumerate(resources))
    assert entries["node-1"]["urn"] in resources[-1]["dependencies"]


def test_a_predecessor_that_was_set_aside_is_removed(stack, resources):
    resources += deployed(node())
    engine = Engine("a").add("old", "redis-shop-node-1-old", "exited").add("new")
    clear(stack, engine)
    assert (containers_in(resources)["node-1"]["id"], engine.removed) == ("new", ["old"])


@pytest.mark.parametrize("host", ["a", "b"], ids=["beside the node", "on another host"])
def test_a_second_running_container_of_a_node_is_neither_imported_nor_removed(stack, resources, host):
    resources += deployed(node())
    engines = {"a": Engine("a").add("old"), "b": Engine("b")}
    engines[host].add("copy", "twin")
    with pytest.raises(CheckFailed, match=f"docker -H ssh://{host} stop twin"):
        clear(stack, *engines.values())
    assert (containers_in(resources)["node-1"]["id"], engines[host].removed) == ("old", [])


def test_a_dry_run_names_both_and_changes_nothing(stack, resources):
    resources += deployed(node())
    engine = Engine("a").add("new").add("idle", "redis-shop-carrier", "created", None)
    imported, removed = describe_unknown(find_unknown([engine], stack))
    assert imported.startswith("would import container redis-shop-node-1 ")
    assert removed.startswith("would remove container redis-shop-carrier,")
    assert (resources, engine.removed) == (deployed(node()), [])


@pytest.mark.usefixtures("resources")
class TestLostState:
    def test_containers_go_before_their_network(self, stack):
        engine = Engine("a").add("new")
        clear(stack, engine)
        assert engine.removed == ["new", "net"]

    def test_nothing_goes_while_another_pulumi_may_be_creating_it(self, stack):
        engine = Engine("a").add("new")
        clear(stack, engine, is_certain=False)
        assert engine.removed == []

    def test_nothing_goes_before_the_user_has_agreed(self, stack, monkeypatch):
        monkeypatch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: True, readline=lambda: "\n"))
        monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
        engine = Engine("a").add("new")
        with pytest.raises(Declined):
            clear(stack, engine)
        assert engine.removed == []

    @pytest.mark.parametrize(("status", "reason"), [("running", "has keys in memory alone"), ("paused", "is paused")])
    def test_nothing_goes_on_any_host_while_a_node_may_have_unsaved_data(self, stack, monkeypatch, status, reason):
        monkeypatch.setattr(
            unknown_objects, "loss_without_state", lambda found: found.id == "full" and "has keys in memory alone"
        )
        first, second = Engine("a").add("saved"), Engine("b").add("full", "redis-shop-node-2", status, "node-2")
        with pytest.raises(CheckFailed, match=f": redis-shop-node-2 {reason}"):
            clear(stack, first, second)
        assert first.removed + second.removed == []

        monkeypatch.setattr(SpecStack, "spec", lambda *_: Spec(topology="standalone", change={"accept_loss": True}))
        clear(stack, first, second)
        assert sorted(first.removed + second.removed) == ["full", "net", "saved"]
