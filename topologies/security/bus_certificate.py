"""The certificate by which the nodes of a cluster without `tls` know each other on the cluster bus.

The bus has no login, and obeys any peer. So the nodes share one self-signed certificate, which serves as its password.
No application ever sees it. It is valid whatever the clock says, because a cluster that nobody updates must not fall apart.
"""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec

from topologies.security.certificate_authority import certificate_pem, common_name, key_pem
from topologies.security.generations import Generations, next_generations

BEGINS = datetime(1970, 1, 1, tzinfo=UTC)
NEVER = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)
"""What RFC 5280 prescribes for a certificate without an end."""


def bus_certificate(rotation: Mapping[str, Any] | None, known: Mapping[str, Any]) -> dict[str, Any]:
    """Compute the outputs of the resource `BusCertificate` from its current ones (`known`) and the instruction of `rotate`.

    `valid` has the certificate and the key of each generation that nodes accept, and they show the one `in_use`. `file` is what
    a server reads as its certificate, as its key and as the certificates that it trusts.
    """
    generations = _generations(rotation, known)
    valid = {}
    for generation in map(str, sorted(generations.valid)):
        valid[generation] = known.get("valid", {}).get(generation) or _new_certificate(generation)
    in_use = str(generations.in_use)
    own = valid[in_use]
    others = [pair["certificate"] for generation, pair in valid.items() if generation != in_use]
    return {"valid": valid, "in_use": in_use, "file": "".join((own["certificate"], *others, own["key"]))}


def _generations(rotation: Mapping[str, Any] | None, known: Mapping[str, Any]) -> Generations:
    if not known:
        first = int(rotation["generation"]) if rotation else 1
        return Generations(frozenset({first}), first)
    return next_generations(Generations(frozenset(map(int, known["valid"])), int(known["in_use"])), rotation)


def _new_certificate(generation: str) -> dict[str, str]:
    key = ec.generate_private_key(ec.SECP256R1())
    name = common_name(f"redis-topologies cluster bus {generation}")  # a server looks trusted certificates up by name
    builder = x509.CertificateBuilder(
        issuer_name=name,
        subject_name=name,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=BEGINS,
        not_valid_after=NEVER,
    )
    return {"certificate": certificate_pem(builder.sign(key, hashes.SHA256())), "key": key_pem(key)}
