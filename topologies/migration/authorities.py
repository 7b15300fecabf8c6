"""The CAs that this machine trusts, and whether a CA is a public one."""

import os
import re
import ssl
from contextlib import suppress
from pathlib import Path

import certifi

from topologies.errors import InvalidInput
from topologies.util.tls import client_context
from topologies.util.user_files import read_pem

CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)
HASHED_NAME = "[0-9a-f]" * 8 + ".[0-9]*"
"""In a folder of certificates, OpenSSL trusts only files with such a name."""


def system_certificates() -> str:
    """The certificates of OpenSSL's default file and folders, in PEM form. Raises InvalidInput if there are none."""
    paths = ssl.get_default_verify_paths()
    files = [Path(paths.cafile or paths.openssl_cafile)]
    folders = os.environ.get(paths.openssl_capath_env, paths.openssl_capath)
    for folder in filter(None, folders.split(os.pathsep)):
        files += sorted(Path(folder).glob(HASHED_NAME))
    certificates: list[str] = []
    for file in files:
        with suppress(OSError):  # OpenSSL also passes over what it cannot read
            certificates += CERTIFICATE.findall(read_pem(file))
    if not certificates:
        raise InvalidInput("this machine has no list of trusted certificates; name the CA of the server with --ca")
    return "".join(f"{certificate}\n" for certificate in dict.fromkeys(certificates))


def has_public_ca(ca: str) -> bool:
    """Whether `ca` (PEM) includes a CA that issues certificates to anybody, or one that such a CA has signed.

    Mozilla's list decides. The machine's own list would not do, because companies add their private CAs to it.
    """
    public = {root["subject"] for root in client_context(ca_file=certifi.where()).get_ca_certs()}
    return any(certificate["issuer"] in public for certificate in client_context(ca).get_ca_certs())
