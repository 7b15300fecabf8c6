"""What certificates the nodes of a stack need, and the issued ones as files for them."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from topologies.plan.endpoints import endpoint_names
from topologies.plan.nodes import Plan, PlannedNode

LOOPBACK = "127.0.0.1"


@dataclass(frozen=True)
class NodeCertificates:
    """`ca` are the trusted certificates, `nodes` the certificate of each node with its private key; all in PEM form.

    A cluster without `tls` has only `bus`, the file that all its nodes share (`security/bus_certificate.py`).
    """

    ca: str = ""
    nodes: Mapping[str, str] = field(default_factory=dict)
    bus: str = field(default="", repr=False)


NO_CERTIFICATES = NodeCertificates()


def certified_names(plan: Plan) -> dict[str, list[str]]:
    """For each node the addresses and names under which clients reach it, so that they can verify it; nothing without TLS."""
    return {node.name: _names(plan, node) for node in (*plan.nodes, *plan.surge)} if plan.spec.tls.is_on else {}


def _names(plan: Plan, node: PlannedNode) -> list[str]:
    published = [node.host] if plan.spec.network.publish else []
    announced = [plan.spec.network.announce] if plan.spec.network.announce else []
    own = [node.announced_address, LOOPBACK, *published, node.name, node.container, "localhost", *announced]
    return list(dict.fromkeys(own if node.is_sentinel else own + endpoint_names(plan)))
