"""A stack on several Docker hosts: each object is made by the provider of its host, also the network."""

import json

import pytest
from pulumi.runtime import MockResourceArgs

from tests.existing import hosts_after
from tests.program.test_components import PASSWORDS, plan_of, register
from topologies.plan.nodes import Plan
from topologies.providers import CredentialsProvider
from topologies.stack import absent_hosts

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}


@pytest.fixture(scope="module")
def plan() -> Plan:
    return plan_of("cluster", tls="required", hosts=HOSTS)


@pytest.fixture(scope="module")
def resources(plan: Plan) -> dict[str, MockResourceArgs]:
    recorder, _ = register(plan)
    return {resource.name: resource for resource in recorder.resources}


def provider_of(resource: MockResourceArgs) -> str:
    """The name of the provider that a resource was registered with."""
    return str(resource.provider).rpartition("::")[0].rpartition("::")[2]


def test_containers_and_volumes_are_made_on_the_host_of_their_node(plan: Plan, resources: dict[str, MockResourceArgs]) -> None:
    for node in plan.nodes:
        assert (
            provider_of(resources[node.name])
            == provider_of(resources[f"{node.name}-data-{node.docker_host}"])
            == f"host-{node.docker_host}"
        )
        (first, *_) = resources[node.name].inputs["ports"]
        assert first["ip"] == HOSTS[node.docker_host]["address"]
    for name in HOSTS:
        assert resources[f"host-{name}"].inputs["host"] == f"ssh://{name}"
        assert {provider_of(resources[f"{kind}-{name}"]) for kind in ("image", "config", "carrier")} == {f"host-{name}"}


def test_the_network_connects_the_hosts(resources: dict[str, MockResourceArgs]) -> None:
    network = resources["network"].inputs
    assert (network["driver"], network["attachable"]) == ("overlay", True)


def test_a_host_gets_the_keys_of_its_own_nodes_alone(plan: Plan, resources: dict[str, MockResourceArgs]) -> None:
    for name in HOSTS:
        copied = resources[f"files-{name}"].inputs
        files = copied["files"]["value"]  # within the mark of a secret
        assert copied["engine"] == HOSTS[name]["docker"]
        assert {f"{node.name}/tls.pem" for node in plan.nodes if node.docker_host == name} == {
            path for path in files if path.endswith("tls.pem")
        }
        assert PASSWORDS["admin"] in json.dumps(files)


def test_the_backup_agent_is_on_this_environments_engine_and_reaches_nodes_at_their_hosts() -> None:
    plan = plan_of("cluster", tls="required", hosts=HOSTS, backup={"schedule": "0 3 * * *"})
    recorder, _ = register(plan)
    made = {resource.name: resource for resource in recorder.resources}
    agent, files = made["backup-agent"], made["files"].inputs
    assert (provider_of(agent), made["host-local"].inputs["certPath"]) == ("host-local", ""), "it is a socket"
    assert agent.inputs["volumes"][0]["volumeName"] == files["volume"] != plan.config_volume, "the engine may also be a host"
    assert "engine" not in files
    request = json.loads(files["files"]["value"]["backup/request.json"])
    assert {node["host"] for node in request["inventory"]["nodes"]} == {host["address"] for host in HOSTS.values()}
    assert not any(path.startswith("backup/") for name in HOSTS for path in made[f"files-{name}"].inputs["files"]["value"])


def test_a_second_machine_gets_no_backup_agent_until_the_first_one_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    plan = plan_of("cluster", tls="required", hosts=HOSTS, backup={"schedule": "0 3 * * *"})
    first, second = (
        {one.name: one for one in register(plan, agent_machine={"id": "of the image", "machine": f"{name}.example"})[0].resources}
        for name in ("one", "two")
    )
    old, new = (made["credentials"].inputs for made in (first, second))
    provider = CredentialsProvider()
    assert provider.check(old, old).failures == []
    (failure,) = provider.check(old, new).failures
    assert "runs on the machine one.example" in failure.reason and "forget local --stack shop" in failure.reason
    monkeypatch.setenv(absent_hosts.FORGOTTEN, "local")
    assert provider.check(old, new).failures == []


def test_the_agent_gets_the_files_of_nodes_from_a_server_on_each_host() -> None:
    plan = plan_of("cluster", tls="required", hosts=HOSTS, backup={"point_in_time": True})
    recorder, _ = register(plan)
    made = {resource.name: resource for resource in recorder.resources}
    assert len(made["backup-agent"].inputs["volumes"]) == 4, "its own alone"
    for name, host in HOSTS.items():
        server = made[f"file-server-{name}"]
        assert provider_of(server) == f"host-{name}"
        mounted = {volume["volumeName"] for volume in server.inputs["volumes"]}
        assert mounted == {plan.config_volume, *(node.volume for node in plan.on_host(name).data_nodes)}
        assert server.inputs["ports"][0]["ip"] == host["address"]
        assert made[f"files-{name}"].inputs["files"]["value"]["backup/files.password"] == PASSWORDS["backup"]


def test_an_absent_host_is_left_alone_and_the_network_goes_on_by_another(plan: Plan) -> None:
    containers = tuple(node.container for node in plan.nodes)
    recorder, outputs = register(plan, containers, absent_hosts=("a",))
    made = {resource.name: resource for resource in recorder.resources}
    away = {node.name for node in plan.nodes if node.docker_host == "a"}
    assert away and not away & made.keys()
    assert not [name for name in made if name.endswith("-a")]
    assert made["swarm"].inputs["host"] == "ssh://b"
    assert made["convergence"].inputs["standing"]["absent"] == ["a"]
    assert {node["name"] for node in outputs["inventory"]["nodes"]} == {node.name for node in plan.nodes}


def test_a_gate_finds_nodes_where_they_are_until_they_have_moved(plan: Plan) -> None:
    first, second = [node for node in plan.replacement_order if node.docker_host == "a"]
    containers = tuple(node.container for node in plan.replacement_order)
    recorder, _ = register(
        plan,
        containers,
        hosts=hosts_after(plan, only=set(containers) - {first.container, second.container}),
        current_addresses={
            node.name: {"docker_host": host, "host": HOSTS[host]["address"]} for node, host in ((first, "b"), (second, "c"))
        },
    )
    gates = {
        resource.name: json.loads(resource.inputs["stack"]["value"])
        for resource in recorder.resources
        if resource.name.endswith("-gate") and resource.inputs["is_due"]
    }

    def places(gate: str) -> tuple[str, ...]:
        hosts = {node["name"]: (node["docker_host"], node["host"]) for node in gates[gate]["inventory"]["nodes"]}
        assert all(HOSTS[name]["address"] == address for name, address in hosts.values())
        return tuple(hosts[node.name][0] for node in (first, second))

    assert (places(f"{first.name}-gate"), places(f"{second.name}-gate")) == (("b", "c"), ("a", "c"))
    assert [name for name, inputs in gates.items() if inputs.get("moves")] == [f"{node.name}-gate" for node in (first, second)]


@pytest.mark.parametrize(
    ("before", "after", "reason"),
    [
        ({"node-1": "a"}, {"node-1": "a", "node-2": "b"}, None),
        ({"node-1": "a", "node-2": "b"}, {"node-1": "a"}, None),
        ({"node-1": "a"}, {"node-1": "b"}, None),
        ({"node-1": "a"}, None, "in place"),
        (None, {"node-1": "a"}, "in place"),
        (None, None, None),
    ],
)
def test_an_update_that_would_start_nodes_without_their_data_is_refused(
    before: dict[str, str] | None, after: dict[str, str] | None, reason: str | None
) -> None:
    old, new = ({"users": ["app"], **({"docker_hosts": hosts} if hosts else {})} for hosts in (before, after))
    provider = CredentialsProvider()
    failures = provider.check(old, new).failures
    assert [failure for failure in failures if reason is None or reason not in failure.reason] == []
    assert bool(failures) == (reason is not None)
    assert provider.check({}, new).failures == [], "a new stack may be anywhere"


def test_each_host_of_a_cluster_has_a_spreader_with_nothing_but_the_configuration(plan, resources):
    for name in HOSTS:
        spreader = resources[f"spreader-{name}"]
        assert provider_of(spreader) == f"host-{name}"
        assert [(volume["volumeName"], volume["readOnly"]) for volume in spreader.inputs["volumes"]] == [
            (plan.config_volume, True)
        ]
        assert PASSWORDS["admin"] not in json.dumps(spreader.inputs)


@pytest.mark.parametrize(("topology", "healing"), [("cluster", {"spread": False}), ("sentinel", {})])
def test_other_stacks_have_no_spreader(topology, healing):
    recorder, _ = register(plan_of(topology, tls="required", hosts=HOSTS, healing=healing))
    assert [resource.name for resource in recorder.resources if "spreader" in resource.name] == []
