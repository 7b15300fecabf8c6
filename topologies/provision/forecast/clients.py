"""What the clients of a stack notice of an update. Pure."""

from collections.abc import Iterator, Sequence

from topologies.operations.converge.address_changes import address_changes
from topologies.provision.forecast.facts import Facts
from topologies.provision.forecast.steps import Step, Stops, Way, changes_primary
from topologies.provision.preflight.change_preview import moves_slots
from topologies.spec.user_names import SERVICE_USERS
from topologies.stack.inventory import Inventory


def effects(facts: Facts, steps: Sequence[Step]) -> list[str]:
    """One sentence for each effect. There is none if clients keep their connections, and are served all the time."""
    stops = [step for step in steps if isinstance(step, Stops)]
    found = list(_of_stops(facts, stops))
    if changes_primary(steps):
        found.append("writes pause briefly at each change of primary")
        if facts.update.plan.spec.has_spreaders:
            found.append("the spreaders may then change primaries again, to even them out over the hosts")
    found += _of_change(facts)
    if facts.deployed:
        found += _of_settings(facts.deployed, facts.declared)
    return found


def _of_stops(facts: Facts, stops: Sequence[Stops]) -> Iterator[str]:
    spec = facts.update.plan.spec
    data_nodes = {node.name for node in facts.declared.data_nodes}
    of_data = [step for step in stops if data_nodes.intersection(step.nodes)]
    if stops:
        yield "connections to a node close when it stops"
    if of_data and not spec.replica_count:
        yield "a node that stops has no replica, so its keys are not served until it is back"
    has_stand_ins = spec.change.surge and all(step.way is Way.REPLACE for step in of_data)
    if of_data and 0 < spec.replica_count <= spec.replication.min_replicas_to_write and not has_stand_ins:
        yield "writes are refused while a replica is away (replication.min_replicas_to_write)"


def _of_change(facts: Facts) -> Iterator[str]:
    plan, change = facts.update.plan, facts.update.shape_change
    if change.leaving:
        yield f"connections to {', '.join(node.name for node in change.leaving)} close for good"
    if facts.replaced_endpoints:
        yield f"connections through {', '.join(facts.replaced_endpoints)} close when its container is replaced"
    if moves_slots(plan, change, facts.observation):
        yield "while slots move, commands are redirected, and some must be retried"
    maxmemory = plan.spec.memory.maxmemory
    for node in facts.observation.nodes:
        if node.info and node.info.maxmemory_bytes != maxmemory and node.info.used_memory_bytes > maxmemory:
            yield "keys are evicted until the nodes fit the lower memory.maxmemory"
            break


def _of_settings(deployed: Inventory, declared: Inventory) -> Iterator[str]:
    """Settings that applications have stored, and that stop working."""
    before, after = deployed.declared, declared.declared
    if deployed.endpoints and not declared.endpoints:
        yield "the endpoint is removed, so applications need the new `connection`"
    elif not _entrances(deployed) <= _entrances(declared):
        yield "the endpoint gets other addresses, so applications need the new `connection`"
    if before.tls.accepts_plaintext and not after.tls.accepts_plaintext:
        yield "connections without TLS are no longer accepted"
    if before.tls.is_on and not after.tls.is_on:
        yield "connections with TLS are no longer accepted"
    if deployed.sentinel and (declared.sentinel is None or declared.sentinel.service != deployed.sentinel.service):
        yield f"no sentinel answers for the service {deployed.sentinel.service} any more"
    yield from address_changes(deployed, declared)
    rules = declared.users.get("data", {})
    for user, former in deployed.users.get("data", {}).items():
        if user not in rules:
            yield f"the user {user} is removed, and its connections close"
        elif user not in SERVICE_USERS and rules[user] != former:
            yield f"the user {user} gets other rights"


def _entrances(inventory: Inventory) -> set[tuple[str, int]]:
    return {(entry.host, port) for entry in inventory.endpoints for port in entry.published.values()}
