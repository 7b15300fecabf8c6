"""The per-host resources of a stack (provider, image, configuration volume), and its network."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import pulumi
import pulumi_docker as docker

from topologies.docker.engine.docker_client import SSH, address_of, is_local
from topologies.docker.engine.engine_state import EngineState
from topologies.plan.nodes import Plan
from topologies.provision.resources.ignored_inputs import all_inputs
from topologies.provision.resources.running_program import is_mocked
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.pulumi_cli.workspace import EMPTY_VARIABLE
from topologies.util.ssh.destination import parse_address, read_config, ssh_options


def label_args(labels: Mapping[str, pulumi.Input[str]]) -> list[docker.ContainerLabelArgs]:
    return [docker.ContainerLabelArgs(label=name, value=labels[name]) for name in sorted(labels)]


async def delayed(earlier: Sequence[pulumi.Resource], value: str) -> str:
    """An input that delays its resource until `earlier` ones are as declared; when one of them fails, so does the resource.

    Unlike `depends_on`, this leaves no trace in the state. The order differs from update to update: nodes that are new or down
    come first. Pulumi would write the whole state again for each resource with other dependencies than before.
    """
    for resource in earlier:
        if not await _has_succeeded(resource):
            raise pulumi.RunError("the update stops here, because the remaining steps need the one that failed")
    return value


async def _has_succeeded(resource: pulumi.Resource) -> bool:
    """Wait for a resource, and return whether it succeeded.

    With `--continue-on-error`, the program outlives a failed or skipped resource. Depending on the SDK, its outputs then raise or
    are unknown. Its URN and id may still be known, and so may those outputs of a skipped one that a preview would know.
    """
    await resource.urn.future()
    if pulumi.runtime.is_dry_run():
        return True
    for name, output in vars(resource).items():
        if isinstance(output, pulumi.Output) and name not in ("urn", "id") and not await output.is_known():
            return False
    return True


@dataclass(frozen=True)
class HostResources:
    """A Docker host in Pulumi. Without a `provider` it is the engine that this environment uses.

    `state` is what existed on it when the update began, with the ids of the stack's images.
    """

    provider: docker.Provider | None
    image: docker.RemoteImage
    config: docker.Volume
    state: EngineState


def named_image(name: str, image: str, provider: docker.Provider | None, parent: pulumi.Resource) -> docker.RemoteImage:
    """The resource that shows the name of an image in previews.

    Containers get the id from `EngineState.images` instead, because this resource keeps the old id when a tag moves.
    """
    return docker.RemoteImage(name, name=image, keep_locally=True, opts=pulumi.ResourceOptions(parent=parent, provider=provider))


def lasting_volume(name: str, volume: str, labels: Mapping[str, str], opts: pulumi.ResourceOptions) -> docker.Volume:
    """A volume that is never replaced, whatever differs, such as the labels of an adopted one."""
    unchanging = pulumi.ResourceOptions(ignore_changes=all_inputs(docker.VolumeArgs))
    label_list = [docker.VolumeLabelArgs(label=label, value=value) for label, value in sorted(labels.items())]
    return docker.Volume(name, name=volume, labels=label_list, opts=opts.merge(unchanging))


def host_resources(
    plan: Plan, states: Mapping[str, EngineState], guard: pulumi.Resource, parent: pulumi.Resource
) -> Mapping[str, HostResources]:
    """Provider, node image and configuration volume of each Docker host that has a state, by its name.

    With `hosts` in the spec, they wait for the `guard`, which refuses to move nodes.
    """
    return {name: _host_resources(plan, states[name], guard, parent) for name in plan.docker_hosts if name in states}


def _provider(plan: Plan, name: str, host: str, guard: pulumi.Resource, parent: pulumi.Resource) -> docker.Provider:
    """A provider called `name` for a host of the spec."""
    return _provider_for(name, plan.spec.hosts[host].docker, pulumi.ResourceOptions(parent=parent, depends_on=[guard]))


def own_engine(plan: Plan, guard: pulumi.Resource, parent: pulumi.Resource) -> docker.Provider:
    """A provider for the environment's engine in a multi-host stack. The default one would use the hosts' certificates."""
    opts = pulumi.ResourceOptions(parent=parent, depends_on=[guard])
    return _provider_for(plan.resource_name(f"host-{LOCAL_HOST}"), address_of(), opts)


def _provider_for(name: str, address: str, opts: pulumi.ResourceOptions) -> docker.Provider:
    """Only tcp:// hosts get certificates. The released provider reads DOCKER_CERT_PATH even if `cert_path` is empty."""
    if not is_local(address) and not address.startswith(SSH):
        return docker.Provider(name, host=address, opts=opts)
    opts = opts.merge(pulumi.ResourceOptions(env_var_mappings={EMPTY_VARIABLE: "DOCKER_CERT_PATH"}))
    if is_local(address):
        return docker.Provider(name, host=address, cert_path="", opts=opts)
    config = read_config(parse_address(address)) if address.startswith(SSH) and not is_mocked() else {}
    return docker.Provider(name, host=address, ssh_opts=ssh_options(config), opts=opts)


def _host_resources(plan: Plan, state: EngineState, guard: pulumi.Resource, parent: pulumi.Resource) -> HostResources:
    name = state.docker_host
    provider = None
    if name in plan.spec.hosts:
        provider = _provider(plan, plan.shared_resource_name("host", name), name, guard, parent)
    image = named_image(plan.shared_resource_name("image", name), plan.image, provider, parent)
    opts = pulumi.ResourceOptions(parent=parent, provider=provider)
    config = lasting_volume(plan.shared_resource_name("config", name), plan.config_volume, plan.labels, opts)
    return HostResources(provider, image, config, state)


def stack_network(
    plan: Plan, states: Mapping[str, EngineState], guard: pulumi.Resource, parent: pulumi.Resource
) -> docker.Network:
    """A bridge on one Docker engine, or an overlay network of the swarm that several hosts share.

    The overlay has its own provider, which can point at any host that answers: changing providers would replace the network.
    """
    provider = None
    if plan.spec.hosts:
        provider = _provider(plan, plan.resource_name("swarm"), min(states), guard, parent)
    # `conflicts.py` refuses another subnet while the stack has containers.
    networks = [network for state in states.values() for network in state.networks]
    stays = any(network.name == plan.network and plan.subnet in network.subnets for network in networks)
    ignored = all_inputs(docker.NetworkArgs) if stays else []
    return docker.Network(
        plan.resource_name("network"),
        name=plan.network,
        driver="overlay" if plan.spec.hosts else None,
        attachable=True if plan.spec.hosts else None,
        ipam_configs=[docker.NetworkIpamConfigArgs(subnet=plan.subnet, gateway=plan.gateway, ip_range=plan.automatic_addresses)],
        labels=[docker.NetworkLabelArgs(label=key, value=value) for key, value in sorted(plan.labels.items())],
        opts=pulumi.ResourceOptions(parent=parent, provider=provider, ignore_changes=ignored),
    )
