"""Settings of a node's container: as declared, and as `docker inspect` shows them. Pure.

Both are texts by name, so that they can be compared and displayed.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from topologies.docker.containers.container import NOBODY
from topologies.docker.containers.foreign_limits import FOREIGN_LIMITS
from topologies.plan.config_files import TLS_ARGUMENT
from topologies.plan.memory import SENTINEL_CONTAINER_LIMIT, container_limit
from topologies.plan.nodes import LABEL_PREFIX
from topologies.stack.endpoint_entry import EndpointEntry
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.stack.ownership import THROWAWAY_OWNER
from topologies.util.byte_sizes import MIB

SET_BACK = ("memory", "restart policy", "networks", *FOREIGN_LIMITS)
"""Settings that can be changed on a running container, by hand and by the convergence."""
HARDENED = {
    "state": "running",
    "root file system": "read-only",
    "privileged": "no",
    "capabilities": "none",
    "new privileges": "no",
}
SET_BY_INPUT = {
    "capabilities": ("capabilities",),
    "cpuQuota": ("CPUs",),
    "cpuSet": ("CPU set",),
    "cpuShares": ("CPU shares",),
    "cpus": ("CPUs",),
    "memoryReservation": ("memory reservation",),
    "mounts": ("mounts",),
    "networksAdvanced": ("networks",),
    "ports": ("published ports",),
    "privileged": ("privileged",),
    "readOnly": ("root file system",),
    "restart": ("restart policy",),
    "securityOpts": ("new privileges",),
    "stopTimeout": ("stop timeout",),
    "ulimits": ("open files", "processes"),
    "user": ("user",),
    "volumes": ("mounts",),
}
"""The settings that follow from each input of Pulumi's Docker provider."""


def transformed_settings(inventory: Inventory) -> set[str]:
    """The settings that a transform of the Pulumi program decides, and not the spec."""
    return {setting for name in inventory.transformed for setting in SET_BY_INPUT.get(name, ())}


def declared_container(inventory: Inventory, node: NodeEntry) -> dict[str, str]:
    """The settings that the spec declares for the container of `node`."""
    spec = inventory.declared
    memory = SENTINEL_CONTAINER_LIMIT if node.is_sentinel else container_limit(spec)
    stays_down = spec.restart_policy == "never" and not node.is_sentinel
    ports = node.published or (((node.port, node.host_port),) if spec.network.publish else ())
    return {
        **HARDENED,
        "image": inventory.engine.image_id,
        "user": spec.engine.user or spec.engine.name,
        "memory": f"{-(-memory // MIB)} MB",
        "open files": str(spec.limits.files),
        "processes": str(spec.limits.processes),
        **({"CPUs": f"{spec.limits.cpus:g}"} if spec.limits.cpus and not node.is_sentinel else {}),
        "restart policy": "no" if stays_down else _restart_policy(inventory),
        "stop timeout": f"{spec.limits.stop_timeout_seconds} s",
        "published ports": _list(f"{node.host}:{outside}->{inside}" for inside, outside in ports),
        "networks": f"{inventory.network.name} {node.address}",
        "mounts": f"/config read-only, /data {node.volume}",
        "owner": inventory.owner,
        "TLS": "yes" if node.tls_port else "no",
    }


def declared_endpoint(inventory: Inventory, entry: EndpointEntry, memory_mib: int) -> dict[str, str]:
    """The settings that the spec declares for the container of an endpoint."""
    return {
        **HARDENED,
        "user": NOBODY,
        "memory": f"{memory_mib} MB",
        "open files": str(inventory.declared.limits.proxy_files),
        "restart policy": _restart_policy(inventory),
        "published ports": _list(f"{entry.host}:{outside}->{inside}" for inside, outside in entry.published.items()),
        "networks": f"{inventory.network.name} {entry.address}",
        "mounts": "/config read-only",
        "owner": inventory.owner,
    }


def _restart_policy(inventory: Inventory) -> str:
    """The containers of a throwaway stack must stay down when their lease has ended."""
    return "on-failure" if inventory.owner == THROWAWAY_OWNER else "unless-stopped"


def live_container(inspection: Mapping[str, Any]) -> dict[str, str]:
    """The same settings from `docker inspect`."""
    host, config = inspection["HostConfig"], inspection["Config"]
    limits = {limit["Name"]: limit["Hard"] for limit in host.get("Ulimits") or ()}
    dropped, added = host.get("CapDrop") or [], host.get("CapAdd") or []
    secure = {"no-new-privileges", "no-new-privileges:true"} & set(host.get("SecurityOpt") or ())
    networks = inspection["NetworkSettings"]["Networks"] or {}
    return {
        "state": inspection["State"]["Status"],
        "image": inspection["Image"],
        "user": config.get("User") or "root",
        "root file system": "read-only" if host.get("ReadonlyRootfs") else "writable",
        "privileged": "yes" if host.get("Privileged") else "no",
        "capabilities": "none" if "ALL" in dropped and not added else f"all but {_list(dropped)}, with {_list(added)}",
        "new privileges": "no" if secure else "possible",
        "memory": f"{host.get('Memory', 0) // MIB} MB" if host.get("Memory") else "unbounded",
        "open files": str(limits.get("nofile", "unbounded")),
        "processes": str(limits.get("nproc", "unbounded")),
        "CPUs": f"{host['NanoCpus'] / 10**9:g}" if host.get("NanoCpus") else "unbounded",
        "restart policy": host["RestartPolicy"]["Name"] or "no",
        "stop timeout": f"{config.get('StopTimeout', 10)} s",
        "published ports": _list(_published(host.get("PortBindings") or {})),
        "networks": _list(
            f"{name} {(network.get('IPAMConfig') or {}).get('IPv4Address', '')}" for name, network in networks.items()
        ),
        "mounts": _list(_mount(mount) for mount in inspection["Mounts"]),
        "owner": (config.get("Labels") or {}).get(f"{LABEL_PREFIX}.owner", "nobody"),
        "TLS": "yes" if TLS_ARGUMENT in (config.get("Cmd") or ()) else "no",
    }


def _published(bindings: Mapping[str, Sequence[Mapping[str, str]] | None]) -> list[str]:
    return [
        f"{one.get('HostIp') or 'every address'}:{one['HostPort']}->{port.partition('/')[0]}"
        for port, ends in bindings.items()
        for one in ends or ()
    ]


def _mount(mount: Mapping[str, Any]) -> str:
    """`/config` is always the stack's own volume; other mounts are shown with their source."""
    place = str(mount["Destination"])
    if place == "/config":
        return f"{place} {'writable' if mount.get('RW') else 'read-only'}"
    return f"{place} {mount.get('Name') or mount.get('Source')}"


def _list(parts: Any) -> str:
    return ", ".join(sorted(map(str, parts))) or "none"
