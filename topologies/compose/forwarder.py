"""The Compose service that takes the place of a project's Redis service, and leads to a stack. Pure.

The forwarder has the service's name, networks and port, so no other service changes. Those could not join the stack's network
themselves: after a reboot, Docker might give them the addresses of nodes that have not started yet.

It runs the endpoint's HAProxy from the stack's configuration volume and follows the primary itself, so requests pass one proxy.
"""

import hashlib
import json
import zlib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from topologies.compose.override_file import replacing
from topologies.compose.project import ComposeProject
from topologies.docker.containers.container import NO_NEW_PRIVILEGES, NOBODY, TEMPORARY
from topologies.docker.images.image_recipes import FORWARDER_IMAGE
from topologies.endpoint.files import IDLE_CONNECTIONS
from topologies.errors import UsageError
from topologies.plan.addresses import Addressing
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import FORWARDER_LABEL, LABEL_PREFIX, ONE_HOP
from topologies.remedies import Remedy
from topologies.spec.fields.stack import LOOPBACK
from topologies.spec.ports_and_subnets import DATA_PORT, MAX_MEMBERS, MAX_SHARDS
from topologies.stack.inventory import Inventory

DIGEST_LABEL = f"{LABEL_PREFIX}.forwarder"
"""A digest of the service, which tells whether its container is current."""
PROGRAM = Path(__file__).with_name("forwarder.sh")
CLIENTS = "/opt/clients"
"""Where the program puts its `redis-cli`."""
KEPT = frozenset({"container_name", "hostname", "domainname", "profiles", "logging", "environment", "env_file"})
"""What stays as the user's files have it. Scripts that run `redis-cli` in the service use its variables."""
FREE_OCTETS = [Addressing.data_octet(shard, member) for shard in range(2, MAX_SHARDS) for member in range(2, MAX_MEMBERS + 1)]
"""Only a cluster has nodes at these addresses."""
HEALTH = "exec 3<>/dev/tcp/127.0.0.1/{port} && echo PING >&3 && timeout 3 head -n 1 <&3 | grep -qE 'PONG|NOAUTH'"


def require_one_address(inventory: Inventory) -> None:
    """Raise UsageError unless a client that knows one plain server can use the stack."""
    stack = inventory.stack
    if inventory.topology == "cluster" or inventory.is_on_hosts or not inventory.declared.tls.accepts_plaintext:
        raise UsageError(
            f"stack {stack} is a cluster, runs on `hosts` or requires TLS, so applications need new settings for it",
            Remedy.CONNECTION(stack, when="to see them"),
        )
    if inventory.topology != "standalone" and not inventory.endpoints:
        raise UsageError(f"stack {stack} has no address that follows its primary", Remedy.UP(stack, "--set", "endpoint={}"))


def require_replaceable(project: ComposeProject, name: str, stack: str) -> None:
    """Raise UsageError if a forwarder cannot take the place of the service `name`."""
    if "network_mode" in project.services[name]:
        raise UsageError(
            f"the service {name} has a network_mode, so it cannot join the stack's network",
            Remedy.CONNECTION(stack, when="for the address to give its clients"),
        )
    own_names = {name, f"container:{project.services[name].get('container_name')}"}
    for other, service in project.services.items():
        sources = {source.removesuffix(":ro").removesuffix(":rw") for source in service.get("volumes_from", ())}
        if sources & own_names:
            raise UsageError(
                f"the service {other} has `volumes_from: {name}`, so it could read the stack's passwords; remove that setting"
            )
        if other != name and (shared := _data_sources(project.services[name]) & _sources(service)):
            raise UsageError(
                f"the service {other} mounts {min(shared)}, the data of {name}. That gets no more writes after the switch, so a "
                f"backup of it would be outdated. Remove the mount, and let the stack make backups",
                Remedy.UP(stack, "--set", "backup.schedule=@daily", when="for a daily backup"),
            )


def _sources(service: Mapping[str, Any]) -> set[str]:
    return {mount["source"] for mount in service.get("volumes") or () if mount.get("source")}


def _data_sources(service: Mapping[str, Any]) -> set[str]:
    """The volumes and folders to which a server can write its files. Its `dir` may be any of them."""
    writable = [mount for mount in service.get("volumes") or () if not mount.get("read_only")]
    return {source for source in _sources({"volumes": writable}) if not Path(source).is_file()}


def config_volume(inventory: Inventory) -> str:
    return f"{inventory.network.name}-config"


def health_command(port: int) -> list[str]:
    return ["bash", "-c", HEALTH.format(port=port)]


def forwarder(
    project: ComposeProject, name: str, port: int, inventory: Inventory, *, platform: str, is_exposed: bool
) -> dict[str, Any]:
    """The override of the service `name`, which listens on `port`.

    `platform` is that of the image. `is_exposed`: the Docker engine forwards packets of other machines.
    """
    former = project.services[name]
    target = "primary" if inventory.endpoints else f"{inventory.data_nodes[0].address}:{DATA_PORT}"
    program = PROGRAM.read_text(encoding="utf-8").replace("$", "$$")
    octet = FREE_OCTETS[zlib.crc32(f"{project.config['name']}/{name}".encode()) % len(FREE_OCTETS)]
    published = {entry.get("published"): entry for entry in former.get("ports", ()) if entry["target"] == port}
    own: dict[str, Any] = {
        "image": FORWARDER_IMAGE,
        "platform": platform,  # whatever DOCKER_DEFAULT_PLATFORM says
        "pull_policy": "never",
        "entrypoint": ["bash", "-c", program, "forwarder", str(port), target],
        "command": ["serve"],
        "networks": {**former["networks"], inventory.network.name: {"ipv4_address": inventory.network.address(octet)}},
        "ports": [{**entry, "host_ip": LOOPBACK} for entry in published.values()],
        "volumes": [f"{config_volume(inventory)}:{CONFIG}:ro"],
        "healthcheck": {"test": ["CMD", *health_command(port)], "interval": "5s", "timeout": "5s", "retries": 60},
        "restart": "unless-stopped",
        "init": True,
        "user": NOBODY,
        "read_only": True,
        "tmpfs": [TEMPORARY, f"{CLIENTS}:exec,mode=1777"],
        "cap_drop": ["ALL"],
        "security_opt": [NO_NEW_PRIVILEGES],
        "ulimits": {"nofile": inventory.declared.limits.proxy_files},
        "sysctls": dict(ONE_HOP) if is_exposed else {},  # also with a password, because the stack's login can change
    }
    variables = {"PATH": f"{CLIENTS}:/usr/sbin:/usr/bin", "FORWARDED_SERVICE": name, "IDLE_CONNECTIONS": IDLE_CONNECTIONS}
    digest = hashlib.sha256(json.dumps([own, variables]).encode()).hexdigest()[:16]
    own["labels"] = {FORWARDER_LABEL: inventory.stack, DIGEST_LABEL: digest}
    return {**replacing(own, removed=former.keys() - KEPT), "environment": variables}


def for_trial(service: Mapping[str, Any], network: str) -> dict[str, Any]:
    """A forwarder that exits once a node has answered through it. It joins none of the project's networks."""
    return {**service, **replacing({"networks": {network: service["networks"][network]}, "command": ["try"]})}


def differences(former: Mapping[str, Any], port: int) -> Iterator[str]:
    """What the forwarder does not do for the clients of the former service."""
    for entry in former.get("ports", ()):
        if entry["target"] != port:
            yield f"its port {entry['target']} is no longer published"
        elif entry.get("host_ip") != LOOPBACK:
            yield f"its port is published on {LOOPBACK} only; other machines need a stack with TLS"
    if former.get("volumes"):
        yield "its volumes get no new data, so a backup of them becomes outdated"
