"""Gathers the facts about a stack's servers, containers and volumes. `topologies/checks/examination.py` adds the others."""

import time
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from topologies.docker.containers.container_comparison import SET_BACK
from topologies.docker.engine.stack_engines import StackEngines
from topologies.docker.volumes.node_volumes import Volume, read_volumes
from topologies.errors import ToolkitError
from topologies.health.diagnosing.lost_shards import lost_shards
from topologies.health.diagnosing.problems import find_problems
from topologies.health.observing.backups import may_have_backups
from topologies.health.observing.blocked_nodes import blocked_nodes, full_endpoints
from topologies.health.observing.container_drift import container_drift
from topologies.health.observing.crashes import recent_crashes
from topologies.health.observing.drift import settings_drift
from topologies.health.observing.endpoint_routes import misrouted_endpoints
from topologies.health.observing.facts import Facts
from topologies.health.observing.key_counts import with_missing_keys
from topologies.health.observing.missing_files import with_missing_files
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.replica_lag import with_lags
from topologies.health.observing.searches import find_search_blockers
from topologies.health.observing.sync_loops import find_sync_loops
from topologies.health.observing.trial_writes import try_writes
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import info_fields, oom_errors, text
from topologies.stack.inventory import Access, Inventory

REFUSAL_SECONDS = 1.1
"""For how long the OOM errors of a server are counted. It covers a queue that gets room once a second."""


def gather_node_facts(fleet: Fleet, access: Access, observation: Observation) -> Facts:
    """Add to an observation what is too slow for a poll: drift, lags, volumes, endpoints and a trial write."""
    inventory, answering = access.inventory, [node.name for node in observation.answering]
    observation = with_missing_keys(fleet, _with_refusals(fleet, observation), inventory)
    observation = with_lags(fleet, observation, inventory)
    with ThreadPoolExecutor(3) as pool:
        volumes = pool.submit(_with_files, observation, inventory)
        crashes = pool.submit(lambda: tuple(recent_crashes(observation, inventory)))
        containers = pool.submit(lambda: tuple(container_drift(inventory, answering)))
        facts = Facts(
            inventory,
            observation,
            server_drift=settings_drift(fleet, access, observation),
            refusals=try_writes(fleet, observation),
            blocked=tuple(blocked_nodes(observation, inventory)),
            sync_loops=tuple(find_sync_loops(observation, inventory, StackEngines(inventory))),
            misrouted=misrouted_endpoints(access, observation),
            search_blockers=find_search_blockers(fleet, observation),
        )
    unknown = (f"the state of containers is {drift.live}" for drift in containers.result() if not drift.is_known)
    needs_data = observation.closed_nodes or lost_shards(volumes.result(), inventory)
    return replace(
        facts,
        observation=volumes.result(),
        blocked=facts.blocked or tuple(full_endpoints(observation, inventory, facts.misrouted)),
        container_drift=tuple(drift for drift in containers.result() if drift.is_known),
        crashes=crashes.result(),
        may_have_backups=not needs_data or may_have_backups(inventory),
        notes=tuple(dict.fromkeys(unknown)),
    )


def _with_refusals(fleet: Fleet, observation: Observation) -> Observation:
    """Mark as full each primary that goes on refusing its clients, although it has some memory left."""
    counts = {}
    for node in observation.nodes:
        info = node.info
        if (
            node.is_primary
            and info
            and info.oom_errors
            and not info.is_full
            and 2 * info.used_memory_bytes > info.maxmemory_bytes
        ):
            counts[node.name] = info.oom_errors
    if not counts:
        return observation
    time.sleep(REFUSAL_SECONDS)
    later = fleet.each(lambda link: oom_errors(info_fields(text(link.ask("INFO", "errorstats")))), counts)
    refusing = {name for name, count in later.items() if isinstance(count, int) and count > counts[name]}
    nodes = (
        replace(node, info=replace(node.info, is_full=True)) if node.info and node.name in refusing else node
        for node in observation.nodes
    )
    return replace(observation, nodes=tuple(nodes))


def _with_files(observation: Observation, inventory: Inventory) -> Observation:
    with ThreadPoolExecutor(1) as pool:
        volumes = pool.submit(_read_volumes, inventory, _nodes_to_read(observation, inventory))
        observation = with_missing_files(observation, inventory, [node.name for node in inventory.data_nodes])
    return _adding_volumes(observation, volumes.result())


def _nodes_to_read(observation: Observation, inventory: Inventory) -> set[str]:
    """The nodes that do not work, and one other for the disk of each host. Each costs a process in a container."""
    states = [observation.of(node.name) for node in inventory.data_nodes]
    troubled = {node.name for node in states if node.info is None or node.is_stale or not node.info.persistence.is_ok}
    return troubled | {*{node.docker_host: node.name for node in reversed(inventory.data_nodes)}.values()}


def with_ages(observation: Observation, inventory: Inventory) -> Observation:
    """Add the volumes of stale copies, without which they cannot be ranked."""
    return with_volumes(observation, inventory, [node.name for node in observation.nodes if node.is_stale and node.keys])


def with_volumes(observation: Observation, inventory: Inventory, names: Collection[str]) -> Observation:
    """Add the volumes of these data nodes. For a stopped one that takes a second, and for a lost host a timeout."""
    return _adding_volumes(observation, _read_volumes(inventory, names))


def _read_volumes(inventory: Inventory, names: Collection[str]) -> dict[str, Volume]:
    return read_volumes(inventory, [node for node in inventory.data_nodes if node.name in names])


def _adding_volumes(observation: Observation, volumes: Mapping[str, Volume]) -> Observation:
    return replace(
        observation, nodes=tuple(replace(node, volume=volumes.get(node.name, node.volume)) for node in observation.nodes)
    )


def needs_convergence(access: Access) -> bool:
    """Whether an update has something to repair even if the spec is unchanged.

    `access` may be a planned one, which knows neither the image's id nor the published primary.
    """
    with Fleet(access) as fleet:
        observation = with_missing_keys(fleet, observe_fleet(fleet, access.inventory), access.inventory)
        if find_problems(observation, access.inventory) or settings_drift(fleet, access, observation):
            return True
    if misrouted_endpoints(access, observation):
        return True
    return any(drift.what in SET_BACK for drift in container_drift(access.inventory))


def describe_drift(access: Access) -> tuple[str, ...]:
    """Describe each drift in a sentence. If the servers cannot be queried, return that error instead."""
    try:
        with Fleet(access) as fleet:
            observation = with_missing_keys(fleet, observe_fleet(fleet, access.inventory), access.inventory)
            problems = (problem.text for problem in find_problems(observation, access.inventory))
            return (*problems, *map(str, settings_drift(fleet, access, observation)))
    except ToolkitError as error:
        return (str(error),)
