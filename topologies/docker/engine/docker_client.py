"""The only place that creates a client of a Docker host."""

import os
import re
import shutil
import socket
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import urlsplit

import docker
import requests
from docker.errors import APIError, DockerException, NotFound, TLSParameterError
from docker.utils import kwargs_from_env
from docker.utils.socket import frames_iter
from urllib3 import HTTPSConnectionPool

from topologies.docker.engine import podman
from topologies.docker.engine.docker_context import DockerEndpoint, chosen_endpoint
from topologies.docker.engine.http_proxy import bypass_proxy_for_engine
from topologies.errors import Unreachable
from topologies.remedies import Remedy, advised, joined
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.real_time import monotonic
from topologies.util.ssh.destination import parse_address
from topologies.util.ssh.http_messages import FAILURE_HEADER
from topologies.util.ssh.shared_multiplexers import multiplexer_socket
from topologies.util.tls import client_context

if TYPE_CHECKING:  # the models are slow to import, and every first `pulumi up` loads this module
    from topologies.spec.fields.stack import HostSpec

LOCAL_SCHEMES = ("unix://", "npipe://")
SSH = "ssh://"
CONNECT_SECONDS = 5.0
IDLE_SECONDS = 2.0
"""Remote connections idle for longer are not reused: they still look open after the peer has rebooted."""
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


class _SshFailure(requests.ConnectionError):
    """The multiplexer has answered in place of the engine."""


class _TlsPool(HTTPSConnectionPool):
    """Gives each connection its own TLS context.

    urllib3 loads the client's key into the context whenever it connects. OpenSSL can crash if two threads do that to one context.
    """

    def _new_conn(self) -> Any:
        connection = super()._new_conn()
        connection.ssl_context = client_context(ca_file=self.ca_certs)
        return connection


class _Connection(docker.APIClient):
    """An API client that raises Unreachable when the engine stops answering, and translates Podman's responses.

    `address` is empty until the engine's first response.
    """

    address = ""
    is_podman = False
    _last_request = 0.0

    def prepare_request(self, request: requests.Request) -> requests.PreparedRequest:
        # Ignore proxies, and REQUESTS_CA_BUNDLE, which would replace the engine's ca.pem. This is set here because the
        # constructor already sends a request.
        self.trust_env = False
        return super().prepare_request(request)

    def get_adapter(self, url: str) -> Any:
        adapter: Any = super().get_adapter(url)
        if url.startswith("https://") and isinstance(self.verify, str):
            adapter.poolmanager.pool_classes_by_scheme = {"https": _TlsPool}
        return adapter

    def send(self, request: requests.PreparedRequest, **options: Any) -> requests.Response:
        previous, self._last_request = self._last_request, monotonic()
        if self.address.startswith("tcp://") and self._last_request - previous > IDLE_SECONDS:
            self.get_adapter(str(request.url)).close()
        multiplexed(self.address)  # starts the multiplexer again if it has ended
        try:
            response = super().send(request, **options)
            if FAILURE_HEADER in response.headers:
                raise _SshFailure(response.json()["message"])
        except requests.RequestException as error:
            if not self.address:
                raise
            reason = f"no answer within {self.timeout} s" if isinstance(error, requests.ReadTimeout) else str(error)
            raise Unreachable(f"the Docker engine at {self.address} stopped answering: {reason}") from None
        self.is_podman = podman.HEADER in response.headers
        return response

    def _retrieve_server_version(self) -> str:
        """Ask with a ping, as the `docker` command does. For /version, the engine starts runc and docker-init each time."""
        try:
            version = self.get(f"{self.base_url}/_ping", timeout=self.timeout).headers.get("Api-Version")
        except requests.RequestException as error:
            raise DockerException(error) from error
        return version or super()._retrieve_server_version()  # type: ignore[misc]

    def _read_from_socket(self, response: Any, stream: bool, tty: bool = True, demux: bool = False) -> Any:
        """The output of `exec`. docker-py reads it from the bare socket, and so loses what arrives with the headers."""
        if stream or demux:
            return super()._read_from_socket(response, stream, tty, demux)  # type: ignore[misc]
        self._raise_for_status(response)  # type: ignore[attr-defined]
        with closing(response):
            buffered = response.raw._fp.fp
            frames = frames_iter(SimpleNamespace(fileno=buffered.fileno, recv=buffered.read1), tty)  # type: ignore[no-untyped-call]
            return b"".join(data for _, data in frames)

    def images(self, *arguments: Any, **options: Any) -> Any:
        found = super().images(*arguments, **options)
        return [podman.with_short_tags(image) for image in found] if self.is_podman and not options.get("quiet") else found

    def inspect_container(self, container: Any) -> Any:
        found = super().inspect_container(container)
        return podman.as_docker_container(found, self._libpod(f"containers/{found['Id']}/json")) if self.is_podman else found

    def networks(self, *arguments: Any, **options: Any) -> Any:
        found = super().networks(*arguments, **options)
        if not self.is_podman:
            return found
        own = {network["id"]: network for network in self._libpod("networks/json")}
        return [podman.as_docker_network(network, own.get(network["Id"], {})) for network in found]

    def exec_inspect(self, exec_id: Any) -> Any:
        try:
            return super().exec_inspect(exec_id)
        except APIError as error:
            if podman.EXEC_FORGOTTEN not in str(error.explanation):
                raise
            return podman.KILLED_EXEC

    def stats(self, container: Any, *arguments: Any, **options: Any) -> Any:
        try:
            return super().stats(container, *arguments, **options)
        except ValueError:  # Docker answers with success and no body, which is not JSON
            raise NotFound(f"{container} ended while its use of resources was measured") from None

    def update_container(self, container: Any, *arguments: Any, **changes: Any) -> Any:
        if self.is_podman and "restart_policy" not in changes:  # it would be reset (podman#29790)
            changes["restart_policy"] = self.inspect_container(container)["HostConfig"]["RestartPolicy"]
        return super().update_container(container, *arguments, **changes)

    def update_limits(self, container: str, limits: Mapping[str, Any]) -> None:
        """`docker update` with the fields of the API. docker-py lacks some, such as those of `--cpus` and `--pids-limit`."""
        api: Any = self
        policy = self.inspect_container(container)["HostConfig"]["RestartPolicy"]
        changes = {**limits, "RestartPolicy": policy}
        api._raise_for_status(api._post_json(api._url("/containers/{0}/update", container), data=changes))

    def remove_network(self, net_id: Any) -> None:
        # Given an id, Podman removes even a network that containers use.
        super().remove_network(self.inspect_network(net_id)["Name"] if self.is_podman else net_id)

    def _libpod(self, path: str) -> Any:
        api: Any = self
        return api._result(api._get(f"{self.base_url}/v4.0.0/libpod/{path}"), json=True)


class _Client(docker.DockerClient):
    api: _Connection

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self.api = _Connection(*arguments, **options)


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
        client = _Client(timeout=timeout_seconds, **kwargs_from_env(environment=environment))
        client.api.address = address
        return client
    except (DockerException, OSError, ValueError) as error:  # ValueError: no valid address
        if is_local(address) and ("Permission denied" in str(error) or "PermissionError" in str(error)):
            raise Unreachable(
                f"this user may not use the Docker engine at {address}; run as root, or join the group that owns the socket"
            ) from None
        if address.startswith(SSH):
            reason = error.__cause__ if isinstance(error.__cause__, _SshFailure) else "no answer"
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
    return cast(_Connection, client.api).address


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
