"""Lists the Docker objects of stacks in Pulumi's state. Pure."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from topologies.docker.containers.revival import OWNER_LABEL, Attachment
from topologies.plan.nodes import LABEL_PREFIX
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.absent_hosts import name_of
from topologies.stack.program_state import COMPONENT_TYPE, CREDENTIALS_TYPE

Kind = Literal["container", "network", "volume", "image"]
CONTAINER_TYPE = "docker:index/container:Container"
PRIMARY_TYPE = "pulumi-python:dynamic/redis:Primary"
KINDS: Mapping[str, Kind] = {
    CONTAINER_TYPE: "container",
    "docker:index/network:Network": "network",
    "docker:index/volume:Volume": "volume",
    "docker:index/remoteImage:RemoteImage": "image",
}
ON_EVERY_HOST = ("carrier", "file-server", "disk-reporter")
"""Containers with the same name on all Docker hosts. The names of their resources end with that of the host."""


@dataclass(frozen=True)
class DeployedObject:
    """A Docker object in the state. `engine` is its engine's address; `stack` and `owner` are labels, which images lack."""

    kind: Kind
    urn: str
    id: str
    name: str
    engine: str = LOCAL_HOST
    stack: str = ""
    owner: str = ""
    must_run: bool = False
    attachment: Attachment | None = None


def deployed_objects(resources: Iterable[Mapping[str, Any]]) -> Iterator[DeployedObject]:
    """Yield the Docker objects of topology components, ignoring the other resources of a user's program."""
    resources = tuple(resources)
    engines = {f"{one.get('urn')}::{one.get('id')}": one.get("inputs", {}).get("host") for one in resources}
    credentials = [resource for resource in resources if resource.get("type") == CREDENTIALS_TYPE]
    prefixes = {resource.get("parent"): name_of(resource).removesuffix("credentials") for resource in credentials}
    for resource in resources:
        kind, urn = KINDS.get(resource.get("type", "")), str(resource.get("urn"))
        if kind is None or not urn.partition(f"{COMPONENT_TYPE}$")[2].startswith(f"{resource['type']}::"):
            continue
        if resource.get("delete") or resource.get("pendingReplacement"):  # Pulumi is already deleting or replacing it
            continue
        inputs = resource.get("inputs", {})
        labels = {label["label"]: label["value"] for label in inputs.get("labels") or ()}
        networks = inputs.get("networksAdvanced") or ()
        attachments = (Attachment(network["name"], network["ipv4Address"]) for network in networks if network.get("ipv4Address"))
        engine = engines.get(resource.get("provider", ""))
        stack, prefix = labels.get(f"{LABEL_PREFIX}.stack", ""), prefixes.get(resource.get("parent"))
        name = str(inputs.get("name", resource["id"]))
        if kind == "container" and stack and prefix is not None:
            name = declared_name(stack, name_of(resource).removeprefix(prefix), inputs)
        yield DeployedObject(
            kind=kind,
            urn=urn,
            id=str(resource["id"]),
            name=name,
            engine=engine if isinstance(engine, str) and engine else LOCAL_HOST,
            stack=stack,
            owner=labels.get(OWNER_LABEL, ""),
            must_run=kind == "container" and inputs.get("mustRun", True),
            attachment=next(attachments, None),
        )


def declared_name(stack: str, resource_name: str, inputs: Mapping[str, Any]) -> str:
    """The name of a container, from that of its resource without the component's prefix.

    The name in the state may be wrong: a refresh records what `docker rename` has done.
    """
    name = next((shared for shared in ON_EVERY_HOST if resource_name.startswith(f"{shared}-")), resource_name)
    if name == "carrier" and inputs.get("volumes"):  # named after its volume, because a backup agent may have a second one
        return f"{inputs['volumes'][0]['volumeName'].removesuffix('-config')}-carrier"
    return f"redis-{stack}-{name}"
