"""docker-py's client, with what it needs for remote engines and Podman. `docker_client.py` creates it."""

from collections.abc import Callable, Mapping
from contextlib import closing
from types import SimpleNamespace
from typing import Any

import docker
import requests
from docker.errors import APIError, DockerException, NotFound
from docker.utils.socket import frames_iter
from urllib3 import HTTPSConnectionPool

from topologies.docker.engine import podman
from topologies.errors import Unreachable
from topologies.util.real_time import monotonic
from topologies.util.ssh.http_messages import FAILURE_HEADER
from topologies.util.tls import client_context

IDLE_SECONDS = 2.0
"""Remote connections idle for longer are not reused: they still look open after the peer has rebooted."""


class SshFailure(requests.ConnectionError):
    """The multiplexer has answered in place of the engine."""


class _TlsPool(HTTPSConnectionPool):
    """Gives each connection its own TLS context.

    urllib3 loads the client's key into the context whenever it connects. OpenSSL can crash if two threads do that to one context.
    """

    def _new_conn(self) -> Any:
        connection = super()._new_conn()
        connection.ssl_context = client_context(ca_file=self.ca_certs)
        return connection


class ApiConnection(docker.APIClient):
    """An API client that raises Unreachable when the engine stops answering, and translates Podman's responses.

    `address` is empty until the engine's first response. `keep_reachable` starts the multiplexer of SSH again if it has ended.
    """

    address = ""
    keep_reachable: Callable[[], object] = staticmethod(lambda: None)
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
        self.keep_reachable()
        try:
            response = super().send(request, **options)
            if FAILURE_HEADER in response.headers:
                raise SshFailure(response.json()["message"])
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


class ApiClient(docker.DockerClient):
    api: ApiConnection

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self.api = ApiConnection(*arguments, **options)
