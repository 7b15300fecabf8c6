"""Keeps traffic to our own processes and to Docker hosts away from the user's HTTP proxy, which is for downloads."""

import os
import re
import threading
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

LOOPBACK = ("127.0.0.1", "localhost")
"""Pulumi's processes talk gRPC there, and Python's gRPC sends even that to a proxy."""
PROXY_VARIABLES = ("http_proxy", "https_proxy", "all_proxy", "grpc_proxy")

_ON_LOOPBACK = re.compile(r"(\w+://)?(.*@)?(localhost|127(\.\d+){3}|\[::1\])(:\d+)?/?$", re.IGNORECASE)
_changing = threading.Lock()


def has_proxy(environment: Mapping[str, str]) -> bool:
    return any(environment.get(name) or environment.get(name.upper()) for name in PROXY_VARIABLES)


def bypass_variables(environment: Mapping[str, str], machines: Iterable[str]) -> dict[str, str]:
    """The variables that exempt `machines` from the proxy, besides the user's own exemptions. Empty without a proxy. Pure.

    Python prefers no_proxy, Go NO_PROXY, and gRPC no_grpc_proxy. Python understands `*` only on its own, and gRPC not at all.
    """
    if not has_proxy(environment):
        return {}
    exempt = _entries(environment.get("no_proxy", ""), environment.get("NO_PROXY", ""), *machines)
    common = "*" if "*" in exempt else ",".join(exempt)
    for_grpc = ",".join(_entries(environment.get("no_grpc_proxy", ""), *exempt))
    return {"no_proxy": common, "NO_PROXY": common, "no_grpc_proxy": for_grpc}


def _entries(*lists: str) -> list[str]:
    return list(dict.fromkeys(" ".join(lists).replace(",", " ").split()))


def bypass_proxy(machines: Iterable[str]) -> None:
    """Exempt `machines` from the proxy in this process and its future children."""
    with _changing:
        os.environ.update(bypass_variables(os.environ, machines))


def bypass_proxy_for_engine(address: str) -> None:
    """Exempt a tcp:// engine from the proxy. The Docker CLI and Pulumi's provider bypass it only through NO_PROXY."""
    if machine := tcp_machine(address):
        bypass_proxy([machine])


def for_containers(environment: Mapping[str, str]) -> dict[str, str]:
    """The proxy variables of an environment for a program in a container; empty without a proxy that it can reach. Pure.

    A proxy on the loopback address is left out, because that address is the container's own.
    """
    found = {}
    for name in ("http_proxy", "https_proxy"):
        address = environment.get(name.upper()) or environment.get(name)
        if address and not _ON_LOOPBACK.match(address):
            found[name] = address
    exempt = _entries(environment.get("no_proxy", ""), environment.get("NO_PROXY", ""), *LOOPBACK)
    return {**found, "no_proxy": ",".join(sorted(exempt))} if found else {}


def tcp_machine(address: str) -> str | None:
    """The host name in a Docker engine's address; None for a socket, ssh or an invalid address."""
    try:
        return urlsplit(address).hostname if address.startswith(("tcp://", "http://", "https://")) else None
    except ValueError:
        return None
