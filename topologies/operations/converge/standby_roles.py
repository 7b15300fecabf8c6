"""The commands that make nodes part of a standby, or of the site that takes writes. Pure, except for `send` and `demote`."""

from collections.abc import Iterable

from topologies.errors import CheckFailed
from topologies.health.observing.observation import PLACEHOLDER, PRIORITY, NodeState, Observation
from topologies.health.observing.parameters import declared_priority
from topologies.operations.converge.actions import Action, Decision, PasswordOf, Wait, Word, act, decision
from topologies.operations.sentinel_failover import BARRED
from topologies.plan.config_files import trusted_certificates
from topologies.servers.node_connections import Fleet
from topologies.spec.checks.standby import can_be_site
from topologies.stack.inventory import Access, Inventory

MARK = ("CONFIG", "SET", "replica-announced", "no", PRIORITY, BARRED, "masteruser", "nobody")
"""These settings distinguish the nodes of a standby from other replicas."""
SAVE_ROLE = ("CONFIG", "REWRITE")


def is_blank(observation: Observation) -> bool:
    """Whether no node has a role or data: the stack is new, or has lost its volumes."""
    return all(node.is_blank for node in observation.nodes if node.info)


def decide_standby(observation: Observation, inventory: Inventory) -> Decision | None:
    """The steps of convergence before `assign_site_roles`; None if the roles of the stack do not depend on another site.

    No node of a standby is promoted. A blank stack gets no primary until it is known that no other site has its data.
    """
    spec = inventory.declared
    if inventory.topology == "cluster":
        return None
    if observation.is_standby or (is_blank(observation) and (spec.standby_of or can_be_site(spec))):
        absent = [node for node in observation.nodes if not node.reachable or node.loading]
        waits = [Wait("nodes", f"{node.name} to answer: {node.problem or 'it is loading its data'}") for node in absent]
        return decision(waits=waits)
    return decision() if any(node.is_standby for node in observation.nodes) else None


def stop_watching(observation: Observation, inventory: Inventory) -> list[Action]:
    """Sentinels of a standby watch nothing. They would promote a node, and meet the other site's through replicated messages."""
    command = ("SENTINEL", "REMOVE", inventory.declared.sentinel.service)
    return [Action(node.name, (command,), None) for node in observation.nodes if node.sentinel and node.sentinel.watched]


def into_standby(node: NodeState) -> Action:
    """Make a node part of a standby. A replica keeps its link, because the other site may still need its last writes."""
    demotion = (("REPLICAOF", *PLACEHOLDER),) if node.is_primary else ()
    return Action(node.name, (MARK, *demotion, SAVE_ROLE), None)


def out_of_standby(inventory: Inventory, name: str, primary: str, is_current: bool) -> Action:
    """Make a standby node the primary, or its replica. Unless it `is_current`, sentinels may promote it only after a sync."""
    settings: dict[str, Word] = {
        "replica-announced": "yes",
        "replica-announce-ip": inventory.node(name).address,
        PRIORITY: str(declared_priority(inventory)) if is_current or not inventory.sentinel else BARRED,
        "tls-ca-cert-file": trusted_certificates("data"),
        "masteruser": "replication",
        "masterauth": PasswordOf("replication"),
    }
    followed = ("NO", "ONE") if name == primary else (inventory.node(primary).address, inventory.node(primary).port)
    words = (word for pair in settings.items() for word in pair)
    return Action(name, (("CONFIG", "SET", *words), ("REPLICAOF", *followed), SAVE_ROLE), None)


def demote(fleet: Fleet, access: Access, observation: Observation) -> None:
    """Make every node that answers a node of a standby."""
    send(fleet, access, stop_watching(observation, access.inventory))
    send(fleet, access, [into_standby(node) for node in observation.nodes if node.info and not node.is_standby])


def send(fleet: Fleet, access: Access, actions: Iterable[Action]) -> None:
    """Raises CheckFailed unless every command succeeds."""
    if refusals := act(fleet, actions, access.credentials):
        raise CheckFailed(f"in stack {access.inventory.stack}, {'; '.join(refusals)}; run the same command again")
