"""Turns a container description into a Pulumi resource."""

from collections.abc import Mapping
from functools import partial
from typing import Any

import pulumi
import pulumi_docker as docker

from topologies.docker.containers.container import (
    DEFAULT_NETWORK,
    LOG_OPTIONS,
    NO_NETWORK,
    NO_NEW_PRIVILEGES,
    ContainerDescription,
    HealthCheck,
)
from topologies.docker.containers.revision import REVISION_LABEL, is_outdated, revision, with_transforms
from topologies.docker.containers.revival import networks_of
from topologies.docker.engine.engine_state import EngineState
from topologies.plan.nodes import LABEL_PREFIX
from topologies.provision.resources.docker_hosts import label_args
from topologies.provision.resources.ignored_inputs import replacing_inputs
from topologies.provision.resources.transforms import DeclaredContainer, Transforms


def container_resource(
    name: str,
    description: ContainerDescription,
    host: EngineState,
    outputs: Mapping[str, pulumi.Input[str]],
    opts: pulumi.ResourceOptions,
) -> docker.Container:
    """Declare a running container. `outputs` replace the volume and network names, which creates the dependencies.

    The provider can replace it only if `host` shows that it cannot stay, or a transform changes it (`transforms.py`). It then
    must, because the image or the revision differs. The provider cannot limit `pids`, and removes anonymous volumes with their
    container.
    """
    if description.device_rules or description.oom_score or description.auto_remove or description.open_stdin:
        raise ValueError(f"the Pulumi resource {name} cannot have device_rules, oom_score, auto_remove or open_stdin")

    image_id, own_revision = host.images[description.image], revision(description)
    stays = _stays(description, host)
    declared = DeclaredContainer(
        inputs=partial(_inputs, description, image_id, own_revision, {}),
        staying=host.inspections[description.name or ""] if stays else None,
    )
    revision_label = Transforms.of(opts.parent).add(name, declared).apply(partial(with_transforms, own_revision))
    # The new container has the name and address of the old one.
    replacing = pulumi.ResourceOptions(ignore_changes=replacing_inputs() if stays else [], delete_before_replace=True)
    return docker.Container(name, opts=opts.merge(replacing), **_inputs(description, image_id, revision_label, outputs))


def _inputs(
    description: ContainerDescription, image_id: str, revision_label: pulumi.Input[str], outputs: Mapping[str, pulumi.Input[str]]
) -> dict[str, Any]:
    def resolved(text: str) -> pulumi.Input[str]:
        return outputs.get(text, text)

    def volume(source: str | None, target: str, writable: bool) -> docker.ContainerVolumeArgs:
        path = source if source and source.startswith("/") else None
        named = resolved(source) if source and not path else None
        return docker.ContainerVolumeArgs(
            volume_name=named,
            host_path=path,
            container_path=target,
            read_only=not writable or None,
            selinux_relabel="z" if path else None,
        )

    network = docker.ContainerNetworksAdvancedArgs(
        name=resolved(description.network), ipv4_address=description.address, aliases=list(description.aliases) or None
    )
    arguments = docker.ContainerArgs(
        name=description.name,
        hostname=description.hostname,
        image=image_id,
        entrypoints=list(description.command[:1]),
        command=list(description.command[1:]),
        envs=[f"{key}={value}" for key, value in description.environment.items()] or None,
        labels=label_args({**description.labels, REVISION_LABEL: revision_label}),
        user=description.user,
        init=True,
        read_only=not description.writable_image,
        tmpfs=description.tmpfs,
        capabilities=docker.ContainerCapabilitiesArgs(drops=["ALL"], adds=list(description.capabilities) or None),
        security_opts=[NO_NEW_PRIVILEGES],
        volumes=[volume(mount.source, mount.target, mount.writable) for mount in description.mounts],
        network_mode=NO_NETWORK if description.network == NO_NETWORK else None,
        networks_advanced=None if description.network in (NO_NETWORK, DEFAULT_NETWORK) else [network],
        ports=[
            docker.ContainerPortArgs(internal=port.inside, external=port.outside or None, ip=port.address, protocol="tcp")
            for port in description.ports
        ],
        hosts=[docker.ContainerHostArgs(host=alias, ip=ip) for alias, ip in description.extra_hosts.items()] or None,
        memory=description.memory_mib,
        memory_swap=description.memory_mib,
        cpu_shares=description.cpu_shares,
        cpus=f"{description.cpus:g}" if description.cpus else None,
        ulimits=[docker.ContainerUlimitArgs(name=key, soft=limit, hard=limit) for key, limit in description.ulimits.items()]
        or None,
        sysctls=dict(description.sysctls) or None,
        restart=description.restart,
        stop_timeout=description.stop_seconds,
        destroy_grace_seconds=description.stop_seconds,
        log_driver="json-file",
        log_opts=dict(LOG_OPTIONS),
        healthcheck=_health_check(description.health) if description.health else None,
        must_run=True,
        wait=False,
    )
    return vars(arguments)


def _stays(description: ContainerDescription, host: EngineState) -> bool:
    """Whether the container exists as described, and can serve without being replaced."""
    inspection = host.inspections.get(description.name or "")
    if inspection is None or is_outdated(description, host):
        return False
    is_node = f"{LABEL_PREFIX}.node" in description.labels
    if is_node and inspection["State"]["Running"]:
        return True  # it may have data in memory alone, and the convergence puts it back into its network
    return _is_in_network(description.network, inspection, host)


def _is_in_network(name: str, inspection: Mapping[str, Any], host: EngineState) -> bool:
    """A stopped container may refer to a removed network of that name, and then cannot start."""
    if name in (NO_NETWORK, DEFAULT_NETWORK):
        return True
    attachment = networks_of(inspection).get(name)
    network = next((network for network in host.networks if network.name == name), None)
    if attachment is None or network is None:
        return False
    return attachment.get("NetworkID") in (network.id, name, "", None)  # Podman gives the name


def _health_check(health: HealthCheck) -> docker.ContainerHealthcheckArgs:
    return docker.ContainerHealthcheckArgs(
        tests=list(health.command),
        interval=f"{health.interval_seconds}s",
        timeout=f"{health.timeout_seconds}s",
        retries=health.retries,
        start_period=f"{health.start_seconds}s",
    )
