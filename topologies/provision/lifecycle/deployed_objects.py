"""Lists the Docker objects of stacks in Pulumi's state. Pure."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from topologies.docker.containers.revival import OWNER_LABEL, Attachment
from topologies.plan.nodes import LABEL_PREFIX
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.program_state import COMPONENT_TYPE

Kind = Literal["container", "network", "volume", "image"]
CONTAINER_TYPE = "docker:index/container:Container"
PRIMARY_TYPE = "pulumi-python:dynamic/redis:Primary"
KINDS: Mapping[str, Kind] = {
    CONTAINER_TYPE: "container",
    "docker:index/network:Network": "network",
    "docker:index/volume:Volume": "volume",
    "docker:index/remoteImage:RemoteImage": "image",
}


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
        yield DeployedObject(
            kind=kind,
            urn=urn,
            id=str(resource["id"]),
            name=str(inputs.get("name", resource["id"])),
            engine=engine if isinstance(engine, str) and engine else LOCAL_HOST,
            stack=labels.get(f"{LABEL_PREFIX}.stack", ""),
            owner=labels.get(OWNER_LABEL, ""),
            must_run=kind == "container" and inputs.get("mustRun", True),
            attachment=next(attachments, None),
        )
