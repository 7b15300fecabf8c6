"""Compares a description with a container of release 0.7 or earlier, which has no revision. Pure.

Only the settings that those releases took from a spec are compared, and those that keep other machines out. Every further one
could be read back in another spelling by some engine, and an update of the toolkit would then replace nodes.
"""

import hashlib
from collections.abc import Collection, Mapping
from typing import Any

from topologies.docker.containers.container_description import ContainerDescription
from topologies.plan.nodes import LABEL_PREFIX, MODULES_LABEL
from topologies.util import one_hop

OPTIONS_LABEL = f"{LABEL_PREFIX}.options"
"""On a node: a digest of the spec's labels, its CPU limit and its further sysctls. A node without any of them lacks it."""
PODMAN_LABEL = f"{LABEL_PREFIX}.settings"
"""On Podman: a digest of the settings that it misreports."""


def was_created_from(description: ContainerDescription, inspection: Mapping[str, Any]) -> bool:
    config = inspection["Config"]
    has_stop_timeout = description.stop_seconds is None or config.get("StopTimeout") == description.stop_seconds
    return (
        config["User"] == description.user
        and config["Cmd"] == list(description.command[1:])
        and has_stop_timeout
        and _has_labels(description, config["Labels"])
        and _has_ports(description, inspection["HostConfig"].get("PortBindings") or {})
        and _has_mounts(description, inspection)
        and _has_kernel_settings(description, inspection)
        and _is_as_closed(description, config.get("Env") or ())
    )


def _is_as_closed(description: ContainerDescription, environment: Collection[str]) -> bool:
    """Whether an agent keeps other machines out if it has to."""
    wanted = description.environment.get(one_hop.VARIABLE)
    return wanted is None or f"{one_hop.VARIABLE}={wanted}" in environment


def _has_labels(description: ContainerDescription, labels: Mapping[str, str]) -> bool:
    """A container also has the labels of its image, so only the digest of a node shows that one was removed from the spec."""
    if not description.labels.items() <= labels.items():
        return False
    if f"{LABEL_PREFIX}.node" not in labels:
        return True
    has_modules = labels.get(MODULES_LABEL) == description.labels.get(MODULES_LABEL)
    return has_modules and labels.get(OPTIONS_LABEL) == _options_digest(description)


def _options_digest(description: ContainerDescription) -> str | None:
    of_spec = sorted((name, value) for name, value in description.labels.items() if not name.startswith(f"{LABEL_PREFIX}."))
    sysctls = sorted((name, value) for name, value in description.sysctls.items() if name != "net.core.somaxconn")
    cpus = float(description.cpus) if description.cpus else None
    if not (of_spec or cpus or sysctls):
        return None
    return _digest(of_spec, cpus, sysctls)


def _has_ports(description: ContainerDescription, bindings: Mapping[str, Any]) -> bool:
    published = set()
    for inside, outsides in bindings.items():
        for outside in outsides or ():
            published.add((inside, outside["HostPort"], outside["HostIp"] or "0.0.0.0"))  # noqa: S104 - Podman omits it
    return published == {(f"{port.inside}/tcp", str(port.outside), port.address) for port in description.ports}


def _has_mounts(description: ContainerDescription, inspection: Mapping[str, Any]) -> bool:
    sources = {mount["Destination"]: mount.get("Name") or mount["Source"] for mount in inspection["Mounts"]}
    named = {target: source for target, source in sources.items() if not _is_anonymous(source)}
    return named == {mount.target: mount.source for mount in description.mounts if mount.source}


def _is_anonymous(volume: str) -> bool:
    """Docker names such a volume by 64 hexadecimal digits. It adds one for each VOLUME of the image."""
    return len(volume) == 64 and set(volume) <= set("0123456789abcdef")


def _has_kernel_settings(description: ContainerDescription, inspection: Mapping[str, Any]) -> bool:
    if recorded := inspection["Config"]["Labels"].get(PODMAN_LABEL):
        return bool(recorded == _digest(description.capabilities, description.tmpfs, description.ulimits, description.sysctls))
    host_config = inspection["HostConfig"]
    ulimits = {limit["Name"]: limit["Hard"] for limit in host_config.get("Ulimits") or ()}  # with the engine's defaults
    return description.ulimits.items() <= ulimits.items() and description.sysctls == (host_config.get("Sysctls") or {})


def _digest(*values: object) -> str:
    return hashlib.sha256(repr(values).encode()).hexdigest()[:16]
