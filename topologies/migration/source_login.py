"""Reads the login for somebody else's server from files and variables, never from the command line."""

import os
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from topologies.errors import InvalidInput, UsageError
lazy from topologies.migration.authorities import has_public_ca, system_certificates
lazy from topologies.migration.source import SourceAddress
lazy from topologies.migration.source_server import Login
lazy from topologies.servers.connect import ForeignTls, foreign_encryption
lazy from topologies.util.user_files import read_pem, read_user_text

PASSWORD = "REDIS_SOURCE_PASSWORD"  # noqa: S105 - the name of a variable
SENTINEL_PASSWORD = "REDIS_SENTINEL_PASSWORD"  # noqa: S105 - the name of a variable
SENTINEL_USER = "REDIS_SENTINEL_USER"
LOGIN_ADVICE = (
    f"; set {PASSWORD}, or name a file with --password-file. "
    f"For sentinels with a login of their own, set {SENTINEL_PASSWORD}, and {SENTINEL_USER} if it has a user"
)


@dataclass(frozen=True)
class LoginFiles:
    """The files that the command line names for the login at the source, and how it says to check certificates."""

    password: Path | None
    authority: Path | None
    certificate: Path | None
    key: Path | None
    checks_hostname: bool = True

    @property
    def options(self) -> list[str]:
        """The files as command-line options."""
        named = {"--password-file": self.password, "--ca": self.authority, "--cert": self.certificate, "--key": self.key}
        words = []
        for option, path in named.items():
            if path:
                words += [option, str(path)]
        if not self.checks_hostname:
            words.append("--no-check-hostname")
        return words


def read_login(address: SourceAddress, files: LoginFiles) -> Login:
    password = _read(files.password, read_user_text).removesuffix("\n") if files.password else os.environ.get(PASSWORD, "")
    if files.key and not files.certificate:
        raise UsageError("--key is the key of a client certificate; name that with --cert")
    if not address.is_encrypted:
        if files.certificate or not files.checks_hostname:
            option = "--cert" if files.certificate else "--no-check-hostname"
            raise UsageError(f"{option} is for a source with TLS; begin the address with rediss://")
        return Login(address.user, password)
    ca = _read(files.authority, read_pem) if files.authority else system_certificates()
    certificate = "\n".join(_read(file, read_pem) for file in (files.certificate, files.key) if file)
    _require_readable(ca, "", f"{files.authority or 'the list of trusted certificates'} holds no certificate in PEM form")
    _require_readable(ca, certificate, "--cert and --key are not a certificate and its unencrypted key in PEM form")
    is_private_ca = files.authority is not None and not has_public_ca(ca)
    if not is_private_ca and not files.checks_hostname:
        raise UsageError(
            "--no-check-hostname would send the password to anybody with a certificate of a public CA; "
            "name only your own CA with --ca, or leave the option out"
        )
    return Login(address.user, password, ca, certificate, is_private_ca=is_private_ca, checks_hostname=files.checks_hostname)


def _require_readable(ca: str, certificate: str, problem: str) -> None:
    try:
        if not ca.strip():
            raise InvalidInput(problem)
        foreign_encryption(ca, ForeignTls(certificate))
    except ssl.SSLError as error:
        raise InvalidInput(f"{problem}: {error}") from None


def _read(file: Path, reader: Callable[[Path], str]) -> str:
    try:
        return reader(file)
    except OSError as error:
        raise InvalidInput(f"{file} cannot be read: {error}") from None
