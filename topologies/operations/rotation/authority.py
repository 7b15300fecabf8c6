"""When the certificate authority of a stack ends, and from when on its clients need another one. Pure."""

from dataclasses import dataclass

from topologies.security.certificate_lifetimes import alarm_time, notice_time
from topologies.stack.inventory import Inventory
lazy from topologies.security.ca_folder import load_certificates


@dataclass(frozen=True)
class AuthorityTerm:
    """Unix times. `has_successor`: a rotation has added a newer authority, which does not sign yet."""

    notice: float
    alarm: float
    expires: float
    has_successor: bool


def authority_term(inventory: Inventory) -> AuthorityTerm | None:
    """Of the authority that signs; with `tls.ca`, of the certificate in ca.crt that ends first. None without TLS."""
    if not inventory.ca:
        return None
    spans = [
        (one.not_valid_before_utc.timestamp(), one.not_valid_after_utc.timestamp()) for one in load_certificates(inventory.ca)
    ]
    is_from_folder = bool(inventory.declared.tls.ca)
    begins, expires = min(spans, key=lambda span: span[1]) if is_from_folder else spans[0]
    has_successor = not is_from_folder and any(other > begins for other, _ in spans)
    return AuthorityTerm(notice_time(begins, expires), alarm_time(begins, expires), expires, has_successor)
