"""The one way to build the TLS context of a client."""

import functools
import ssl
from pathlib import Path

NO_CHECK_TIME = 0x200000
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, which the ssl module has no name for."""


def client_context(ca: str = "", ca_file: Path | str | None = None) -> ssl.SSLContext:
    """A context that checks chain, name and dates. It trusts `ca` (PEM) or `ca_file`, and without them this machine's CAs.

    From 3.13 on, Python also demands extensions that a CA from plain `openssl req -x509` lacks. redis-cli, Docker and restic
    accept such a CA, so this context does too.
    """
    context = ssl.create_default_context(cadata=ca or None, cafile=ca_file)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


@functools.cache
def node_context(ca: str, checks_dates: bool = False) -> ssl.SSLContext:
    """An SSL context that trusts only `ca`. By default it accepts expired certificates, so that `up` can replace them."""
    context = client_context(ca)
    if not checks_dates:
        context.verify_flags |= ssl.VerifyFlags(NO_CHECK_TIME)
    return context
