"""The only place that creates a client of a Docker host."""

__lazy_modules__ = ["docker", "docker.errors", "docker.utils", "topologies.docker.engine.api_client"]

import os
import re
import shutil
import socket
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, cast
from urllib.parse import urlsplit

import docker
from docker.errors import DockerException, TLSParameterError
from docker.utils import kwargs_from_env

from topologies.docker.engine.api_client import ApiClient, ApiConnection, SshFailure
from topologies.docker.engine.docker_context import DockerEndpoint, chosen_endpoint
from topologies.docker.engine.http_proxy import bypass_proxy_for_engine
from topologies.errors import Unreachable
from topologies.remedies import Remedy, advised, joined
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.ssh.destination import parse_address
from topologies.util.ssh.shared_multiplexers import multiplexer_socket

if TYPE_CHECKING:  # the models are slow to import, and every first `pulumi up` loads this module
    from topologies.spec.fields.stack import HostSpec

LOCAL_SCHEMES = ("unix://", "npipe://")
SSH = "ssh://"
CONNECT_SECONDS = 5.0
TIMEOUT_SECONDS = 120
"""Timeout per request. It is long because stopping a node takes up to its stop timeout."""


def endpoint_of(host: str) -> DockerEndpoint:
    """Raises Unreachable when the user's Docker context cannot be read."""
    return chosen_endpoint() if host == LOCAL_HOST else DockerEndpoint(host)


def address_of(host: str = LOCAL_HOST) -> str:
    return endpoint_of(host).address


def multiplexed(address: str) -> str:
    """The address that a client connects to: for ssh://, the socket of this command's multiplexer. Raises Unreachable."""
    if not address.startswith(SSH):
        return address
    if shutil.which("ssh") is None:
        raise Unreachable(f"ssh is not on PATH, and the Docker engine at {address} needs it")
    try:
        return f"unix://{multiplexer_socket(parse_address(address))}"
    except ValueError as error:
        raise Unreachable(f"{address} is not a valid address: {error}; write ssh://user@machine") from None
    except OSError as error:
        raise Unreachable(f"the socket for the Docker engine at {address} cannot be created: {error}; check TMPDIR") from None


def use_no_certificates() -> None:
    """Unset Docker's TLS variables if the selected engine is a local socket.

    They are then meant for the hosts of other stacks, but Pulumi's provider would apply them to the socket.
    """
    if is_local(address_of()):
        for name in ("DOCKER_CERT_PATH", "DOCKER_TLS_VERIFY"):
            os.environ.pop(name, None)


def is_local(address: str) -> bool:
    """Whether an engine at this address runs on this machine."""
    return address.startswith(LOCAL_SCHEMES)


def is_without_engine() -> bool:
    """Whether the selected engine's Unix socket is missing. Such a machine counts as having no containers, not as unreachable."""
    address = address_of()
    return address.startswith("unix://") and not Path(address.removeprefix("unix://")).exists()


def docker_client(host: str, timeout_seconds: int = TIMEOUT_SECONDS) -> docker.DockerClient:
    """Connect to a Docker host. Raises Unreachable if it does not answer.

    `host` is LOCAL_HOST or an address such as ssh://user@machine. `timeout_seconds` applies to each request.
    """
    return connect(endpoint_of(host), timeout_seconds, is_chosen=host == LOCAL_HOST)


def connect(endpoint: DockerEndpoint, timeout_seconds: int, is_chosen: bool = False) -> docker.DockerClient:
    """Connect to an endpoint, and exempt it from the HTTP proxy for child processes too. Raises Unreachable."""
    address = endpoint.address
    bypass_proxy_for_engine(address)
    environment = {**os.environ, **endpoint.variables}
    if address.startswith(SSH):
        environment = {"DOCKER_HOST": multiplexed(address)}
    try:
        _require_listener(address)
        # The constructor asks the engine for its API version.
        client = ApiClient(timeout=timeout_seconds, **kwargs_from_env(environment=environment))
        client.api.address = address
        client.api.keep_reachable = partial(multiplexed, address)
        return client
    except (DockerException, OSError, ValueError) as error:  # ValueError: no valid address
        if is_local(address) and ("Permission denied" in str(error) or "PermissionError" in str(error)):
            raise Unreachable(
                f"this user may not use the Docker engine at {address}; run as root, or join the group that owns the socket"
            ) from None
        if address.startswith(SSH):
            reason = error.__cause__ if isinstance(error.__cause__, SshFailure) else "no answer"
            raise Unreachable(
                f"no Docker engine answers at {address}: {reason}",
                Remedy.DOCKER(address, "info", when="to see whether it answers without a question"),
            ) from None
        if isinstance(error, TLSParameterError):
            raise Unreachable(
                f"there are no certificates for the Docker engine at {address}: DOCKER_CERT_PATH must be a folder with ca.pem, "
                f"cert.pem and key.pem, and is {environment.get('DOCKER_CERT_PATH') or 'not set'}"
            ) from None
        if "CERTIFICATE_VERIFY_FAILED" in str(error):
            raise Unreachable(_refused_certificate(address, str(error))) from None
        if "HTTPS server" in str(error):
            raise Unreachable(
                f"the Docker engine at {address} wants a certificate: set DOCKER_TLS_VERIFY=1, and DOCKER_CERT_PATH to a folder "
                "with ca.pem, cert.pem and key.pem"
            ) from None
        if not is_chosen:
            raise Unreachable(f"no Docker engine answers at {address}: {' '.join(str(error).split())}") from None
        raise Unreachable(
            f"no Docker engine answers at {address}; start it, or set DOCKER_HOST to one that runs",
            Remedy.DOCKER(None, "context", "ls", when="to list yours"),
        ) from None


@cache
def _refused_certificate(address: str, error: str) -> str:
    """The message for a failed verification, with OpenSSL's reason."""
    found = re.search(r"certificate verify failed: (.+?) \(_ssl\.c", error)
    reason = found[1] if found else "no reason given"
    remedy = "DOCKER_CERT_PATH must have the ca.pem that signed it"
    return f"the certificate of the Docker engine at {address} was not accepted ({reason}): {remedy}"


def address_of_client(client: docker.DockerClient) -> str:
    """The address with which a client was opened. For ssh://, its `base_url` is that of a local multiplexer."""
    return cast(ApiConnection, client.api).address


def clients_of(hosts: "Mapping[str, HostSpec]") -> dict[str, docker.DockerClient]:
    """Connect to each host of a spec, or to LOCAL_HOST if it has none. Returns clients by host name; raises Unreachable."""
    found = clients_or_errors(hosts)
    if errors := [advised(f"host {name}: ", error) for name, error in found.items() if isinstance(error, Unreachable)]:
        raise Unreachable(joined("; ", errors))
    return {name: client for name, client in found.items() if not isinstance(client, Unreachable)}


def clients_or_errors(hosts: "Mapping[str, HostSpec]") -> "dict[str, docker.DockerClient | Unreachable]":
    """Connect to the hosts of a spec in parallel, and return a client or an error for each.

    Without hosts, connect to LOCAL_HOST, and raise Unreachable if that fails.
    """
    if not hosts:
        return {LOCAL_HOST: docker_client(LOCAL_HOST)}

    def connect(name: str) -> docker.DockerClient | Unreachable:
        try:
            return docker_client(hosts[name].docker)
        except Unreachable as error:
            return error

    names = sorted(hosts)
    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(connect, names), strict=True))


def _require_listener(address: str) -> None:
    """Fail fast with OSError if a tcp:// host is down. The Docker client would wait for the whole request timeout."""
    parts = urlsplit(address)
    if parts.scheme == "tcp" and parts.port:
        socket.create_connection((parts.hostname or "", parts.port), CONNECT_SECONDS).close()
