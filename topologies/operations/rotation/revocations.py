"""Tells the nodes when old passwords end, so that they revoke them without any command (`node/revocation.sh`).

It is the last step of a convergence, and not one of the files that an update copies first. An update that fails earlier has
given nobody the new passwords, and must not end the old ones.
"""

import shlex
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from topologies.docker.containers.node_containers import Containers
from topologies.docker.volumes.copy_to_volume import copy_to_volume
from topologies.errors import CheckFailed
from topologies.plan.config_files import CONFIG, SCRIPTS, TLS_ARGUMENT
from topologies.remedies import Remedy
from topologies.security.password_hashes import KEY_USER, server_hashes
from topologies.spec.fields.stack import LOOPBACK
from topologies.spec.ports_and_subnets import AGENT_OCTET
from topologies.spec.user_names import APPLICATION_USER, DEFAULT_USER, SERVICE_USERS
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.stack.old_passwords import deadlines_of

FILE = "revocations"
"""In the folder of each kind of node."""
SCRIPT = f"{CONFIG}/{SCRIPTS}/revoke.sh"
BACKUP_OCTETS = range(AGENT_OCTET, 255)
"""The backup agent and the jobs."""
AT_ONCE = 16


def revocations(access: Access) -> str:
    """The content of FILE. It also lists the last revoked passwords, whose connections a node may not have closed yet. Pure."""
    inventory = access.inventory
    found = []
    for user, login in inventory.logins.items():
        deadlines = dict.fromkeys(login.retired, 0)
        deadlines |= {entry: int(deadline.timestamp()) for entry, deadline in deadlines_of(login).items()}
        hashes = server_hashes(deadlines, user, access.credentials.password(KEY_USER))
        spared = _own_addresses(inventory) if user in SERVICE_USERS else []
        for deadline, digest in zip(deadlines.values(), hashes, strict=True):
            found.append((deadline, " ".join([user, digest, *spared])))
            if user == APPLICATION_USER and inventory.has_password_only_login:
                found.append((deadline, f"{DEFAULT_USER} {digest}"))
    return "".join(f"{deadline} {rest}\n" for deadline, rest in sorted(found))


def _own_addresses(inventory: Inventory) -> list[str]:
    """Where the stack's own containers connect from. Closing their links would cost a backup, or writes that need a replica.

    An endpoint is not among them, because it also connects for its clients.
    """
    nodes = [node.address for node in inventory.nodes]
    return [LOOPBACK, *nodes, *map(inventory.network.address, BACKUP_OCTETS)]


def announce_revocations(access: Access, absent_hosts: Collection[str] = ()) -> None:
    """Give the list to all nodes, and return when they have carried out what is due. Raises CheckFailed."""
    inventory = access.inventory
    containers = Containers(inventory)
    nodes = [node for node in inventory.nodes if node.docker_host not in absent_hosts]
    text = revocations(access)
    files = {f"{kind}/{FILE}": text for kind in (("data", "sentinel") if inventory.sentinels else ("data",))}
    for docker_host, node in {node.docker_host: node for node in nodes}.items():
        inspection = containers.inspect(node)
        if inspection is None:
            raise CheckFailed(f"{node.name} has no container, and cannot revoke old passwords", Remedy.UP(inventory.stack))
        volume = _config_volume(inspection)
        copy_to_volume(inventory.stack, volume, inspection["Image"], files, inventory.engine_address(docker_host))

    def run_script(node: NodeEntry) -> None:
        containers.run(node, shlex.join(["sh", SCRIPT, f"{CONFIG}/{node.name}", *([TLS_ARGUMENT] if node.tls_port else [])]))

    with ThreadPoolExecutor(AT_ONCE) as pool:
        list(pool.map(run_script, nodes))


def _config_volume(inspection: Mapping[str, Any]) -> str:
    return next(str(mount["Name"]) for mount in inspection["Mounts"] if mount["Destination"] == CONFIG)
