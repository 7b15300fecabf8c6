"""Which conflicts with the Docker engine's contents are refused before an update; pure values only."""

import dataclasses
from collections.abc import Mapping
from ipaddress import IPv4Network

import pytest

from topologies.backup.docker_objects import agent_container, file_server_container
from topologies.docker.engine.engine_state import EngineState, FoundContainer, FoundNetwork, FoundVolume
from topologies.docker.engine.host_network import Route, has_address
from topologies.plan.addresses import addressing
from topologies.plan.nodes import FORWARDER_LABEL, ONE_HOP, Plan, make_plan
from topologies.provision.preflight import conflicts
from topologies.remedies import Remedy
from topologies.spec.fields.stack import Spec

OWNER = "0123456789ab"


def problems(*arguments, **options):
    return tuple(map(str, conflicts.problems(*arguments, **options)))


def plan_of(topology: str = "cluster", **fields: object) -> Plan:
    spec = Spec.model_validate({"topology": topology, **fields})
    return make_plan(spec, "shop", addressing(7, spec.network.subnet, spec.network.port_base), OWNER)


def engine_with(plan: Plan, **found: object) -> EngineState:
    state = EngineState(address="unix:///var/run/docker.sock", images={plan.image: "sha256:1"})
    return dataclasses.replace(state, **found)  # type: ignore[arg-type]


def standing(plan: Plan, owner: str = OWNER) -> tuple[FoundContainer, ...]:
    nodes = tuple(
        FoundContainer(
            node.container,
            {**node.labels, "redis-topologies.owner": owner},
            "sha256:1",
            frozenset({node.host_port}),
            True,
            endpoints={inside: (node.host, outside) for inside, outside in node.published.items()},
        )
        for node in plan.nodes
    )
    carrier = FoundContainer(
        plan.carrier, {**plan.carrier_labels, "redis-topologies.owner": owner}, "sha256:1", frozenset(), False
    )
    return (*nodes, carrier)


def kept(plan: Plan, **identity: str) -> tuple[FoundVolume, ...]:
    fields = {
        "topology": plan.spec.topology,
        "shards": str(plan.spec.shard_count),
        "engine": "redis",
        "version": "8.0.2",
    } | identity
    return tuple(FoundVolume(node.volume, node.labels, fields) for node in plan.data_nodes)


def test_an_empty_engine_takes_any_plan() -> None:
    plan = plan_of()
    assert problems(plan, engine_with(plan)) == ()


def test_a_stack_that_stands_as_planned_is_let_through() -> None:
    plan = plan_of()
    ports = frozenset(node.host_port for node in plan.nodes)
    assert problems(plan, engine_with(plan, containers=standing(plan), busy_ports=ports)) == ()


def test_containers_of_another_owner_are_never_taken_over() -> None:
    plan = plan_of("standalone")
    found = problems(plan, engine_with(plan, containers=standing(plan, owner="ffffffffffff")))
    assert found == (found[0],)
    assert "redis-topologies up --stack shop --set owner=ffffffffffff" in found[0]


def test_a_container_that_no_stack_made_is_named() -> None:
    plan = plan_of("standalone")
    stranger = FoundContainer("redis-shop-node-1", {}, "sha256:1", frozenset(), True)
    (problem,) = problems(plan, engine_with(plan, containers=(stranger,)))
    assert problem.startswith("container redis-shop-node-1 exists and was not made by this Pulumi stack")


def test_volumes_of_another_backend_are_not_adopted() -> None:
    plan = plan_of("standalone")
    volume = FoundVolume(plan.nodes[0].volume, {**plan.nodes[0].labels, "redis-topologies.owner": "ffffffffffff"})
    (problem,) = problems(plan, engine_with(plan, volumes=(volume,)))
    assert "redis-topologies up --stack shop --set owner=ffffffffffff" in problem
    adopting = plan_of("standalone", data={"adopt_owner": "ffffffffffff"})
    assert problems(adopting, engine_with(adopting, volumes=(volume,))) == ()


def test_a_subnet_that_overlaps_another_network_is_refused_with_both_names() -> None:
    plan = plan_of(network={"subnet": "10.50.0.0/24"})
    (problem,) = problems(plan, engine_with(plan, networks=(FoundNetwork("office", ("10.50.0.0/16",), {}),)))
    assert "network.subnet 10.50.0.0/24 overlaps 10.50.0.0/16 of the Docker network office" in problem


def test_a_subnet_that_the_machine_reaches_elsewhere_is_refused_with_the_interface() -> None:
    plan = plan_of(network={"subnet": "10.50.0.0/24"})
    office = Route(IPv4Network("10.50.0.0/25"), "tun0")
    (problem,) = problems(plan, engine_with(plan, routes=(office,)))
    assert "network.subnet 10.50.0.0/24 overlaps 10.50.0.0/25, which this machine reaches through tun0" in problem
    larger = Route(IPv4Network("10.0.0.0/8"), "tun0")
    assert problems(plan, engine_with(plan, routes=(larger,))) == (), (
        "the route to the smaller network wins, which is the stack's"
    )


def test_a_port_on_which_somebody_listens_is_refused() -> None:
    plan = plan_of("standalone")
    port = plan.nodes[0].host_port
    (problem,) = problems(plan, engine_with(plan, busy_ports=frozenset({port})))
    assert f"port {port} for node-1 is taken" in problem


def test_a_port_that_another_container_publishes_is_refused_with_its_name() -> None:
    plan = plan_of("standalone")
    port = plan.nodes[0].host_port
    other = FoundContainer("web", {}, "sha256:2", frozenset({port}), True)
    (problem,) = problems(plan, engine_with(plan, containers=(other,), busy_ports=frozenset({port})))
    assert problem.startswith(f"port {port} for node-1 is published by container web")


@pytest.mark.parametrize("has_carrier", [True, False], ids=["with the carrier", "after docker container prune"])
@pytest.mark.parametrize(("deployed", "declared"), [("cluster", "sentinel"), ("standalone", "cluster")])
def test_a_stack_neither_becomes_a_cluster_nor_stops_being_one(deployed, declared, has_carrier):
    before, after = plan_of(deployed), plan_of(declared)
    containers = [found for found in standing(before) if has_carrier or found.running]
    found = problems(after, engine_with(after, containers=containers))
    assert any(f"cannot become {declared} in place" in problem for problem in found)


def test_standalone_may_become_replication_in_place() -> None:
    before, after = plan_of("standalone"), plan_of("replication")
    assert problems(after, engine_with(after, containers=standing(before))) == ()


def test_other_numbers_of_shards_replicas_and_sentinels_are_let_through() -> None:
    shapes = ((plan_of(shards=3), plan_of(shards=5)), (plan_of("replication", replicas=2), plan_of("replication", replicas=1)))
    for one, other in (*shapes, (plan_of("sentinel", sentinel={"count": 5}), plan_of("sentinel", sentinel={"count": 3}))):
        for before, after in ((one, other), (other, one)):
            assert problems(after, engine_with(after, containers=standing(before))) == ()


def test_volumes_of_nodes_that_left_do_not_hinder_a_stack_that_stands() -> None:
    three, five, four = plan_of(shards=3), plan_of(shards=5), plan_of(shards=4)
    left = tuple(volume for volume in kept(five) if volume.name not in {node.volume for node in three.nodes})
    assert problems(four, engine_with(four, containers=standing(three), volumes=left)) == ()


def test_what_a_newer_engine_left_is_refused_also_while_the_stack_stands() -> None:
    three, four = plan_of(shards=3, engine={"version": "7.0"}), plan_of(shards=4, engine={"version": "7.0"})
    left = tuple(v for v in kept(four, version="8.0.2") if v.name not in {node.volume for node in three.nodes})
    assert any(
        "cannot read" in problem for problem in problems(four, engine_with(four, containers=standing(three), volumes=left))
    )


def test_empty_volumes_of_nodes_that_left_do_not_hinder_the_next_up_after_a_destroy() -> None:
    three, five = plan_of(shards=3), plan_of(shards=5)
    empty = tuple(dataclasses.replace(v, identity={}) for v in kept(five) if v.name not in {node.volume for node in three.nodes})
    assert problems(three, engine_with(three, volumes=(*kept(three), *empty))) == ()


def test_kept_data_of_the_same_shape_is_adopted() -> None:
    plan = plan_of()
    assert problems(plan, engine_with(plan, volumes=kept(plan))) == ()


def test_kept_data_with_another_shard_count_is_refused_with_the_choices() -> None:
    plan = plan_of()
    (problem,) = problems(plan, engine_with(plan, volumes=kept(plan, shards="5")))
    assert "it was written with 5 shards, the spec says 3" in problem
    assert problem.endswith("`redis-topologies down --stack shop --data delete`")


def test_kept_data_of_a_newer_engine_is_refused() -> None:
    plan = plan_of("standalone", engine={"version": "7.0"})
    (problem,) = problems(plan, engine_with(plan, volumes=kept(plan, version="8.0.2")))
    assert "redis 8.0.2, which redis 7.0 cannot read" in problem


def test_valkey_adopts_data_of_redis_7_0_but_not_of_redis_8() -> None:
    plan = plan_of("standalone", engine={"name": "valkey", "version": "8.1"})
    assert problems(plan, engine_with(plan, volumes=kept(plan, version="7.0.15"))) == ()
    assert problems(plan, engine_with(plan, volumes=kept(plan, version="8.0.2"))) != ()


def test_a_destroyed_stack_does_not_come_back_without_the_node_that_may_have_been_its_primary() -> None:
    """`node-1` may have been down for a week before that: its old data would be served as if nothing had happened."""
    pair, single = plan_of("replication", replicas=1), plan_of("standalone")
    (problem,) = problems(single, engine_with(single, volumes=kept(pair)))
    assert f"{pair.nodes[1].volume} belong to it and may hold the newest data" in problem


def test_kept_volumes_that_the_spec_has_no_node_for_are_named() -> None:
    big, small = plan_of(replicas=2), plan_of(replicas=1)
    (problem,) = problems(small, engine_with(small, volumes=kept(big)))
    assert "redis-shop-node-1-3-data" in problem


def test_a_downgrade_that_cannot_read_what_running_nodes_wrote_is_refused() -> None:
    plan = plan_of("cluster", engine={"name": "redis", "version": "7.0"})
    found = problems(plan, engine_with(plan, containers=standing(plan), volumes=kept(plan)))
    assert len(found) == 2
    assert "would be lost: it was written by redis 8.0.2, which redis 7.0 cannot read" in found[0]
    assert "migrate run --stack shop-2 --from stack:shop" in found[1]
    assert problems(plan, engine_with(plan, containers=standing(plan), volumes=kept(plan, version="7.0.15"))) == ()


def test_an_upgrade_that_stopped_at_a_replica_can_go_back_when_its_copy_is_given_up() -> None:
    plan = plan_of("cluster", engine={"name": "redis", "version": "7.0"})
    volumes = tuple(
        dataclasses.replace(volume, identity={**volume.identity, "version": "8.0.2" if "node-1-2" in volume.name else "7.0.15"})
        for volume in kept(plan)
    )
    found = conflicts.problems(plan, engine_with(plan, containers=standing(plan), volumes=volumes))
    commands = ["docker rm --force redis-shop-node-1-2", "docker volume rm redis-shop-node-1-2-data"]
    assert [step.command() for step in found[1].advice] == commands
    primary = engine_with(plan, containers=standing(plan), volumes=volumes, primaries=frozenset({"redis-shop-node-1-2"}))
    assert "migrate run" in problems(plan, primary)[1]


def test_data_that_may_be_in_databases_beyond_the_declared_ones_is_not_loaded() -> None:
    """A server with fewer databases would put their keys into another one, where they replace what is there."""
    fewer, same = (plan_of("replication", parameters={"databases": number}) for number in (4, 16))
    volumes = kept(fewer, databases="16")
    (problem,) = problems(fewer, engine_with(fewer, volumes=volumes))
    assert "written with 16 databases, the spec has 4" in problem
    assert problems(same, engine_with(same, volumes=volumes)) == ()
    running = standing(fewer)
    assert problems(fewer, engine_with(fewer, volumes=volumes, containers=running)) == (), "it is asked"
    stopped = (dataclasses.replace(running[0], running=False), *running[1:])
    (problem,) = problems(fewer, engine_with(fewer, volumes=volumes, containers=stopped))
    assert problem.startswith("node-1 is stopped, so it cannot say")


def running(before: Plan, with_tls: bool) -> tuple[FoundContainer, ...]:
    """The containers of a stack, as Docker lists them."""
    command = "sh /config/scripts/start.sh /config/node" + (" tls" if with_tls else "")
    return tuple(dataclasses.replace(found, command=command) for found in standing(before))


@pytest.mark.parametrize(
    ("before", "after", "allowed"),
    [
        ("off", "preferred", True),
        ("preferred", "required", True),
        ("required", "preferred", True),
        ("preferred", "off", True),
        ("off", "required", False),
        ("required", "off", False),
    ],
)
def test_tls_is_switched_in_two_steps_so_that_applications_can_change_one_by_one(before: str, after: str, allowed: bool) -> None:
    plan = plan_of(tls=after)
    found = problems(plan, engine_with(plan, containers=running(plan_of(tls=before), before != "off")))
    assert not found if allowed else "use tls: preferred first" in found[0]


def test_an_address_that_the_machine_does_not_have_is_refused_before_a_container_is_replaced() -> None:
    plan = plan_of(tls="required", network={"address": "192.0.2.1"})
    state = engine_with(plan, containers=running(plan, with_tls=True))
    assert problems(plan, state) == ()
    (problem,) = problems(plan, dataclasses.replace(state, missing_address="192.0.2.1"))
    assert "no address of this machine" in problem
    assert has_address("127.0.0.1") and not has_address("192.0.2.1")


HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}


def hosts_with(plan: Plan, **changes: Mapping[str, object]) -> list[EngineState]:
    """The engines of three hosts in one swarm; `changes` by the name of the host."""
    return [engine_with(plan, **{"docker_host": name, "swarm": "s1", **changes.get(name, {})}) for name in HOSTS]


def test_hosts_in_one_swarm_take_a_plan_and_others_are_told_to_join() -> None:
    plan = plan_of("cluster", tls="required", hosts=HOSTS)
    assert problems(plan, *hosts_with(plan)) == ()
    (without,) = problems(plan, *hosts_with(plan, b={"swarm": ""}))
    assert "b manages none; run `redis-topologies hosts join --stack shop`" in without
    (headless,) = problems(plan, *hosts_with(plan, b={"swarm": "", "lacks_leader": True}))
    assert "the swarm has no leader" in headless
    (different,) = problems(plan, *hosts_with(plan, b={"swarm": "s2"}))
    assert "they manage different ones" in different


def test_a_port_is_taken_only_on_the_host_where_the_node_runs() -> None:
    plan = plan_of("cluster", tls="required", hosts=HOSTS)
    node = plan.nodes[0]
    other = next(name for name in HOSTS if name != node.docker_host)
    stranger = (FoundContainer("web", {}, "sha256:2", frozenset({node.host_port}), True),)
    assert problems(plan, *hosts_with(plan, **{other: {"containers": stranger}})) == ()
    (taken,) = problems(plan, *hosts_with(plan, **{node.docker_host: {"containers": stranger}}))
    assert f"port {node.host_port} for {node.name} is published by container web" in taken


def test_ports_of_the_backup_agent_and_its_file_servers_are_looked_at_where_they_are_published() -> None:
    """The agent is on the engine of this environment, and a file server on each host."""
    plan = plan_of("cluster", tls="required", hosts=HOSTS, backup={"point_in_time": True})

    def published(container: str, port: int) -> dict[str, tuple[FoundContainer, ...]]:
        return {"containers": (FoundContainer(container, {}, "sha256:2", frozenset({port}), running=True),)}

    own = engine_with(plan, **published(agent_container(plan.stack), plan.agent_port))
    files = published(file_server_container(plan.stack), plan.file_server_port)
    assert problems(plan, *hosts_with(plan, a=files), own=own) == (), "the stack's own"
    other = engine_with(plan, **published("redis-else-backup-agent", plan.agent_port))
    (taken,) = problems(plan, *hosts_with(plan), own=other)
    assert taken.startswith(f"port {plan.agent_port} for the backup agent is published by container redis-else-backup-agent")
    (taken,) = problems(plan, *hosts_with(plan, b=published("web", plan.file_server_port)))
    assert taken.startswith(f"port {plan.file_server_port} for the file server of backups is published by container web")


def test_another_subnet_is_refused_while_nodes_run() -> None:
    before, after = (plan_of(network={"subnet": subnet}) for subnet in ("10.40.0.0/24", "10.50.0.0/24"))
    network = FoundNetwork(before.network, (before.subnet,), before.labels)
    (problem,) = problems(after, engine_with(after, containers=standing(before), networks=(network,)))
    assert problem.startswith("network.subnet is 10.50.0.0/24, but the nodes of stack shop run in 10.40.0.0/24")
    assert problems(after, engine_with(after, networks=(network,))) == (), "an interrupted `down` has left the network alone"


@pytest.mark.parametrize(
    ("is_open", "is_exposed", "sysctls", "is_refused"),
    [(True, True, {}, True), (True, True, ONE_HOP, False), (True, False, {}, False), (False, True, {}, False)],
)
def test_a_login_without_a_password_waits_for_a_forwarder_that_keeps_other_machines_out(is_open, is_exposed, sysctls, is_refused):
    plan = plan_of("standalone", passwordless_login=is_open)
    labels = {FORWARDER_LABEL: "shop", "com.docker.compose.service": "redis", "com.docker.compose.project.working_dir": "/shop"}
    forwarder = FoundContainer("shop-redis-1", labels, "sha256:2", frozenset(), False, sysctls=sysctls)
    found = conflicts.problems(plan, engine_with(plan, containers=(forwarder,), is_exposed=is_exposed))
    assert [advice.remedy for problem in found for advice in problem.advice] == ([Remedy.COMPOSE] if is_refused else [])
