"""One decision opens a node's gate and lets the provider replace its container. It can replace nothing else that exists."""

import dataclasses
import inspect

import pulumi_docker as docker
import pytest

from tests.existing import hosts_after, inspection_of, labels_of_release_0_7, labels_of_this_release
from tests.program.test_components import CONTAINER, plan_of, register
from tests.program.test_hosts import HOSTS
from topologies.docker.containers.revision import REVISION_LABEL
from topologies.provision.resources import backup_agent, container_resource, file_servers, monitoring, spreaders

IN_PLACE = {"memory", "memory_swap", "cpu_shares", "restart", "must_run"}
REPLACING = set(inspect.signature(docker.ContainerArgs).parameters) - IN_PLACE


def update(plan, hosts):
    return register(plan, tuple(node.container for node in plan.replacement_order), hosts=hosts)[0]


def replaceable(recorder):
    """The containers of which the provider sees any replacing input. The carrier never runs."""
    containers = {name: ignored for (kind, name), ignored in recorder.ignored.items() if kind == CONTAINER and name != "carrier"}
    return {name for name, ignored in containers.items() if not set(ignored) >= REPLACING}


def due(recorder):
    return {name.removesuffix("-gate") for name, gate in recorder.of_type(":Gate").items() if gate["is_due"]}


def with_inspection(host, name, **changes):
    container = f"redis-shop-{name}"
    return dataclasses.replace(host, inspections={**host.inspections, container: host.inspections[container] | changes})


@pytest.mark.parametrize("own_labels", [labels_of_this_release, labels_of_release_0_7])
@pytest.mark.parametrize(
    ("change", "replaced"),
    [
        ({}, set()),
        ({"memory": {"maxmemory": "1gb"}, "restart": "never"}, set()),
        ({"limits": {"cpus": 1}}, {"node-1", "node-2"}),
        ({"limits": {"stop_timeout_seconds": 90}}, {"node-1", "node-2", "sentinel-1", "sentinel-2", "sentinel-3"}),
    ],
)
def test_a_node_can_be_replaced_exactly_if_its_gate_runs(change, replaced, own_labels):
    fields = {"replicas": 1, "endpoint": {}}
    plan = plan_of("sentinel", **fields, **change)

    recorder = update(plan, hosts_after(plan_of("sentinel", **fields), plan, own_labels=own_labels))

    assert due(recorder) == replaceable(recorder) == replaced


def test_an_interrupted_replacement_goes_on_with_the_nodes_that_are_left():
    plan = plan_of("replication", replicas=2)
    (host,) = hosts_after(plan)

    recorder = update(plan, [with_inspection(host, "node-1", Image="sha256:old")])

    assert due(recorder) == replaceable(recorder) == {"node-1"}
    assert recorder.of_type("Container")["node-1"]["image"] == host.images[plan.image]


def test_what_changes_in_place_is_not_ignored():
    plan = plan_of("standalone")
    ignored = update(plan, hosts_after(plan)).ignored[CONTAINER, "node-1"]
    assert {"cpus", "image", "labels", "ports"} <= set(ignored)
    assert not IN_PLACE & set(ignored)


def test_the_network_and_the_volumes_are_never_replaced_under_their_containers():
    plan = plan_of("standalone")
    ignored = {name: set(inputs) for (_, name), inputs in update(plan, hosts_after(plan)).ignored.items()}
    assert ignored["network"] == set(inspect.signature(docker.NetworkArgs).parameters)
    assert ignored["config"] == ignored["node-1-data"] == set(inspect.signature(docker.VolumeArgs).parameters)


@pytest.mark.parametrize(("is_running", "expected"), [(True, {"endpoint"}), (False, {"endpoint", "node-1"})])
def test_a_container_without_its_network_is_left_to_the_provider_unless_it_is_a_running_node(is_running, expected):
    plan = plan_of("replication", replicas=1, endpoint={})
    (host,) = hosts_after(plan)
    for name in ("node-1", "endpoint"):
        removed_network = {"Networks": {plan.network: {"NetworkID": "removed"}}}
        host = with_inspection(host, name, State={"Running": is_running}, NetworkSettings=removed_network)

    assert replaceable(update(plan, [host])) == expected


def test_agents_that_are_as_described_cannot_be_replaced(monkeypatch):
    plan = plan_of("cluster", tls="required", hosts=HOSTS, backup={"point_in_time": True}, monitoring={}, endpoint=None)
    created = {}

    def create(name, description, host, *arguments):
        labels = labels_of_this_release(plan, description)
        created.setdefault(host.docker_host, {})[description.name] = inspection_of(description, labels)
        return container_resource.container_resource(name, description, host, *arguments)

    for module in (backup_agent, file_servers, monitoring, spreaders):
        monkeypatch.setattr(module, "container_resource", create)
    agents = {name for name in replaceable(update(plan, hosts_after(plan))) if not name.startswith("carrier")}
    assert {name.rpartition("-")[0] for name in agents} == {"backup", "file-server", "disk-reporter", "spreader"}

    hosts = [dataclasses.replace(host, inspections=host.inspections | created[host.docker_host]) for host in hosts_after(plan)]
    agent_host = dataclasses.replace(hosts[0], docker_host="local", inspections=created["local"])
    recorder, _ = register(plan, tuple(node.container for node in plan.nodes), hosts=hosts, agent_host=agent_host)

    assert not agents & replaceable(recorder)


def test_the_revision_of_a_default_node_stays():
    """It is stored on containers. If this fails, updating the toolkit would replace every node."""
    containers = register(plan_of("sentinel"))[0].of_type("Container")
    labels = {name: {entry["label"]: entry["value"] for entry in containers[name]["labels"]} for name in ("node-1", "sentinel-1")}
    assert (labels["node-1"][REVISION_LABEL], labels["sentinel-1"][REVISION_LABEL]) == ("0816961a029d0478", "7e055006bf2870af")
