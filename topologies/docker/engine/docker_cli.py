"""Commands that talk to containers: the Docker CLI, isolated from the user's Docker variables, or `api_process.py`."""

import os
import shutil
import sys
from collections.abc import Iterable

from topologies.docker.engine.docker_client import SSH, address_of, endpoint_of, is_local, multiplexed
from topologies.docker.engine.docker_context import DEFAULT_CONTEXT, context_endpoint, is_same_address
from topologies.docker.engine.http_proxy import bypass_proxy_for_engine
from topologies.errors import InvalidInput
from topologies.spec.host_names import LOCAL_HOST

KEPT = ("DOCKER_CONFIG", "DOCKER_HOST")
KEPT_FOR_TCP = ("DOCKER_CERT_PATH", "DOCKER_TLS", "DOCKER_TLS_VERIFY")


def docker_command(host: str = LOCAL_HOST) -> list[str]:
    """Return the argv prefix of a `docker` command that uses the same engine as `docker_client(host)`.

    Unrelated DOCKER_ variables are unset. With DOCKER_CONTENT_TRUST or DOCKER_DEFAULT_PLATFORM, for example, the CLI would ask a
    registry for locally built images.
    """
    endpoint = endpoint_of(host)
    address = multiplexed(endpoint.address)
    bypass_proxy_for_engine(address)
    kept = KEPT if is_local(address) else (*KEPT, *KEPT_FOR_TCP)
    unset = [word for name in sorted(os.environ) if name.startswith("DOCKER_") and name not in kept for word in ("-u", name)]
    tls = [f"{name}={value}" for name, value in endpoint.variables.items() if name in KEPT_FOR_TCP]
    return [*(("env", *unset, *tls) if unset or tls else ()), "docker", "--host", address]


def has_docker_command() -> bool:
    return shutil.which("docker") is not None


def api_process_command(host: str = LOCAL_HOST) -> list[str]:
    """Return the argv prefix of `api_process.py`. It needs no `docker` command, but takes several times as long to start."""
    address = address_of(host)
    engine = multiplexed(address) if address.startswith(SSH) else host
    return [sys.executable, "-P", "-m", "topologies.docker.engine.api_process", engine]


def exec_command(container: str, host: str = LOCAL_HOST) -> list[str]:
    """Return the argv prefix that runs a program in a running container, with its input and output."""
    if has_docker_command():
        return [*docker_command(host), "exec", "--interactive", container]
    return [*api_process_command(host), "exec", container]


def require_no_other_context(hosts: Iterable[str]) -> None:
    """Raise InvalidInput if DOCKER_CONTEXT is set and does not match every one of `hosts`.

    In Pulumi's provider, that variable overrides even an explicit host. Our commands unset it; plain `pulumi` does not.
    """
    if not (name := os.environ.get("DOCKER_CONTEXT")):
        return
    context = context_endpoint(name) if name != DEFAULT_CONTEXT else None  # the provider knows stored contexts only
    for address in map(address_of, hosts):
        if context is None or not is_same_address(context.address, address):
            raise InvalidInput(
                f"DOCKER_CONTEXT is {name}, which Pulumi would use instead of the Docker engine at {address}; run `unset "
                "DOCKER_CONTEXT`, and set DOCKER_HOST if you mean another engine"
            )
