"""Brings a container back into service that was stopped, paused or taken out of its network. Its memory is never given up."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from docker.errors import APIError, NotFound

from topologies.plan.nodes import LABEL_PREFIX
from topologies.util.progress import Report

OWNER_LABEL = f"{LABEL_PREFIX}.owner"


@dataclass(frozen=True)
class Attachment:
    """The place of a container in the network of its stack."""

    network: str
    address: str


def revive(api: Any, container: Mapping[str, Any], attachment: Attachment | None, report: Report) -> str | None:
    """Let an inspected container run in its network; returns why it cannot, or None. The caller has checked that it is ours."""
    name, state = container["Name"].lstrip("/"), container["State"]
    try:
        if attachment and (problem := _attach(api, container, attachment, report)):
            return problem
        if state["Paused"]:
            report(f"unpausing {name}")
            api.unpause(container["Id"])
        elif state["Restarting"]:  # Docker waits up to a minute after a failed start, whose cause may be gone by now.
            report(f"starting {name}, whose last start has failed")
            api.restart(container["Id"])
        elif not state["Running"]:
            report(f"starting {name}, which was stopped")
            api.start(container["Id"])
    except APIError as error:
        return f"{name} does not start: {error.explanation or error}"
    return None


def _attach(api: Any, container: Mapping[str, Any], wanted: Attachment, report: Report) -> str | None:
    name = container["Name"].lstrip("/")
    try:
        network = api.inspect_network(wanted.network)
    except NotFound:
        return f"the network {wanted.network} of {name} is gone"
    if is_attached(container, wanted, network["Id"]):
        return None
    if (network.get("Labels") or {}).get(OWNER_LABEL) != container["Config"]["Labels"][OWNER_LABEL]:
        return f"{name} does not join the network {wanted.network}, which its stack did not make"
    report(f"connecting {name} to the network {wanted.network}")
    if wanted.network in networks_of(container):
        api.disconnect_container_from_network(container["Id"], wanted.network, force=True)
    api.connect_container_to_network(container["Id"], wanted.network, ipv4_address=wanted.address)
    return None


def is_attached(container: Mapping[str, Any], wanted: Attachment, network_id: str) -> bool:
    """Whether a container has its address in that very network: a stopped one may refer to a removed one of that name. Pure."""
    endpoint = networks_of(container).get(wanted.network) or {}
    has_address = (endpoint.get("IPAMConfig") or {}).get("IPv4Address") == wanted.address
    return has_address and endpoint.get("NetworkID") in ("", None, network_id)


def networks_of(container: Mapping[str, Any]) -> Mapping[str, Any]:
    """The endpoints of an inspected container, by the name of their network."""
    return container["NetworkSettings"]["Networks"] or {}
