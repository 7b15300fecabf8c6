"""Previews a change of topology on the running stack, with any reasons against it. Read-only.

The nodes are found through the engine and asked directly: in preview, the stack's outputs may already describe another shape.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

import docker

from topologies.docker.engine.engine_state import EngineState
from topologies.docker.volumes.volume_files import any_image, read_file
from topologies.errors import CheckFailed, Unreachable
from topologies.health.diagnosing.lost_shards import lost_shards
from topologies.health.gather import with_volumes
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.replica_lag import with_lags
from topologies.health.observing.unmerged_writes import unmerged_writes
from topologies.operations.converge.leaving_nodes import (
    departure,
    quorum_problems,
    takes_no_part,
    with_extra_nodes,
    without_slots,
)
from topologies.operations.converge.parameters import databases_problem, memory_problem
from topologies.operations.converge.restart_order import accepts_loss, data_loss
from topologies.operations.reshard.cost import Headroom, memory_problems
from topologies.operations.reshard.description import consequences, headline, move_lines
from topologies.operations.reshard.proposal import Unfinished, propose
from topologies.plan import outputs
from topologies.plan.config_files import CA_FILE
from topologies.plan.nodes import Plan, PlannedNode
from topologies.provision.preflight.existing_nodes import ShapeChange, own_containers, present_endpoints
from topologies.remedies import Message, Remedy, advised
from topologies.servers.capacity import consent_to_evict
from topologies.servers.node_connections import Fleet
from topologies.stack.consent import has_consent, with_consent
from topologies.stack.inventory import Access, Credentials, Inventory, NodeEntry
from topologies.util.byte_sizes import format_bytes

EMPTY_NODE_BYTES = 4_000_000
"""Memory of a server without keys (2.5 MB measured with Redis 8.0) and some clients, without its backlog."""
PASSWORD_FILE = "data/admin.password"  # noqa: S105 - a path


@dataclass(frozen=True)
class ChangePreview:
    """What a change does (`lines`) and why it cannot be made. `change.accept_loss` overrides `losses`, but not `problems`."""

    lines: tuple[str, ...] = ()
    problems: tuple[str | Message, ...] = ()
    losses: tuple[str, ...] = ()


def preview_change(client: docker.DockerClient, state: EngineState, plan: Plan, change: ShapeChange) -> ChangePreview:
    """Ask the servers and describe what `up` would do."""
    joining = {node.name for node in change.joining}
    declared = declared_inventory(plan)
    staying = tuple(node for node in declared.nodes if node.name not in joining)
    present = with_extra_nodes(declared.model_copy(update={"nodes": staying}), (*change.leaving, *change.temporary))
    access = admin_access(client, state, plan, present)
    if access is None:
        problem = f"the configuration volume {plan.config_volume} holds no password, so the servers cannot be asked"
        return ChangePreview(tuple(_nodes_changed(change)), () if change.only_grows(plan) else (problem,))
    with Fleet(access) as fleet:
        observation = with_lags(fleet, observe_fleet(fleet, present), present)
    if has_consent(plan.stack) and _has_lost_shards(client, state, plan, change):
        # Only the update can give a lost shard a primary. It repeats the checks below before a slot moves or a node leaves.
        return ChangePreview((*_nodes_changed(change), "what moves is decided after the lost data is given up"))
    if missing := blocking_nodes(plan, change, observation):
        return ChangePreview((*_nodes_changed(change), f"whether nodes can leave is checked after {', '.join(missing)} started"))
    preview = preview_nodes(plan, change, observation)
    if not observation.answering or preview.problems or not moves_slots(plan, change, observation):
        return preview
    leaving = _data_nodes(change)
    backlog = plan.spec.replication.backlog if plan.spec.replica_count else 0
    headroom = Headroom(EMPTY_NODE_BYTES + backlog, plan.spec.memory.maxmemory)
    served = {node.shard for node in staying}
    new_primaries = {node.name: headroom for node in plan.primaries if node.shard not in served}
    drained = without_slots(observation, departure(observation, declared, leaving), leaving)
    lines, problems = _slot_moves(access, drained, new_primaries)
    return ChangePreview((*preview.lines, *lines), problems, preview.losses)


def blocking_nodes(plan: Plan, change: ShapeChange, observation: Observation) -> list[str]:
    """Missing data nodes of a stack that has no primary for some data, while nodes are leaving. Pure.

    Only the update can create them, so it must not be refused. There are none while a new number of shards has not been
    deployed, because other commands can then still create them with the former spec.
    """
    if change.shards not in (None, plan.spec.shard_count) or not observation.answering:
        return []
    is_blocked = departure(observation, declared_inventory(plan), _data_nodes(change)).obstacles
    return [node.name for node in change.joining if not node.is_sentinel] if is_blocked else []


def _has_lost_shards(client: docker.DockerClient, state: EngineState, plan: Plan, change: ShapeChange) -> bool:
    """Whether a shard has no copy left. Joining nodes count too, because a node that was removed joins like a new one."""
    nodes = with_extra_nodes(declared_inventory(plan), (*change.leaving, *change.temporary))
    access = admin_access(client, state, plan, nodes)
    if access is None:
        return False
    with Fleet(access) as fleet:
        observation = observe_fleet(fleet, nodes)
    silent = [node.name for node in observation.nodes if not node.reachable]
    return bool(lost_shards(observation, nodes, silent) and lost_shards(with_volumes(observation, nodes, silent), nodes))


def data_refusal(client: docker.DockerClient, state: EngineState, plan: Plan, replaced: Collection[str]) -> str | Message | None:
    """Explain why a change would lose data; None if it would not, or if the nodes cannot be queried.

    Nodes may hold more than a lowered memory limit, keys in databases that would be dropped, or the only copy of data in a
    `replaced` container. The convergence checks this too late: container limits change first, which risks an OOM kill, and a node
    that restarts meanwhile already has the new parameters.
    """
    declared = declared_inventory(plan)
    present, observation = _look_at_data_nodes(client, state, plan)
    if observation is None:
        return None
    losses = (data_loss(observation, present, node.name) for node in present.nodes if node.container in replaced)
    return memory_problem(observation, declared) or databases_problem(observation, declared) or next(filter(None, losses), None)


def kept_files_refusal(state: EngineState, plan: Plan, change: ShapeChange, moved_from: Mapping[str, str]) -> Message | None:
    """Explain why the volumes of nodes that leave, or that move to another host, must stay. None if they may go."""
    declared = declared_inventory(plan)
    moving = [declared.node(name).model_copy(update={"docker_host": host}) for name, host in moved_from.items()]
    running = {(found.docker_host, found.name) for found in state.containers if found.running}
    nodes = [node for node in (*change.leaving, *moving) if (node.docker_host, node.container) in running]
    return unmerged_writes(declared, nodes)


def only_copies(client: docker.DockerClient, state: EngineState, plan: Plan) -> list[str]:
    """The containers of the running data nodes whose replacement would lose data, or might because they do not answer."""
    if plan.spec.replica_count or accepts_loss(declared_inventory(plan)):
        return []
    present, observation = _look_at_data_nodes(client, state, plan)
    running = {found.name for found in state.containers if found.running}
    at_risk = []
    for node in present.nodes:
        is_unknown = observation is None or observation.of(node.name).info is None
        would_lose = observation is not None and data_loss(observation, present, node.name) is not None
        if node.container in running and (is_unknown or would_lose):
            at_risk.append(node.container)
    return at_risk


def unseen_nodes(client: docker.DockerClient, state: EngineState, plan: Plan) -> list[PlannedNode]:
    """Data nodes that `data_refusal` cannot check: neither they nor their shard's primary answer with data loaded."""
    present, observation = _look_at_data_nodes(client, state, plan)
    loaded = [node for node in observation.nodes if node.info and not node.loading] if observation else []
    served = {present.node(node.name).shard for node in loaded if node.is_primary}
    return [node for node in plan.data_nodes if node.shard not in served and all(node.name != seen.name for seen in loaded)]


def _look_at_data_nodes(client: docker.DockerClient, state: EngineState, plan: Plan) -> tuple[Inventory, Observation | None]:
    """Return the existing planned data nodes and their observation, which is None if they cannot be queried."""
    existing = {found.name for found in own_containers(plan, state)}
    declared = declared_inventory(plan)
    present = declared.model_copy(update={"nodes": tuple(node for node in declared.data_nodes if node.container in existing)})
    access = admin_access(client, state, plan, present) if present.nodes else None
    if access is None:
        return present, None
    with Fleet(access) as fleet:
        return present, observe_fleet(fleet, present)


def preview_nodes(plan: Plan, change: ShapeChange, observation: Observation) -> ChangePreview:
    """Preview a change apart from its slot moves. Pure; `observation` must include all existing nodes."""
    lines = tuple(_nodes_changed(change))
    if not observation.answering:
        silent = f"no server answers ({observation.nodes[0].problem})"
        if change.leaving:
            problem = advised(
                f"{silent}, so it is not known whether nodes can leave", Remedy.UP(plan.stack, first="undo the change")
            )
            return ChangePreview(lines, (problem,))
        return ChangePreview((*lines, f"what moves is not known yet, because {silent}"))
    declared = declared_inventory(plan)
    found = departure(observation, declared, _data_nodes(change))
    voters = quorum_problems(observation, declared, change.leaving, sum(node.is_sentinel for node in change.joining))
    lines += tuple(_copies(change, observation, declared))
    lines += tuple(f"{new} takes over from {old}, which leaves" for old, new in found.switches.items())
    lines += found.reassigned_lines
    if found.problems and (first := _nodes_without_role(change, observation, declared)):
        later = f"whether nodes can leave is checked after {', '.join(first)} got a role"
        return ChangePreview((*lines, later), found.obstacles, voters)
    return ChangePreview(lines, found.obstacles, (*found.problems, *voters))


def _nodes_without_role(change: ShapeChange, observation: Observation, declared: Inventory) -> list[str]:
    """Declared data nodes that are missing or blank. Only this update can make them the replicas that the stack lacks."""
    blank = {node.name for node in observation.answering if takes_no_part(node)}
    return [node.name for node in declared.data_nodes if node.name in blank | {joining.name for joining in change.joining}]


def moves_slots(plan: Plan, change: ShapeChange, observation: Observation) -> bool:
    """Whether slots have to move to other primaries. Pure."""
    if plan.spec.topology != "cluster":
        return False
    if change.shards not in (None, plan.spec.shard_count):
        return True
    return bool(departure(observation, declared_inventory(plan), _data_nodes(change)).drained)


def declared_inventory(plan: Plan) -> Inventory:
    return Inventory.model_validate(with_consent(outputs.inventory(plan, "", "")))


def _data_nodes(change: ShapeChange) -> list[NodeEntry]:
    return [node for node in change.leaving if not node.is_sentinel]


def _slot_moves(
    access: Access, drained: Collection[str], joining: Mapping[str, Headroom]
) -> tuple[tuple[str, ...], tuple[str | Message, ...]]:
    """Which slots would move, and what prevents it."""
    try:
        proposal = propose(access, dict.fromkeys(drained, 0.0), joining=joining, may_restart=True)
    except Unfinished as error:
        return (f"{error!s}. `up` does that too, before it moves anything else",), ()
    except (CheckFailed, Unreachable) as error:
        return (), (error.message,)
    if not proposal.moves:
        return ("no slot has to move",), ()
    details = (*move_lines(proposal), *consequences(proposal))
    problems = proposal.problems
    if problems and access.inventory.is_cache and memory_problems(proposal.moves, proposal.sizes, proposal.memory):
        problems += (advised(consent_to_evict(access.inventory.stack)),)
    return (headline(proposal), *(f"  {line}" for line in details)), problems


def _nodes_changed(change: ShapeChange) -> Iterator[str]:
    for verb, nodes in (("join", change.joining), ("leave", change.leaving)):
        if nodes:
            yield f"{', '.join(node.name for node in nodes)} {verb}{'s' if len(nodes) == 1 else ''}"


def _copies(change: ShapeChange, observation: Observation, declared: Inventory) -> Iterator[str]:
    """How much new replicas of existing shards have to copy. It is an upper limit: memory holds more than keys."""
    infos = {state.name: state.info for state in observation.nodes}
    for node in change.joining:
        used = [info.used_memory_bytes for n in declared.data_nodes if n.shard == node.shard and (info := infos.get(n.name))]
        if used and not node.is_sentinel:
            yield f"{node.name} copies its primary's data, at most {format_bytes(max(used))}"


def admin_access(client: docker.DockerClient, state: EngineState, plan: Plan, nodes: Inventory) -> Access | None:
    """Build admin access to `nodes` at their current addresses from the configuration volume; None if it has no password."""
    image = any_image(state, plan)
    if image is None or all(volume.name != plan.config_volume for volume in state.volumes):
        return None
    password = read_file(client, plan.stack, plan.config_volume, image, PASSWORD_FILE)
    ca = read_file(client, plan.stack, plan.config_volume, image, f"data/{CA_FILE}") if plan.spec.tls.is_on else None
    if not password:
        return None
    present = Inventory.model_validate(outputs.as_present({**nodes.model_dump(), "ca": ca or ""}, present_endpoints(plan, state)))
    return Access(inventory=present, credentials=Credentials.of({"admin": password.strip()}))
