"""What is older than the spec allows, or expires soon. Pure."""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Literal

from topologies.health.observation import Observation
from topologies.rotation.progress import authority_warning
from topologies.security.ca_folder import load_certificates
from topologies.security.certificate_authority import issue_time
from topologies.spec.durations import Duration, seconds_of
from topologies.spec.fields.rotation import RotationSettings
from topologies.stack.inventory import Inventory, Login

What = Literal["passwords", "certificates", "ca"]


def what_is_due(inventory: Inventory, settings: RotationSettings, observation: Observation) -> Iterator[What]:
    """What has something older than `settings` allow. A password of unknown age was made by a release without rotation."""
    if _is_older(min(_issued(inventory), default=0), settings.passwords, observation.at):
        yield "passwords"
    shown = [issue_time(node.certificate.begins) for node in observation.nodes if node.certificate]
    if shown and _is_older(min(shown), settings.certificates, observation.at):
        yield "certificates"
    authorities = [issue_time(one.not_valid_before_utc.timestamp()) for one in load_certificates(inventory.ca)] if shown else []
    is_ending = not inventory.declared.tls.ca and authority_warning(inventory, datetime.fromtimestamp(observation.at, UTC))
    if authorities and (is_ending or _is_older(max(authorities), settings.ca, observation.at)):
        yield "ca"


def _issued(inventory: Inventory) -> Iterator[float]:
    """When each generated password was made. The age of own passwords is the user's business."""
    for user in inventory.users["data"].keys() - inventory.own_password_users:
        issued = inventory.logins.get(user, Login()).issued
        yield datetime.fromisoformat(issued).timestamp() if issued else 0


def _is_older(issued: float, allowed: Duration | None, now: float) -> bool:
    return allowed is not None and now - issued >= seconds_of(allowed)
