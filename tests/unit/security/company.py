"""A company's authorities, and the folders that its users write for `tls.ca`."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

BOTH = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)


@dataclass(frozen=True)
class Issued:
    """A certificate and its key."""

    certificate: x509.Certificate
    key: rsa.RSAPrivateKey

    @property
    def pem(self) -> str:
        return self.certificate.public_bytes(serialization.Encoding.PEM).decode()

    def key_pem(self, passphrase: bytes = b"") -> str:
        protection = serialization.BestAvailableEncryption(passphrase) if passphrase else serialization.NoEncryption()
        return self.key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, protection
        ).decode()


def issued(
    name: str,
    by: Issued | None = None,
    addresses: tuple[str, ...] = (),
    days: tuple[float, float] = (-1, 90),
    usages: tuple[x509.ObjectIdentifier, ...] = BOTH,
) -> Issued:
    """An authority, or with `addresses` the certificate of a server; valid from and until so many days from now."""
    key, now = rsa.generate_private_key(65537, 2048), datetime.now(UTC)
    subject = x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "Acme"), x509.NameAttribute(NameOID.COMMON_NAME, name)])
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(by.certificate.subject if by else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now + timedelta(days=days[0]))
        .not_valid_after(now + timedelta(days=days[1]))
        .add_extension(x509.BasicConstraints(ca=not addresses, path_length=None), critical=True)
        # Not the usual digest of the key: as some authorities name theirs.
        .add_extension(x509.SubjectKeyIdentifier(name.encode()), critical=False)
    )
    if by:
        above = by.certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
        identifier = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(above)
        builder = builder.add_extension(identifier, critical=False)
    if not addresses:
        usage = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
        builder = builder.add_extension(usage, critical=True)
    if addresses:
        names = x509.SubjectAlternativeName([x509.IPAddress(ip_address(one)) for one in addresses])
        builder = builder.add_extension(names, critical=False).add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    return Issued(builder.sign(by.key if by else key, hashes.SHA256()), key)


def write(folder: Path, **files: str) -> Path:
    """`ca_crt="…"` becomes ca.crt; keys are for their owner alone."""
    folder.mkdir(exist_ok=True)
    for name, text in files.items():
        stem, _, ending = name.rpartition("_")
        file = folder / f"{stem.replace('_', '-')}.{ending}"
        file.touch(mode=0o600)
        file.write_text(text)
    return folder
