"""The folder of `tls.ca`: an authority of the user's own, which signs the nodes' certificates, or has signed them elsewhere.

`ca.crt` has its certificate and those above it. Beside it is its key, `ca.key`. Or there is a certificate with its key for each
node (`node-1.crt`, `node-1.key`), or one pair for all of them: `tls.crt` and `tls.key`, as cert-manager writes them.
"""

import ssl
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.x509.oid import ExtendedKeyUsageOID

from topologies.errors import InvalidInput
from topologies.remedies import guide
from topologies.security.certificate_authority import Authority, has_signed, issue
from topologies.spec.fields.stack import Spec
from topologies.util.addresses import is_ip_address
from topologies.util.tls import client_context
from topologies.util.user_files import read_pem

CA_FILE, CA_KEY = "ca.crt", "ca.key"
ALL_NODES = "tls"
READABLE_BY_ALL = 0o004


@dataclass(frozen=True)
class CaFolder:
    """The authority; and for each node its certificate with the key, as `issue` returns them, if they were issued elsewhere.

    The authority has no key then. `strict_problems` concern only clients that check RFC 5280 strictly.
    """

    authority: Authority
    issued: Mapping[str, str] = field(default_factory=dict, repr=False)
    strict_problems: tuple[str, ...] = ()

    @property
    def warnings(self) -> list[str]:
        remedy = "add that extension, or turn off ssl.VERIFY_X509_STRICT in those applications"
        return [f"in applications on Python 3.13 or later, {problem}; {remedy}" for problem in self.strict_problems[:1]]


def ca_folder(spec: Spec, base: Path = Path()) -> Path | None:
    """Where `tls.ca` is on this machine, relative to `base`; None without."""
    if not (spec.tls.is_on and spec.tls.ca):
        return None
    return base.resolve() / Path(spec.tls.ca).expanduser()


def read_ca_folder(folder: Path, reached_as: Mapping[str, Sequence[str]], now: datetime | None = None) -> CaFolder:
    """Read the folder for nodes that are reached under these names; raises InvalidInput with what clients would refuse."""
    moment = now or datetime.now(UTC)
    trusted = _read_certificates(folder / CA_FILE)
    problems = [*_trust_problems(trusted, moment)]
    if (folder / CA_KEY).exists():
        _refuse(folder, problems)
        authority = _signing_authority(folder, trusted)
        node, names = next(iter(reached_as.items()))
        trial = issue(authority, node, names, now), authority.certificates, names[0], CA_FILE
        _refuse(folder, _handshake_problem(*trial))
        return CaFolder(authority, strict_problems=tuple(_handshake_problem(*trial, is_strict=True)))
    strict_problems = []
    authority, issued = Authority(_pem(trusted), ""), {}
    for node, names in reached_as.items():
        name = _issued_name(folder, node)
        if name is None:
            problems.append(
                f"there is neither {CA_KEY}, with which certificates could be signed, nor one for {node}: {node}.crt and "
                f"{node}.key, or {ALL_NODES}.crt and {ALL_NODES}.key for all nodes"
            )
            break
        chain, key = _read_certificates(folder / f"{name}.crt"), _read_key(folder / f"{name}.key")
        addresses = [one for one in names if is_ip_address(one)]
        found = [*_node_problems(f"{name}.crt", chain, trusted, addresses, moment)]
        if chain[0].public_key() != key.public_key():
            found.append(f"{name}.key is not the key of the certificate in {name}.crt")
        issued[node] = _pem(chain) + _key_text(key)
        trial = issued[node], authority.certificates, addresses[0], f"{name}.crt"
        problems += found or _handshake_problem(*trial)
        strict_problems += _handshake_problem(*trial, is_strict=True)
    _refuse(folder, problems)
    return CaFolder(authority, issued, tuple(strict_problems))


def _issued_name(folder: Path, node: str) -> str | None:
    return next((one for one in (node, ALL_NODES) if (folder / f"{one}.crt").exists()), None)


def issued_expiry(folder: Path, node: str) -> float | None:
    """When the certificate in the folder that was issued elsewhere for a node expires; None without one."""
    name = _issued_name(folder, node)
    return _read_certificates(folder / f"{name}.crt")[0].not_valid_after_utc.timestamp() if name else None


def missing_issuer(chain: Sequence[x509.Certificate], trusted: Iterable[x509.Certificate]) -> str | None:
    """The name of the first authority above a certificate that is neither in its chain nor trusted; None when it is accepted."""
    current, known = chain[0], [*trusted]
    for _ in range(len(known) + len(chain) + 1):
        above = next((one for one in known if has_signed(one, current)), None)
        if above is not None and above.subject == above.issuer:
            return None
        above = above or next((one for one in chain[1:] if one != current and has_signed(one, current)), None)
        if above is None:
            break
        current = above
    return _name(current.issuer)


def load_certificates(text: str) -> list[x509.Certificate]:
    """All certificates in a PEM text."""
    return x509.load_pem_x509_certificates(text.encode())


def _refuse(folder: Path, problems: Iterable[str]) -> None:
    if found := tuple(dict.fromkeys(problems)):
        raise InvalidInput(f"tls.ca is {folder}, but clients or nodes would refuse its certificates:", found)


def _trust_problems(trusted: Sequence[x509.Certificate], now: datetime) -> Iterator[str]:
    """What is wrong with the certificates in `ca.crt`."""
    for one in trusted:
        yield from _date_problems(f"{_name(one.subject)} in {CA_FILE}", one, now)
        if not _is_authority(one):
            yield f"{_name(one.subject)} in {CA_FILE} is no authority (CA:TRUE); name only the authority and those above it there"
        elif one.subject != one.issuer and (above := missing_issuer([one], trusted)):
            yield f"{CA_FILE} lacks the certificate of {above}, which is above {_name(one.subject)}; append it"


def _node_problems(
    file: str, chain: Sequence[x509.Certificate], trusted: Sequence[x509.Certificate], addresses: Sequence[str], now: datetime
) -> Iterator[str]:
    """What is wrong with a certificate that was issued elsewhere."""
    certificate = chain[0]
    yield from _date_problems(f"the certificate in {file}", certificate, now)
    if above := missing_issuer(chain, trusted):
        yield (
            f"the certificate in {file} was issued by {above}, whose certificate is neither there nor in {CA_FILE}; append it, "
            "or use one from that authority"
        )
    names: Any = _extension(certificate, x509.SubjectAlternativeName)
    valid_for = {str(one) for one in names.get_values_for_type(x509.IPAddress)} if names else set()
    if missing := [one for one in addresses if one not in valid_for]:
        yield (
            f"the certificate in {file} is not valid for {', '.join(missing)}, where clients reach the node; issue it again with "
            f"the IP addresses {', '.join(addresses)}"
        )
    usages: Any = _extension(certificate, x509.ExtendedKeyUsage)
    if usages and ExtendedKeyUsageOID.CLIENT_AUTH not in usages:
        yield f"the certificate in {file} is for servers only, but nodes are clients of each other; issue it for client auth, too"


def _date_problems(what: str, certificate: x509.Certificate, now: datetime) -> Iterator[str]:
    clock = f"the clock of this machine says {now:%Y-%m-%d %H:%M} UTC"
    if certificate.not_valid_after_utc <= now:
        yield f"{what} expired on {certificate.not_valid_after_utc:%Y-%m-%d %H:%M} UTC; renew it ({clock})"
    if certificate.not_valid_before_utc > now:
        begins = certificate.not_valid_before_utc
        yield f"{what} is valid only from {begins:%Y-%m-%d %H:%M} UTC on, and {clock}; set the clock, or wait"


def _signing_authority(folder: Path, trusted: Sequence[x509.Certificate]) -> Authority:
    """The authority whose key is in the folder; its certificate comes first."""
    key = _read_key(folder / CA_KEY)
    signer = next((one for one in trusted if one.public_key() == key.public_key()), None)
    if signer is None:
        known = ", ".join(_name(one.subject) for one in trusted)
        raise InvalidInput(
            f"{folder / CA_KEY} is the key of none of the certificates in {CA_FILE} ({known}); use that of the authority that "
            "shall sign"
        )
    return Authority(_pem([signer, *(one for one in trusted if one != signer)]), _key_text(key))


def _handshake_problem(pem: str, ca: str, name: str, file: str, is_strict: bool = False) -> list[str]:
    """What OpenSSL says when a client connects to a server with this certificate: anything that was not looked for above."""
    with tempfile.NamedTemporaryFile("w", suffix=".pem") as own:  # only this user can read it
        own.write(pem)
        own.flush()
        try:
            server_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            server_context.load_cert_chain(own.name)
            to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
            context = client_context(ca)
            if is_strict:
                context.verify_flags |= ssl.VERIFY_X509_STRICT
            client = context.wrap_bio(to_client, to_server, server_hostname=name)
            server = server_context.wrap_bio(to_server, to_client, server_side=True)
            for side in (client, server, client, server):
                try:
                    side.do_handshake()
                except ssl.SSLWantReadError:
                    continue
        except ssl.SSLError as error:
            return [
                f"OpenSSL refuses a certificate from {file} for {name}: {getattr(error, 'verify_message', None) or error.reason}"
            ]
    return []


def _read(file: Path) -> bytes:
    try:
        return read_pem(file).encode()
    except OSError as error:
        raise InvalidInput(
            f"tls.ca is {file.parent}, but {file.name} cannot be read there: {error.strerror}; {guide('tls')} says what "
            "belongs into the folder"
        ) from None


def _read_certificates(file: Path) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(_read(file))
    except ValueError:
        raise InvalidInput(
            f"{file} holds no certificate; use a PEM file, which begins with -----BEGIN CERTIFICATE-----"
        ) from None


def _read_key(file: Path) -> Any:
    """A private key that only its owner and group can read."""
    text = _read(file)
    if file.stat().st_mode & READABLE_BY_ALL:
        raise InvalidInput(
            f"{file} can be read by every user of this machine; run `chmod o-r {file}`, and consider the key stolen"
        )
    try:
        return serialization.load_pem_private_key(text, password=None)
    except TypeError:
        raise InvalidInput(
            f"{file} is protected by a passphrase, which `up` cannot ask for; decrypt it into a file that only you can read: "
            f"(umask 077; openssl pkey -in {file} -out NEW)"
        ) from None
    except ValueError, UnsupportedAlgorithm:
        raise InvalidInput(
            f"{file} holds no private key; use a PEM file, which begins with -----BEGIN PRIVATE KEY-----"
        ) from None


def _is_authority(certificate: x509.Certificate) -> bool:
    constraints: Any = _extension(certificate, x509.BasicConstraints)
    return bool(constraints and constraints.ca)


def _extension(certificate: x509.Certificate, kind: type[x509.ExtensionType]) -> x509.ExtensionType | None:
    try:
        return certificate.extensions.get_extension_for_class(kind).value
    except x509.ExtensionNotFound:
        return None


def _name(name: x509.Name) -> str:
    return f"{name.rfc4514_string()!r}"


def _pem(certificates: Iterable[x509.Certificate]) -> str:
    return "".join(one.public_bytes(serialization.Encoding.PEM).decode() for one in certificates)


def _key_text(key: Any) -> str:
    text: bytes = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return text.decode()
