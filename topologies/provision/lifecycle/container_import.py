"""Puts containers of a stack into Pulumi's state that were created outside it. Pure.

Portainer and Watchtower re-create containers under new ids, and a killed update leaves ones that it had no time to record. Once
the state has them, Pulumi treats them like all others: it leaves them alone, or replaces them through their gates.

Pulumi's own import would take the provider's reading of a container, which lacks its labels and the time that it gets to stop.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from topologies.docker.containers.revision import IMPORTED, REVISION_LABEL
from topologies.docker.containers.revival import networks_of
from topologies.plan.nodes import LABEL_PREFIX
from topologies.provision.lifecycle.deployed_objects import CONTAINER_TYPE, ON_EVERY_HOST, deployed_objects
from topologies.stack.absent_hosts import HOST_PROVIDER, name_of, provider_of
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.state_resources import Resource, State, in_dependency_order, own_resources, resources_in

SHAPE_OF_OUTPUTS = "__pulumi_raw_state_delta"
"""An optional output of the provider, which crashes if that has another number of labels."""
DOCKER_STOP_SECONDS = 10
"""What Docker grants a container without a stop timeout of its own."""


@dataclass(frozen=True)
class LiveContainer:
    """A container with the labels of a stack. `engine` is the address that Pulumi's state has for its Docker engine."""

    inspection: Mapping[str, Any]
    engine: str

    @property
    def id(self) -> str:
        return str(self.inspection["Id"])

    @property
    def is_running(self) -> bool:
        return bool(self.inspection["State"]["Running"])

    @property
    def declared_name(self) -> str:
        """A node is known by its label, because some tools give the new container a temporary name."""
        labels = self.inspection["Config"]["Labels"]
        if node := labels.get(f"{LABEL_PREFIX}.node"):
            return f"redis-{labels[f'{LABEL_PREFIX}.stack']}-{node}"
        return str(self.inspection["Name"].lstrip("/"))

    @property
    def is_set_aside(self) -> bool:
        """Whether it is stopped under another name, like the container that Portainer is about to remove."""
        return not self.is_running and self.inspection["Name"].lstrip("/") != self.declared_name


def with_imports(state: State, stack: str, containers: Sequence[LiveContainer]) -> State:
    """The state with those of the stack's `containers` that it lacks and has a place for.

    A container takes the entry of the one that it has replaced. A running one without an entry gets a new one.
    """
    candidates = [container for container in containers if not container.is_set_aside]
    occupied = {container.id for container in candidates}
    for container in sorted(candidates, key=lambda candidate: not candidate.is_running):
        if entry := _entry_for(container, state, stack, occupied):
            state = _with_entry(state, entry)
    return state


def _entry_for(container: LiveContainer, state: State, stack: str, occupied: Collection[str]) -> Resource | None:
    """None if the container is in the state, if another one has its place, or if it mounts no volume of the stack."""
    own = own_resources(state, stack)
    foundation = _foundation(container, state, own)
    if not foundation or not container.declared_name.startswith(f"redis-{stack}-"):
        return None
    provider = foundation[0]["provider"]
    urn = _urn(container, stack, own, provider_of(foundation[0]))
    former = next((resource for resource in own if resource["urn"] == urn), None)
    if former is None:
        return _new_entry(container, urn, foundation) if container.is_running else None
    is_on_another_host = former["provider"] != provider and not former.get("pendingReplacement")
    if former["id"] in occupied or is_on_another_host:
        return None
    entry = {name: value for name, value in former.items() if name not in ("pendingReplacement", "retainOnDelete")}
    outputs = {name: value for name, value in former["outputs"].items() if name != SHAPE_OF_OUTPUTS}
    labels = _marked_labels(container)
    return entry | {
        "id": container.id,
        "provider": provider,
        "inputs": {**former["inputs"], "labels": labels},
        "outputs": {**outputs, "id": container.id, "labels": labels},
    }


def _foundation(container: LiveContainer, state: State, own: Sequence[Resource]) -> list[Resource]:
    """The stack's volumes that a container mounts, followed by the stack's network. Empty without such a volume."""
    mounted = {(container.engine, mount.get("Name")) for mount in container.inspection["Mounts"]}
    objects = list(deployed_objects(resources_in(state)))
    volume_urns = {found.urn for found in objects if found.kind == "volume" and (found.engine, found.name) in mounted}
    network_urns = {found.urn for found in objects if found.kind == "network"}
    volumes = [resource for resource in own if resource["urn"] in volume_urns]
    networks = [resource for resource in own if resource["urn"] in network_urns]
    return [*volumes, *networks] if volumes else []


def _urn(container: LiveContainer, stack: str, own: Sequence[Resource], provider: str) -> str:
    """The URN under which the program declares a container. `provider` is the name of the one for its Docker host."""
    credentials = next(resource for resource in own if resource["type"] == CREDENTIALS_TYPE)
    prefix = name_of(credentials).removesuffix("credentials")
    name = container.declared_name.removeprefix(f"redis-{stack}-")
    if name in ON_EVERY_HOST and provider.startswith(f"{prefix}{HOST_PROVIDER}"):
        name += "-" + provider.removeprefix(f"{prefix}{HOST_PROVIDER}")
    return f"{credentials['urn'].partition(CREDENTIALS_TYPE)[0]}{CONTAINER_TYPE}::{prefix}{name}"


def _new_entry(container: LiveContainer, urn: str, foundation: Sequence[Resource]) -> Resource:
    """An entry with what is needed to stop the container gracefully, and to put it back into its network."""
    networks = []
    for name, endpoint in networks_of(container.inspection).items():
        if address := (endpoint.get("IPAMConfig") or {}).get("IPv4Address"):
            networks.append({"name": name, "ipv4Address": address})
    inputs = {
        "name": container.declared_name,
        "image": container.inspection["Image"],
        "labels": _marked_labels(container),
        "networksAdvanced": networks,
        "mustRun": True,
        "destroyGraceSeconds": container.inspection["Config"].get("StopTimeout") or DOCKER_STOP_SECONDS,
        **_compared_inputs(container.inspection),
    }
    return {
        "urn": urn,
        "custom": True,
        "id": container.id,
        "type": CONTAINER_TYPE,
        "inputs": inputs,
        "outputs": {**inputs, "id": container.id, "networkDatas": []},  # without that list, every update would be a change
        "parent": foundation[0]["parent"],
        "provider": foundation[0]["provider"],
        "dependencies": [resource["urn"] for resource in foundation],
    }


def _compared_inputs(inspection: Mapping[str, Any]) -> dict[str, Any]:
    """The inputs that have a default. The provider replaces a container whose entry lacks one, although we ignore them."""
    config, host_config = inspection["Config"], inspection["HostConfig"]
    return {
        "entrypoints": config.get("Entrypoint") or [],
        "command": config.get("Cmd") or [],
        "envs": [],  # a user may have added a secret
        "tty": bool(config.get("Tty")),
        "stdinOpen": bool(config.get("OpenStdin")),
        "readOnly": bool(host_config.get("ReadonlyRootfs")),
        "securityOpts": host_config.get("SecurityOpt") or [],
        "networkMode": "bridge",
    }


def _marked_labels(container: LiveContainer) -> list[dict[str, str]]:
    labels = {**container.inspection["Config"]["Labels"], REVISION_LABEL: IMPORTED}
    return [{"label": name, "value": value} for name, value in sorted(labels.items())]


def _with_entry(state: State, entry: Resource) -> State:
    """Add or exchange an entry. Pulumi must delete the convergence first, which saves the passwords of kept data."""
    is_new = all(resource["urn"] != entry["urn"] for resource in resources_in(state))
    resources = [entry] if is_new else []
    for resource in resources_in(state):
        if resource["urn"] == entry["urn"]:
            resources.append(entry)
        elif is_new and resource["type"] == CONVERGENCE_TYPE and resource["parent"] == entry["parent"]:
            resources.append({**resource, "dependencies": [*resource.get("dependencies", ()), entry["urn"]]})
        else:
            resources.append(resource)
    return {**state, "deployment": {**state["deployment"], "resources": in_dependency_order(resources)}}
