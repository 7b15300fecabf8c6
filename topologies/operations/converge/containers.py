"""Undoes what was done by hand to the containers of nodes, as far as that needs no new container."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from docker.errors import APIError

from topologies.docker.containers.container_comparison import declared_container, live_container, transformed_settings
from topologies.docker.containers.foreign_limits import foreign_limits
from topologies.docker.containers.node_containers import Containers
from topologies.docker.containers.revival import Attachment, networks_of, revive
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import CheckFailed
from topologies.operations.converge.restart_order import accepts_loss
from topologies.operations.converge.wait_until_settled import await_settled
from topologies.remedies import Remedy, joined
from topologies.servers.node_connections import Fleet, LoginRefused
from topologies.servers.server_connection import Refused, TimedOut
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.byte_sizes import MIB
from topologies.util.progress import Report

CONTINUE = "if grep -qs '^State:.T' /proc/[0-9]*/status; then kill -CONT -1; echo continued; fi"
"""Runs in the container of a node, and so reaches only its processes."""


def revive_nodes(inventory: Inventory, report: Report) -> None:
    """Start, unpause and reconnect nodes. Raises CheckFailed when a container is gone or does not start."""
    engines, containers = StackEngines(inventory), Containers(inventory)
    problems = []
    for node in inventory.nodes:
        found = containers.inspect(node)
        if found is None:
            problems.append(f"the container {node.container} is gone")
        elif live_container(found)["owner"] == inventory.owner:
            problem = revive(engines.of(node).api, found, Attachment(inventory.network.name, node.address), report)
            problems += [problem] if problem else []
    if problems:
        raise CheckFailed(
            joined("; ", problems),
            ". Pulumi alone does not notice what was removed or renamed by hand",
            Remedy.UP(inventory.stack, when="to put it back"),
        )


def raise_memory_limits(inventory: Inventory, report: Report) -> None:
    """Call it before the servers get their declared maxmemory. Pulumi skips a limit if its state has a higher one."""
    for node, api, found in _own_containers(inventory):
        if 0 < found["HostConfig"]["Memory"] < _declared_memory_bytes(inventory, node):
            with _changing_settings(node):
                _limit_memory(api, found, inventory, node, report)


def restore_container_settings(inventory: Inventory, report: Report) -> None:
    """Set back what `docker update` changes, and leave further networks. What a transform has set stays.

    Call it when the servers have their declared maxmemory: with a lower limit the kernel would kill one that holds more.
    """
    transformed = transformed_settings(inventory)
    for node, api, found in _own_containers(inventory):
        declared, live = declared_container(inventory, node), live_container(found)
        differing = {setting for setting, wanted in declared.items() if live[setting] != wanted} - transformed
        with _changing_settings(node):
            for limit in foreign_limits(api, found, has_cpu_limit="CPUs" in declared):
                if limit.name not in transformed:
                    api.update_limits(found["Id"], limit.lifting)
                    report(f"{node.name} is rid of a limit that is not declared ({limit.name}: {limit.value})")
            if "memory" in differing:
                _limit_memory(api, found, inventory, node, report)
            if "CPUs" in differing:
                api.update_limits(found["Id"], {"NanoCpus": round(float(declared["CPUs"]) * 10**9)})
                report(f"{node.name} has its limit of {declared['CPUs']} CPUs again")
            if "restart policy" in differing:
                api.update_container(found["Id"], restart_policy={"Name": declared["restart policy"]})
                report(f"{node.name} has its restart policy {declared['restart policy']} again")
            further_networks = networks_of(found).keys() - {inventory.network.name} if "networks" in differing else ()
            for network in sorted(further_networks):
                api.disconnect_container_from_network(found["Id"], network)
                report(f"{node.name} left the network {network}, which is not declared")


@contextmanager
def _changing_settings(node: NodeEntry) -> Iterator[None]:
    try:
        yield
    except APIError as error:
        raise CheckFailed(f"{node.container} does not take its declared settings: {error.explanation or error}") from None


def _declared_memory_bytes(inventory: Inventory, node: NodeEntry) -> int:
    return int(declared_container(inventory, node)["memory"].removesuffix(" MB")) * MIB


def _limit_memory(api: Any, container: Mapping[str, Any], inventory: Inventory, node: NodeEntry, report: Report) -> None:
    limit_bytes = _declared_memory_bytes(inventory, node)
    api.update_container(container["Id"], mem_limit=limit_bytes, memswap_limit=limit_bytes)
    report(f"{node.name} has its memory limit of {limit_bytes // MIB} MB again")


def regain_control(access: Access, report: Report) -> None:
    """Let servers continue that were stopped by a signal, and restart those that lock `admin` out, one after the other.

    A server reads its declared users when it starts. Raises CheckFailed when a restart would cost data, or does not help.
    """
    inventory = access.inventory
    with Fleet(access) as fleet:
        locked, hung = out_of_control(fleet)
        for node, _api, found in _own_containers(inventory) if locked or hung else ():
            if not _serves_declared_ports(inventory, node, found):
                continue
            if node.name in locked:
                _restart(fleet, inventory, node, report)
            elif node.name in hung and Containers(inventory).run(node, CONTINUE):
                report(f"{node.name} was stopped by a signal, and continues")


def out_of_control(fleet: Fleet) -> tuple[list[str], list[str]]:
    """The nodes that lock `admin` out, and those that hang."""
    answers = fleet.each(lambda link: link.ask("ACL", "USERS"))
    locked = [name for name, answer in answers.items() if _is_lockout(answer)]
    hung = [name for name, answer in answers.items() if isinstance(answer, TimedOut)]
    return locked, hung


def _is_lockout(answer: object) -> bool:
    return isinstance(answer, LoginRefused) or (isinstance(answer, Refused) and "no permissions" in str(answer))


def _serves_declared_ports(inventory: Inventory, node: NodeEntry, container: Mapping[str, Any]) -> bool:
    """Then the server that was asked is the one in this container, and no stranger."""
    declared, live = declared_container(inventory, node), live_container(container)
    return all(live[fact] == declared[fact] for fact in ("state", "published ports"))


def _restart(fleet: Fleet, inventory: Inventory, node: NodeEntry, report: Report) -> None:
    parameters = inventory.parameters["data"]
    if not (node.is_sentinel or parameters["appendonly"] == "yes" or parameters["save"] or accepts_loss(inventory)):
        raise CheckFailed(
            f"{node.name} locks the user admin out, and a restart would lose its keys, because it writes none to disk "
            "(persistence.policy). Log in as a user who may administer it and run ACL LOAD",
            Remedy.UP_WITH_LOSS(inventory.stack, when="if you cannot", gives_up="its keys"),
        )
    report(f"{node.name} locks the user admin out, and restarts with its declared users")
    containers = Containers(inventory)
    containers.restart(node)
    _, problem = await_settled(fleet, containers, report, lambda observation: observation.of(node.name).problem)
    if problem:
        raise CheckFailed(f"{node.name} was restarted with its declared users, but ", problem)


def _own_containers(inventory: Inventory) -> Iterator[tuple[NodeEntry, Any, dict[str, Any]]]:
    """Each node whose container carries the stack's owner label, with its engine's API and its inspection."""
    engines, containers = StackEngines(inventory), Containers(inventory)
    for node in inventory.nodes:
        found = containers.inspect(node)
        if found is not None and live_container(found)["owner"] == inventory.owner:
            yield node, engines.of(node).api, found
