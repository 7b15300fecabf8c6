"""Issues the certificates of a stack's nodes, and decides which have to be issued anew.

Certificates and keys are text in PEM form. The file of a node has its certificate, the chain up to the authority, and its
private key.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from topologies.security.certificate_lifetimes import AUTHORITY_LIFE, NODE_LIFE, renewal_time

WITHOUT_HASH = (ed25519.Ed25519PrivateKey, ed448.Ed448PrivateKey)
"""Keys that sign the whole text."""
CLOCK_SKEW = timedelta(days=1)
"""Certificates are valid from a day before they are issued, for machines whose clock is behind."""


@dataclass(frozen=True)
class Authority:
    """Signs the certificates of nodes: its own certificate (and those above it), and its private key."""

    certificates: str
    key: str = field(repr=False)

    @property
    def certificate(self) -> x509.Certificate:
        return load(self.certificates)


def new_authority(stack: str, now: datetime | None = None) -> Authority:
    """An authority for one stack alone. Servers trust every client with a certificate from it, so no two stacks share one."""
    key, name = ec.generate_private_key(ec.SECP256R1()), common_name(f"redis-topologies {stack}")
    usage = x509.KeyUsage(
        digital_signature=False, content_commitment=False, key_encipherment=False, data_encipherment=False, key_agreement=False,
        key_cert_sign=True, crl_sign=True, encipher_only=False, decipher_only=False,
    )  # fmt: skip
    certificate = (
        _builder(name, name, key.public_key(), AUTHORITY_LIFE, now)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(usage, critical=True)
        .sign(key, hashes.SHA256())
    )
    return Authority(certificate_pem(certificate), key_pem(key))


def issue(authority: Authority, name: str, reached_as: Iterable[str], now: datetime | None = None) -> str:
    """A certificate for the node `name`, valid for the addresses and host names in `reached_as`, with its private key."""
    key, issuer = ec.generate_private_key(ec.SECP256R1()), authority.certificate
    usage = x509.KeyUsage(
        digital_signature=True, content_commitment=False, key_encipherment=False, data_encipherment=False, key_agreement=False,
        key_cert_sign=False, crl_sign=False, encipher_only=False, decipher_only=False,
    )  # fmt: skip
    signing_key = serialization.load_pem_private_key(authority.key.encode(), password=None)
    certificate = (
        _builder(common_name(name), issuer.subject, key.public_key(), NODE_LIFE, now, until=issuer.not_valid_after_utc)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(usage, critical=True)
        # Nodes are servers for clients, and clients of each other.
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]), critical=False)
        .add_extension(x509.SubjectAlternativeName([_general_name(one) for one in reached_as]), critical=False)
        .add_extension(_key_identifier(issuer), critical=False)
        .sign(signing_key, None if isinstance(signing_key, WITHOUT_HASH) else hashes.SHA256())  # type: ignore[arg-type]
    )
    return certificate_pem(certificate) + authority.certificates + key_pem(key)


def expiry(pem: str) -> datetime:
    """When the first certificate of a file expires."""
    return load(pem).not_valid_after_utc


def is_valid(certificate: x509.Certificate, now: datetime | None = None) -> bool:
    """Whether it has not expired, and is valid already: the clock may have been wrong when it was issued."""
    return certificate.not_valid_before_utc <= (now or datetime.now(UTC)) < certificate.not_valid_after_utc


def has_signed(authority: x509.Certificate, certificate: x509.Certificate) -> bool:
    """Whether the signature is that of this authority; others may have the same name."""
    try:
        certificate.verify_directly_issued_by(authority)
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
        return False
    return True


def outdated(
    authority: Authority,
    reached_as: Mapping[str, Iterable[str]],
    known: Mapping[str, str],
    now: datetime | None = None,
    issued_after: float = 0,
) -> list[str]:
    """Nodes whose certificate has to be issued or removed.

    `reached_as` are the names under which each is reached, `known` the certificates that exist. Those from before `issued_after`,
    a Unix time, are replaced by order of the user.
    """
    missing = [
        node
        for node in reached_as
        if node not in known
        or _is_outdated(known[node], reached_as[node], authority, now)
        or issue_time(load(known[node]).not_valid_before_utc.timestamp()) < issued_after
    ]
    return [*missing, *(node for node in known if node not in reached_as)]


def issue_time(begins: float) -> float:
    """When a certificate was issued whose validity begins then; both are Unix times."""
    return begins + CLOCK_SKEW.total_seconds()


def load(pem: str) -> x509.Certificate:
    """The first certificate of a file."""
    return x509.load_pem_x509_certificates(pem.encode())[0]


def _is_outdated(pem: str, reached_as: Iterable[str], authority: Authority, now: datetime | None) -> bool:
    """Whether the names changed, another authority signs now, or it expires soon or is not valid yet."""
    certificate = load(pem)
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    return (
        set(names) != {_general_name(one) for one in reached_as}
        or not has_signed(authority.certificate, certificate)
        or not is_valid(certificate, now)
        or (now or datetime.now(UTC)).timestamp()
        >= renewal_time(certificate.not_valid_before_utc.timestamp(), certificate.not_valid_after_utc.timestamp())
    )


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey,
    life: timedelta,
    now: datetime | None,
    until: datetime | None = None,
) -> x509.CertificateBuilder:
    began = now or datetime.now(UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(began - CLOCK_SKEW)
        .not_valid_after(min(began + life, until or began + life))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _key_identifier(issuer: x509.Certificate) -> x509.AuthorityKeyIdentifier:
    """What the issuer calls its key; clients would not find it by another name."""
    try:
        known = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    except x509.ExtensionNotFound:
        return x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer.public_key())  # type: ignore[arg-type]
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(known)


def common_name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _general_name(text: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(text))
    except ValueError:
        return x509.DNSName(text)


def certificate_pem(certificate: x509.Certificate) -> str:
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


def key_pem(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode()
