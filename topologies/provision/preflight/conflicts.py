"""Refuses a plan that cannot be carried out on this Docker engine, before any resource is registered. Pure.

It runs in the Pulumi program itself, so preview and update both stop, also with `--skip-preview`.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from ipaddress import IPv4Network

from topologies.backup.docker_objects import agent_container, file_server_container
from topologies.docker.containers.forwarders import renewal
from topologies.docker.engine.engine_state import NO_LEADER, EngineState, FoundVolume, joined, stack_of
from topologies.health.observing.open_containers import is_open
from topologies.plan.config_files import TLS_ARGUMENT
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import (
    FORWARDER_LABEL,
    LABEL_PREFIX,
    ONE_HOP,
    PORT_LABEL,
    TEMPORARY_REPLICA,
    TLS_LABEL,
    Plan,
    PlannedNode,
    is_cluster_node,
)
from topologies.plan.redis_conf_parameters import data_node_parameters
from topologies.provision.preflight.existing_nodes import leaving_nodes, own_containers
from topologies.remedies import Advice, Message, Remedy, advised
from topologies.spec.engine_versions import UNRECORDED_VERSIONS, reads_data_of, release
from topologies.spec.fields.stack import LOOPBACK
from topologies.stack.inventory import database_limit
from topologies.stack.other_state import adoption_cost, of_other_state


def problems(plan: Plan, *states: EngineState, own: EngineState | None = None) -> tuple[str | Message, ...]:
    """Every reason why this plan cannot be carried out on the engines of its Docker hosts; empty when it can.

    `own` is the engine of this environment, where a stack on several hosts has its backup agent.
    """
    state = joined(states)
    return (
        *_on_each_host((_foreign_objects, _cpu_limit), plan, states),
        *address_problems(plan, *states, own=own),
        *_swarm(plan, states),
        *_changes(plan, state),
        *_other_kind(plan, state),
        *_inside_ports(plan, state),
        *_encryption(plan, state),
        *_open_servers(plan, state),
        *_open_forwarders(plan, state),
        *_kept_data(plan, state),
        *_running_data(plan, state),
    )


def address_problems(plan: Plan, *states: EngineState, own: EngineState | None = None) -> tuple[str | Message, ...]:
    """Those of `problems` that other addresses or ports would solve."""
    agent = _taken(own, [("the backup agent", agent_container(plan.stack), LOOPBACK, plan.agent_port)]) if own else ()
    return (*_on_each_host((_addresses, _ports), plan, states), *agent)


def _on_each_host(
    looks: Iterable[Callable[[Plan, EngineState], Iterator[str | Message]]], plan: Plan, states: Iterable[EngineState]
) -> Iterable[str | Message]:
    """Run checks on each host, and deduplicate the problems."""
    return dict.fromkeys(reason for look in looks for state in states for reason in look(plan.on_host(state.docker_host), state))


def _cpu_limit(plan: Plan, state: EngineState) -> Iterator[str]:
    """Docker would refuse the new container only after the old one is gone."""
    wanted = plan.spec.limits.cpus
    if wanted and state.cpus == 0:
        yield "limits.cpus is set, but the kernel of the Docker host cannot limit CPU time; remove it"
    elif wanted and state.cpus and wanted > state.cpus:
        yield f"limits.cpus is {wanted:g}, but the Docker host has {state.cpus} CPUs; use at most that"


def _foreign_objects(plan: Plan, state: EngineState) -> Iterator[str | Message]:
    """Objects with names of this stack that it did not make."""
    containers = {plan.carrier, *(node.container for node in plan.nodes), *(entry.container for entry in planned_endpoints(plan))}
    volumes = {node.volume for node in plan.nodes}
    found = [
        *(("container", one.name, one.labels) for one in state.containers if one.name in containers),
        *(("network", one.name, one.labels) for one in state.networks if one.name == plan.network),
        *(("volume", one.name, one.labels) for one in state.volumes if one.name in volumes),
    ]
    owners = set()
    for kind, name, labels in found:
        owner = labels.get(f"{LABEL_PREFIX}.owner")
        if owner == plan.owner or (kind == "volume" and owner in (None, plan.spec.data.adopt_owner)):
            continue
        if owner is None:
            yield f"{kind} {name} exists and was not made by this Pulumi stack; remove it, or give this stack another name"
        else:
            owners.add(owner)
    for owner in sorted(owners):
        adopt = (
            f'If only its data is left, data={{"adopt_owner": "{owner}"}} adopts that'
            if plan.resource_prefix
            else advised(
                f"Only if that state is lost, adopt the stack. Unless you have its passphrase, {adoption_cost(plan.stack)}",
                Remedy.UP(plan.stack, "--set", f"owner={owner}", when="to adopt it"),
            )
        )
        yield advised(f"{of_other_state(plan.stack, owner)}.\n    For a second stack, choose another name.\n    ", adopt)


def _addresses(plan: Plan, state: EngineState) -> Iterator[str]:
    """Other networks with addresses of the stack's subnet."""
    wanted = IPv4Network(plan.subnet)
    for network in state.networks:
        for subnet in network.subnets if network.name != plan.network else ():
            if ":" not in subnet and wanted.overlaps(IPv4Network(subnet)):
                yield (
                    f"network.subnet {plan.subnet} overlaps {subnet} of the Docker network {network.name}; "
                    "choose another network.subnet, or leave it out to get a free one"
                )
    for route in state.routes:
        if route.hides(wanted):
            yield (
                f"network.subnet {plan.subnet} overlaps {route.subnet}, which this machine reaches through {route.interface} "
                "(a LAN or VPN), so no node could be reached; choose another network.subnet, or leave it out to get a free one"
            )


def _ports(plan: Plan, state: EngineState) -> Iterator[str]:
    """Ports of the stack that something else uses, and an address that this machine does not have."""
    if state.missing_address:
        yield (
            f"network.address {state.missing_address} is no address of this machine, so no port can be published there; "
            "`ip address` lists those it has"
        )
    nodes = (*plan.nodes, *plan.surge)
    wanted = [(node.name, node.container, node.host, port) for node in nodes for port in node.published.values()]
    endpoints = [entry for entry in planned_endpoints(plan) if entry.docker_host == state.docker_host]
    wanted += [(entry.name, entry.container, entry.host, port) for entry in endpoints for port in entry.published.values()]
    if plan.file_server_port and plan.data_nodes:
        address = plan.host_address(state.docker_host)
        wanted.append(("the file server of backups", file_server_container(plan.stack), address, plan.file_server_port))
    yield from _taken(state, wanted)


def _taken(state: EngineState, wanted: Iterable[tuple[str, str, str, int]]) -> Iterator[str]:
    """Report ports that are already in use. `wanted` holds (purpose, container, address, port)."""
    published = {container.name: container.published for container in state.containers}
    for purpose, container, address, port in wanted:
        holder = next((name for name, ports in published.items() if port in ports and name != container), None)
        if holder:
            yield f"port {port} for {purpose} is published by container {holder}; choose another network.port_base"
        elif port in state.busy_ports and port not in published.get(container, ()):
            yield (
                f"port {port} for {purpose} is taken: another program listens on {address}:{port}; "
                "stop it, or choose another network.port_base"
            )


def _swarm(plan: Plan, states: Sequence[EngineState]) -> Iterator[Message]:
    """Check that all hosts with nodes are managers of the same swarm, as the overlay network requires."""
    states = [state for state in states if plan.on_host(state.docker_host).nodes]
    if not plan.spec.hosts:
        return
    without = [state.docker_host for state in states if not state.swarm]
    if any(state.lacks_leader for state in states):
        yield advised(NO_LEADER, Remedy.CHECK_HOSTS(plan.stack))
    elif without or len({state.swarm for state in states}) > 1:
        what = f"{', '.join(without)} manage{'s' * (len(without) == 1)} none" if without else "they manage different ones"
        yield advised(f"the hosts need a common swarm for their network, but {what}", Remedy.JOIN_HOSTS(plan.stack))


def _changes(plan: Plan, state: EngineState) -> Iterator[str | Message]:
    """Changes of an existing stack that cannot be made online; `change_preview.py` describes those that can."""
    planned = {node.container: node.name for node in plan.nodes}
    network = next((one for one in state.networks if one.name == plan.network), None)
    if network and plan.subnet not in network.subnets and own_containers(plan, state):
        yield advised(
            f"network.subnet is {plan.subnet}, but the nodes of stack {plan.stack} run in {', '.join(network.subnets)} and keep "
            "their addresses; set it back",
            Remedy.DOWN(plan.stack, when="to change it and keep the data", then="`up`"),
        )
    for found in own_containers(plan, state):
        if found.name in planned and TEMPORARY_REPLICA in found.labels:
            yield (
                f"{planned[found.name]} is a temporary replica of an interrupted replacement; run `up` with the former "
                "number of replicas first, which removes it"
            )


def _other_kind(plan: Plan, state: EngineState) -> Iterator[str]:
    """Refuse to turn a cluster into another topology, or the reverse: new, empty nodes would take the place of all others.

    The names of the nodes decide, because `docker container prune` removes the carrier with its label.
    """
    own = own_containers(plan, state)
    data_nodes = [found.labels[f"{LABEL_PREFIX}.node"] for found in own if found.labels.get(f"{LABEL_PREFIX}.shard", "0") != "0"]
    is_cluster = plan.spec.topology == "cluster"
    if all(is_cluster_node(name) == is_cluster for name in data_nodes):
        return
    yield (
        f"stack {plan.stack} runs as {'a single shard' if is_cluster else 'cluster'} and cannot become {plan.spec.topology} in "
        "place, because only a cluster spreads its keys over slots. To keep the data, undo the change, or copy it to a second "
        "stack; to replace the stack, delete it with its data first"
    )


def _inside_ports(plan: Plan, state: EngineState) -> Iterator[Message]:
    """Refuse to change the listening ports of existing nodes: all nodes must derive each other's ports by the same rule."""
    planned = {node.container: node.labels.get(PORT_LABEL) for node in plan.nodes}
    if any(found.labels.get(PORT_LABEL) != planned[found.name] for found in own_containers(plan, state) if found.name in planned):
        yield advised(
            f"network.announce{'_hosts' if plan.spec.hosts else ''}, and with it network.port_base, decide on which ports the "
            f"nodes of stack {plan.stack} listen, and these cannot change while it is up; set it back",
            Remedy.DOWN(plan.stack, when="to change it and keep the data", then="`up`"),
        )


def _encryption(plan: Plan, state: EngineState) -> Iterator[str]:
    """Refuse a direct change between `tls: off` and `required`, which would not let applications migrate one by one."""
    own, wanted = own_containers(plan, state), plan.spec.tls.mode
    planned = {node.container for node in plan.nodes}
    without = [found.name for found in own if found.name in planned and not found.command.endswith(f" {TLS_ARGUMENT}")]
    before = next((found.labels.get(TLS_LABEL, "off") for found in own if found.name == plan.carrier), "off")
    if (wanted == "required" and without) or (wanted == "off" and before == "required"):
        yield (
            f"tls is {wanted}, but this stack runs with tls: {'off' if wanted == 'required' else before}; use tls: preferred "
            "first, which has both, let your applications change, then set it again"
        )


def _open_servers(plan: Plan, state: EngineState) -> Iterator[Message]:
    """Refuse a login without a password while other machines can reach a server, which would get it before it is replaced."""
    if not (plan.spec.passwordless_login and state.is_exposed):
        return
    servers = (*(node.container for node in plan.nodes), *(entry.container for entry in planned_endpoints(plan)))
    leaving = (node.container for node in leaving_nodes(plan, state))
    if found := [name for name in (*servers, *leaving) if name in state.inspections and is_open(state.inspections[name])]:
        yield advised(
            f"passwordless_login is true, but on this Docker engine other machines can connect to {', '.join(found)}",
            Remedy.UP(plan.stack, when="to keep them out", first="set it back", then="turn it on again"),
        )


def _open_forwarders(plan: Plan, state: EngineState) -> Iterator[Message]:
    """Refuse a login without a password while other machines can reach it through the forwarder of a Compose project."""
    if not (plan.spec.passwordless_login and state.is_exposed):
        return
    for found in state.containers:
        if found.labels.get(FORWARDER_LABEL) == plan.stack and not ONE_HOP.items() <= found.sysctls.items():
            reason = f"passwordless_login is true, but on this Docker engine other machines can connect through {found.name}"
            yield advised(reason, renewal(found.labels))


def _kept_data(plan: Plan, state: EngineState) -> Iterator[Message]:
    """Check that the volumes left by a destroyed stack or by removed nodes fit the plan.

    While the stack exists, its own nodes hold the data, and that of removed nodes does not matter.
    """
    existing = {container.name for container in state.containers}
    nodes = {node.volume: node for node in plan.data_nodes if node.container not in existing}
    kept = [volume for volume in state.volumes if volume.name in nodes and volume.identity]
    orphans = sorted(
        volume.name
        for volume in state.volumes
        if stack_of(volume.labels) == plan.stack
        and volume.name not in {node.volume for node in plan.nodes}
        and volume.labels.get(f"{LABEL_PREFIX}.shard", "0") != "0"
        and volume.name.removesuffix("-data") not in existing
        and volume.identity
    )
    choices = advised(
        "change the spec to fit, or use another stack name", Remedy.DELETE_DATA(plan.stack, when="if nobody needs it")
    )
    is_up = any(found.labels.get(f"{LABEL_PREFIX}.shard", "0") != "0" for found in own_containers(plan, state))
    misfits = [_unreadable, of_more_databases] if is_up else [_of_another_shape, _unreadable, of_more_databases]
    for reason in sorted({reason for volume in kept for misfit in misfits for reason in misfit(plan, volume)}):
        yield advised(f"kept data of stack {plan.stack} does not fit: {reason}; ", choices)
    if orphans and not is_up:
        yield advised(
            f"kept data of stack {plan.stack} does not fit: {', '.join(orphans)} belong to it and may hold the newest data, but "
            "the spec has no node for them; ",
            choices,
        )


def _of_another_shape(plan: Plan, volume: FoundVolume) -> Iterator[str]:
    found, spec = volume.identity, plan.spec
    topology = found.get("topology", "?")
    if topology != spec.topology and "cluster" in (topology, spec.topology):
        yield f"it was written by a {topology}, the spec says {spec.topology}"
    elif topology == "cluster" and found.get("shards") != str(spec.shard_count):
        yield f"it was written with {found.get('shards')} shards, the spec says {spec.shard_count}"


def of_more_databases(plan: Plan, volume: FoundVolume) -> Iterator[str]:
    """Report a volume written with more databases than the plan has.

    The server would load their keys into the wrong database (topologies/operations/converge/parameters.py).
    """
    parameters = {"data": data_node_parameters(plan.spec)}
    found, declared = int(volume.identity.get("databases", 0)), database_limit(plan.spec.topology, parameters)
    if found > declared:
        yield f"it was written with {found} databases, the spec has {declared}"


def _unreadable(plan: Plan, volume: FoundVolume) -> Iterator[str]:
    """Why the planned engine cannot read the data of a volume; nothing when it can."""
    planned = release(plan.spec.engine.name, plan.spec.engine.version)
    name = volume.identity.get("engine", planned.name)
    version = volume.identity.get("version", UNRECORDED_VERSIONS[name])
    if not reads_data_of(planned, release(name, version)):
        why = "" if (name, planned.name) == ("valkey", "redis") else " (it is newer)"
        yield f"it was written by {name} {version}, which {planned} cannot read{why}"


def _running_data(plan: Plan, state: EngineState) -> Iterator[str | Message]:
    """Nodes whose new engine could not read their data."""
    existing = {container.name for container in state.containers}
    nodes = {node.volume: node for node in plan.data_nodes if node.container in existing}
    known = [volume for volume in state.volumes if volume.name in nodes and volume.identity]
    stopped = {container.name for container in state.containers if not container.running}
    for volume in known:
        if nodes[volume.name].container in stopped:
            for reason in of_more_databases(plan, volume):
                yield advised(
                    f"{nodes[volume.name].name} is stopped, so it cannot say which of its databases hold keys: {reason}",
                    Remedy.DOCKER(
                        _engine_of(plan, nodes[volume.name]), "start", nodes[volume.name].container, then="this command again"
                    ),
                )
    reasons = {nodes[volume.name].name: reason for volume in known for reason in _unreadable(plan, volume)}
    if not reasons:
        return
    lost = [nodes[volume.name] for volume in known if nodes[volume.name].name in reasons]
    for reason in sorted(set(reasons.values())):
        yield f"the data of {', '.join(name for name, why in reasons.items() if why == reason)} would be lost: {reason}"
    if len(lost) == len(known) or any(node.container in state.primaries for node in lost):
        yield advised(
            "an older engine cannot take over: put the former engine back into the spec",
            Remedy.MIGRATE(
                f"{plan.stack}-2",
                "--from",
                f"stack:{plan.stack}",
                when="to move the data to the older engine",
                first=f"bring up a stack {plan.stack}-2 with that engine",
            ),
        )
    else:
        yield advised("the other nodes can still go back", *_removals(plan, lost))


def _removals(plan: Plan, replicas: Sequence[PlannedNode]) -> Iterator[Advice]:
    for engine in dict.fromkeys(_engine_of(plan, node) for node in replicas):
        there = [node for node in replicas if _engine_of(plan, node) == engine]
        yield Remedy.DOCKER(engine, "rm", "--force", *(node.container for node in there), when="to delete these replicas first")
        yield Remedy.DELETE_VOLUMES(engine, *(node.volume for node in there), when="after that", gives_up="their copies")


def _engine_of(plan: Plan, node: PlannedNode) -> str | None:
    return plan.spec.hosts[node.docker_host].docker if plan.spec.hosts else None
