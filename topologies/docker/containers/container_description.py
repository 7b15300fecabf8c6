"""Describes a container, and turns the description into a Docker API request or a `docker run` command.

A description is safe by default: no root, capabilities, network or write access to the image, and limited memory. Every
privilege is a field that the caller names. `provision/resources/container_resource.py` makes a Pulumi resource of the same
description.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from topologies.docker.engine.docker_cli import api_process_command, docker_command, has_docker_command
from topologies.docker.engine.docker_client import address_of
from topologies.docker.engine.docker_context import configured_proxies
from topologies.spec.host_names import LOCAL_HOST

NOBODY, ROOT = "65534:65534", "0:0"
NO_NETWORK, DEFAULT_NETWORK = "none", "bridge"
NO_NEW_PRIVILEGES = "no-new-privileges:true"
LOG_OPTIONS = {"max-size": "10m", "max-file": "3"}
TEMPORARY = "/tmp"  # noqa: S108 - inside the container
IMAGE_VOLUME = "/data"
"""The official images declare it as a VOLUME. Docker creates an anonymous volume for it unless something is mounted there."""
MIB = 1024**2


@dataclass(frozen=True)
class Mount:
    """`source` is a volume, an absolute path on the Docker host, or None for a volume that is removed with the container."""

    source: str | None
    target: str
    writable: bool = False


@dataclass(frozen=True)
class Port:
    """A published TCP port. With `outside` 0, Docker chooses a free one."""

    inside: int
    outside: int = 0
    address: str = "127.0.0.1"


@dataclass(frozen=True)
class HealthCheck:
    command: Sequence[str]
    interval_seconds: int
    timeout_seconds: int
    retries: int
    start_seconds: int = 30


@dataclass(frozen=True, kw_only=True)
class ContainerDescription:
    image: str
    command: Sequence[str]
    """The program and its arguments. The image's entrypoint is not used."""
    labels: Mapping[str, str]
    """Only labels decide what may be removed: `owned_objects.labels(…)`, or those of a plan."""
    name: str | None = None
    hostname: str | None = None
    environment: Mapping[str, str] = field(default_factory=dict)
    """Never secrets: `docker inspect` shows it."""

    user: str = NOBODY
    capabilities: Sequence[str] = ()
    device_rules: Sequence[str] = ()
    writable_image: bool = False
    """Also needed to copy files into the container, other than onto a volume."""
    mounts: Sequence[Mount] = ()
    network: str = NO_NETWORK
    """The name of a network, DEFAULT_NETWORK, "container:NAME" or "host"."""
    address: str | None = None
    aliases: Sequence[str] = ()
    """Further DNS names in the network."""
    ports: Sequence[Port] = ()
    extra_hosts: Mapping[str, str] = field(default_factory=dict)

    memory_mib: int | None = 256
    """Without swap. None is unlimited."""
    tmp_mib: int = 16
    pids: int | None = 512
    cpu_shares: int | None = None
    cpus: float | None = None
    oom_score: int = 0
    ulimits: Mapping[str, int] = field(default_factory=dict)
    sysctls: Mapping[str, str] = field(default_factory=dict)

    restart: str = "no"
    stop_seconds: int | None = None
    health: HealthCheck | None = None
    auto_remove: bool = False
    open_stdin: bool = False
    """Stdin stays open until the first client that attaches to it disconnects."""

    def __post_init__(self) -> None:
        if not self.labels:
            raise ValueError(f"a container of {self.image} needs labels, or nothing could find and remove it")

    @property
    def tmpfs(self) -> dict[str, str]:
        return {TEMPORARY: f"rw,noexec,nosuid,nodev,size={self.tmp_mib}m"}


def api_config(description: ContainerDescription) -> dict[str, Any]:
    """The body of the Docker API's request to create the container. Pure."""
    config: dict[str, Any] = {
        "Image": description.image,
        "Entrypoint": list(description.command[:1]),
        "Cmd": list(description.command[1:]),
        "Labels": dict(description.labels),
        "Hostname": description.hostname,
        "Env": _pairs(description.environment),
        "User": description.user,
        "OpenStdin": description.open_stdin,
        "StdinOnce": description.open_stdin,
        "StopTimeout": description.stop_seconds,
        "ExposedPorts": {f"{port.inside}/tcp": {} for port in description.ports},
        "Volumes": {mount.target: {} for mount in description.mounts if mount.source is None},
        "HostConfig": _host_config(description),
    }
    if health := description.health:
        seconds = {"Interval": health.interval_seconds, "Timeout": health.timeout_seconds, "StartPeriod": health.start_seconds}
        nanoseconds = {name: value * 10**9 for name, value in seconds.items()}
        config["Healthcheck"] = {"Test": list(health.command), "Retries": health.retries, **nanoseconds}
    if description.address or description.aliases:
        fixed = {"IPv4Address": description.address} if description.address else None
        endpoint = {"IPAMConfig": fixed, "Aliases": list(description.aliases)}
        config["NetworkingConfig"] = {"EndpointsConfig": {description.network: endpoint}}
    return config


def _host_config(description: ContainerDescription) -> dict[str, Any]:
    memory = (description.memory_mib or 0) * MIB
    return {
        "Init": True,
        "CapDrop": ["ALL"],
        "CapAdd": list(description.capabilities),
        "SecurityOpt": [NO_NEW_PRIVILEGES],
        "DeviceCgroupRules": list(description.device_rules),
        "ReadonlyRootfs": not description.writable_image,
        "Tmpfs": _tmpfs(description),
        "Binds": [_bind(mount) for mount in description.mounts if mount.source],
        "NetworkMode": description.network,
        "PortBindings": {
            f"{port.inside}/tcp": [{"HostIp": port.address, "HostPort": str(port.outside or "")}] for port in description.ports
        },
        "ExtraHosts": _pairs(description.extra_hosts, ":"),
        "Memory": memory,
        "MemorySwap": memory,
        "PidsLimit": description.pids,
        "CpuShares": description.cpu_shares or 0,
        "NanoCpus": round((description.cpus or 0) * 10**9),
        "OomScoreAdj": description.oom_score,
        "Ulimits": [{"Name": name, "Soft": limit, "Hard": limit} for name, limit in description.ulimits.items()],
        "Sysctls": dict(description.sysctls),
        "RestartPolicy": {"Name": description.restart},
        "AutoRemove": description.auto_remove,
        "LogConfig": {"Type": "json-file", "Config": LOG_OPTIONS},  # the engine's default may be one that cannot be read
    }


def run_command(description: ContainerDescription, host: str = LOCAL_HOST) -> list[str]:
    """The `docker run` command for a container that talks through stdin and stdout, keeps no log and is removed when it ends.

    The image must be there (`provide_image`). Arguments may be appended.
    """
    if description.health or description.restart != "no":
        raise ValueError("a container that ends with its caller has no health check and is not restarted")
    if not has_docker_command():
        return [*api_process_command(host), "run", json.dumps({"Name": description.name, **api_config(description)})]
    memory = description.memory_mib and f"{description.memory_mib}m"
    single = {
        "name": description.name, "hostname": description.hostname, "user": description.user, "network": description.network,
        "ip": description.address, "memory": memory, "memory-swap": memory, "pids-limit": description.pids,
        "cpu-shares": description.cpu_shares, "oom-score-adj": description.oom_score, "stop-timeout": description.stop_seconds,
        "cap-drop": "ALL", "security-opt": NO_NEW_PRIVILEGES, "log-driver": "none", "pull": "never", "cpus": description.cpus,
    }  # fmt: skip
    # The Docker CLI would inject the `proxies` of its config.json, passwords included. The API does not.
    no_proxies = {spelling: "" for name in configured_proxies(address_of(host)) for spelling in (name, name.upper())}
    repeated = {
        "label": _pairs(description.labels),
        "env": _pairs({**no_proxies, **description.environment}),
        "cap-add": description.capabilities,
        "device-cgroup-rule": description.device_rules,
        "tmpfs": _pairs(_tmpfs(description), ":"),
        "volume": [_bind(mount) if mount.source else mount.target for mount in description.mounts],
        "publish": [f"{port.address}:{port.outside or ''}:{port.inside}" for port in description.ports],
        "network-alias": description.aliases,
        "add-host": _pairs(description.extra_hosts, ":"),
        "ulimit": _pairs(description.ulimits),
        "sysctl": _pairs(description.sysctls),
    }
    return [
        *docker_command(host), "run", "--rm", "--interactive", "--init",
        *(() if description.writable_image else ("--read-only",)),
        *(word for flag, value in single.items() if value for word in (f"--{flag}", str(value))),
        *(word for flag, values in repeated.items() for value in values for word in (f"--{flag}", value)),
        "--entrypoint", description.command[0], description.image, *description.command[1:],
    ]  # fmt: skip


def _tmpfs(description: ContainerDescription) -> dict[str, str]:
    is_mounted = any(mount.target == IMAGE_VOLUME for mount in description.mounts)
    return description.tmpfs | ({} if is_mounted else {IMAGE_VOLUME: "rw,noexec,nosuid,nodev,size=1m"})


def _bind(mount: Mount) -> str:
    label = ",z" if str(mount.source).startswith("/") else ""  # SELinux: shared, because jobs and the agent use one folder
    return f"{mount.source}:{mount.target}:{'rw' if mount.writable else 'ro'}{label}"


def _pairs(values: Mapping[str, object], separator: str = "=") -> list[str]:
    return [f"{name}{separator}{value}" for name, value in values.items()]
