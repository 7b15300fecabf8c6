"""What a drill needs to know about the running stack: is it healthy, who is primary, does each node accept writes."""

import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.crc import key_slot

from topologies.drills.defaults import KEY_PREFIX
from topologies.drills.events import State
from topologies.drills.faults.targets import Roles
from topologies.drills.load.load_plan import SlotRanges
from topologies.errors import CheckFailed, ToolkitError
from topologies.health.diagnosing.diagnosis import Diagnosis, diagnose_servers
from topologies.health.observing.data_work import DataWork
from topologies.health.observing.observation import NodeState, Observation, observe_fleet, observe_stack
from topologies.health.observing.replica_lag import with_lags
from topologies.health.observing.shards import live_shards
from topologies.health.observing.trial_writes import try_writes
from topologies.operations.converge.data_files import save_changes
from topologies.operations.converge.restart_order import accepts_loss, data_in_memory_only
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet, node_client
from topologies.servers.replies import format_slots
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

REFUSALS = (redis.ResponseError, redis.BusyLoadingError)
STEADY_SECONDS = 90.0
POLL_SECONDS = 0.25
PAUSE_PER_PROCESSOR_SECOND = 4
"""A look at a hundred nodes takes seconds of CPU time from the clients, so a longer pause follows it."""


def _examine(access: Access) -> tuple[Observation, Diagnosis]:
    with Fleet(access) as fleet:
        observation = observe_fleet(fleet, access.inventory)
        refusals = try_writes(fleet, observation)
        found = diagnose_servers(observation, access.inventory, refusals)
        if found.causes:  # Lag comes last, because measuring it takes time.
            return observation, found
        observation = with_lags(fleet, observation, access.inventory)
        return observation, diagnose_servers(observation, access.inventory, refusals)


def find_problem(access: Access) -> str | None:
    """Why the stack is not healthy, or None if it is."""
    try:
        _, found = _examine(access)
    except ToolkitError as error:
        return str(error)
    return found.line if found.causes else None


def is_worth_waiting(access: Access, deadline: Deadline, work: DataWork, problem: str) -> bool:
    """Pause until the next poll. A deadline that has passed begins anew if nodes still advance with their data."""
    if deadline.pause(problem):
        return True
    deadline.restart()
    return bool(deadline.left) and work.advances(observe_stack(access))


def wait_until_steady(access: Access, seconds: float, report_progress: Report, settle_seconds: float = 0.0) -> str | None:
    """Wait until the stack is healthy; returns what is still wrong after `seconds`, else None.

    It has to be healthy `settle_seconds` later, too: a failover may begin just after the fault that caused it has ended.
    """
    deadline = Deadline("a healthy stack", seconds, POLL_SECONDS)
    work = DataWork(report_progress)
    while True:
        used_before = time.process_time()
        problem = find_problem(access)
        if problem is None and settle_seconds:
            time.sleep(settle_seconds)  # without a look meanwhile, which would take processor time from the clients
            problem = find_problem(access)
        if problem is None or not is_worth_waiting(access, deadline, work, problem):
            break
        time.sleep(max(0.0, PAUSE_PER_PROCESSOR_SECOND * (time.process_time() - used_before) - POLL_SECONDS))
    if problem and seconds:
        report_progress(f"  not healthy after {seconds:g} s: {problem}")
    return problem


def require_steady(access: Access) -> Observation:
    """An observation of the healthy stack. Raises CheckFailed if it is not healthy or a server answers that is not ours."""
    observation, found = _examine(access)
    if not any(node.foreign for node in observation.nodes):
        observation.require_no_standby("a write load")
    if found.causes:
        reason = f"stack {observation.stack} is not in its steady state, so a drill would prove nothing: {found.line}"
        raise CheckFailed(reason, Remedy.STATUS(observation.stack))
    return observation


def protect_data(access: Access, observation: Observation) -> None:
    """Prepare for the end of all copies of a shard: a killed server saves nothing, so the primaries write a snapshot first.

    Raises CheckFailed if some data of the user stays in memory only.
    """
    inventory = access.inventory
    if accepts_loss(inventory):
        return
    primaries = [node.name for node in observation.nodes if node.is_primary]
    with Fleet(access) as fleet:
        saved = save_changes(fleet, inventory, observation, primaries)
    if lost := data_in_memory_only(saved):
        raise CheckFailed(
            f"this drill would delete the data of stack {inventory.stack}: {lost}. Use another stack",
            Remedy.ALLOW_LOSS(inventory.stack, when="to run it on this one"),
        )


def _as_arranged(inventory: Inventory, observation: Observation) -> Inventory:
    """The inventory with every data node in the shard in which it is now. Replicas of a cluster may have moved."""
    shard_of = {name: shard.number for shard in live_shards(observation, inventory).values() for name in shard.nodes}
    nodes = tuple(node.model_copy(update={"shard": shard_of.get(node.name, node.shard)}) for node in inventory.nodes)
    return inventory.model_copy(update={"nodes": nodes})


def with_live_shards(access: Access, observation: Observation) -> Access:
    """The same access, with every data node in the shard in which it is now."""
    return access.model_copy(update={"inventory": _as_arranged(access.inventory, observation)})


def current_roles(observation: Observation, inventory: Inventory) -> Roles:
    """Return the current nodes and the current primary of each shard."""
    arranged = _as_arranged(inventory, observation)
    return Roles(arranged, {node.shard: node.name for node in arranged.data_nodes if observation.of(node.name).is_primary})


def current_slots(observation: Observation, inventory: Inventory) -> dict[int, SlotRanges]:
    """Which slots each shard serves; empty if the stack is no cluster."""
    views = {shard: observation.of(name).cluster for shard, name in current_roles(observation, inventory).primaries.items()}
    return {shard: view.slots for shard, view in views.items() if view is not None and view.slots}


def claims_of(node: NodeEntry, state: NodeState, inventory: Inventory) -> dict[str, str] | None:
    """What a node claims about the stack, by subject, so that claims of different nodes can be compared."""
    return dict(_claims(node, state, inventory)) if state.reachable else None


def _claims(node: NodeEntry, state: NodeState, inventory: Inventory) -> Iterator[tuple[str, str]]:
    def name(address: str | None, port: int | None) -> str:
        found = inventory.at(address or "", port or 0)
        return found.name if found else f"{address}:{port}"

    if state.cluster is not None:
        names = {line.node_id: name(line.address, line.port) for line in state.cluster.nodes}
        for line in state.cluster.nodes:
            is_primary = line.is_primary
            claim = f"primary of {format_slots(line.slots)}" if is_primary else f"replica of {names.get(line.primary_id or '')}"
            yield names[line.node_id], f"{claim}, failing" if line.is_failing else claim
    elif state.sentinel is not None:
        watched = state.sentinel.watched
        yield "primary", "nobody" if watched is None else name(watched.address, watched.port)
    elif state.replication is not None:
        link = state.replication
        yield "primary", node.name if link.role == "primary" else name(link.primary_address, link.primary_port)


def node_states(access: Access, moment: str, at: int, slots: Mapping[int, SlotRanges], run: str) -> list[State]:
    """Role, writability and claims of every node, as records of the history.

    `slots` of a shard count only while it has no primary: a restored cluster may have spread them anew.
    """
    observation = observe_stack(access)
    inventory = _as_arranged(access.inventory, observation)
    served = {**slots, **current_slots(observation, inventory)}

    def state(node: NodeEntry) -> State:
        found = observation.of(node.name)
        role = "sentinel" if node.is_sentinel else found.replication.role if found.replication else None
        is_writable = False if node.is_sentinel else accepts_writes(access, node, probe_key(node.shard, served, run))
        return State(at, moment, node.name, node.shard, role, is_writable, claims_of(node, found, inventory))

    with ThreadPoolExecutor(max(1, len(inventory.nodes))) as pool:
        return list(pool.map(state, inventory.nodes))


def ask_quorum(access: Access, sentinels: Sequence[NodeEntry]) -> list[str]:
    """Send SENTINEL CKQUORUM to each sentinel, and return one sentence per reply."""
    service = access.inventory.sentinel.service if access.inventory.sentinel else ""

    def ask(node: NodeEntry) -> str:
        client = node_client(access, node, decode_responses=True)
        try:
            reply = client.execute_command("SENTINEL CKQUORUM", service)  # type: ignore[no-untyped-call]
        except redis.RedisError as error:
            reply = error
        finally:
            client.close()
        return f"{node.name} about a failover: {reply}"

    return [ask(node) for node in sentinels]


def probe_key(shard: int, slots: Mapping[int, SlotRanges], run: str) -> str:
    """A key of the shard that no client uses."""
    for number in range(100_000):
        key = f"{KEY_PREFIX}:{{probe-{number}}}:{run}"
        if not slots or any(low <= key_slot(key.encode()) <= high for low, high in slots.get(shard, ())):
            return key
    return f"{KEY_PREFIX}:probe:{run}"


def accepts_writes(access: Access, node: NodeEntry, key: str) -> bool | None:
    """Whether a node accepts a write from an application; None if it does not answer."""
    client = node_client(access, node, user="app")
    try:
        client.set(key, "probe", ex=60)
        client.delete(key)
    except REFUSALS:
        return False
    except redis.RedisError:
        return None
    finally:
        client.close()
    return True
