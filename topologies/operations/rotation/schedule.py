"""What is older than the spec allows, or expires soon. Pure."""

from collections.abc import Iterator
from datetime import datetime
from typing import Literal

lazy from topologies.health.observing.observation import Observation
lazy from topologies.operations.rotation.authority import authority_term
lazy from topologies.security.ca_folder import load_certificates
lazy from topologies.security.certificate_authority import issue_time
lazy from topologies.security.certificate_lifetimes import renewal_time
lazy from topologies.security.rotation_phases import Rotations
lazy from topologies.spec.durations import seconds_of
lazy from topologies.spec.fields.rotation import Duration
lazy from topologies.stack.inventory import Inventory, Login

What = Literal["passwords", "certificates", "ca"]


def what_is_due(
    inventory: Inventory, observation: Observation, rotations: Rotations, issues_certificates: bool = True
) -> Iterator[What]:
    """What is older than the spec allows, or expires soon. A password of unknown age was made by a release without rotation."""
    settings = inventory.declared.rotation
    if _is_older(min(_issued(inventory), default=0), settings.passwords, observation.at):
        yield "passwords"
    if (term := authority_term(inventory)) is None:
        return
    shown = [issue_time(node.certificate.begins) for node in observation.nodes if node.certificate]
    # One that ends with its authority would be replaced by another that does, more and more often.
    can_be_extended = any(expires < term.expires for expires in expiring(observation).values())
    if (issues_certificates and can_be_extended) or (shown and _is_older(min(shown), settings.certificates, observation.at)):
        yield "certificates"
    if inventory.declared.tls.ca or (rotations.ca and rotations.ca.phase != "done"):
        return
    newest = max(issue_time(one.not_valid_before_utc.timestamp()) for one in load_certificates(inventory.ca))
    if observation.at >= term.notice or _is_older(newest, settings.ca, observation.at):
        yield "ca"


def expiring(observation: Observation) -> dict[str, float]:
    """The end of each certificate whose time for renewal has come, by node."""
    shown = {node.name: node.certificate for node in observation.nodes if node.certificate}
    return {name: one.expires for name, one in shown.items() if observation.at >= renewal_time(one.begins, one.expires)}


def _issued(inventory: Inventory) -> Iterator[float]:
    """When each generated password was made. The age of own passwords is the user's business."""
    for user in inventory.users["data"].keys() - inventory.own_password_users:
        issued = inventory.logins.get(user, Login()).issued
        yield datetime.fromisoformat(issued).timestamp() if issued else 0


def _is_older(issued: float, allowed: Duration | None, now: float) -> bool:
    return allowed is not None and now - issued >= seconds_of(allowed)
