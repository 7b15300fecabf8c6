"""Finds the engine that the user's `docker` command talks to: DOCKER_HOST, else DOCKER_CONTEXT, else the current context."""

import glob
import hashlib
import json
import logging
import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from topologies.docker.engine.http_proxy import LOOPBACK, bypass_proxy, bypass_proxy_for_engine, for_containers
from topologies.errors import Unreachable

DEFAULT_ADDRESS = "unix:///var/run/docker.sock"
DEFAULT_CONTEXT = "default"

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class DockerEndpoint:
    """How an engine is reached. `certificates` is a folder with ca.pem, cert.pem and key.pem."""

    address: str
    certificates: str | None = None

    @property
    def variables(self) -> dict[str, str]:
        """The endpoint as environment variables, the only form that docker-py, the CLI and Pulumi's provider all honour."""
        tls = {"DOCKER_CERT_PATH": self.certificates, "DOCKER_TLS_VERIFY": "1"} if self.certificates else {}
        return {"DOCKER_HOST": self.address, **tls}


def chosen_endpoint() -> DockerEndpoint:
    """Return the endpoint that the Docker CLI would use. Raises Unreachable if its context cannot be read."""
    if address := os.environ.get("DOCKER_HOST"):
        is_verified = address.startswith("tcp://") and os.environ.get("DOCKER_TLS_VERIFY")
        return DockerEndpoint(address, os.environ.get("DOCKER_CERT_PATH") if is_verified else None)
    name = os.environ.get("DOCKER_CONTEXT") or docker_config().get("currentContext") or DEFAULT_CONTEXT
    return context_endpoint(str(name))


def context_endpoint(name: str) -> DockerEndpoint:
    """Read the endpoint of a Docker context. Raises Unreachable if the context is missing or unreadable."""
    if name == DEFAULT_CONTEXT:
        return DockerEndpoint(DEFAULT_ADDRESS)
    store, key = _config_folder() / "contexts", hashlib.sha256(name.encode()).hexdigest()
    address = _stored_address(store / "meta" / key / "meta.json")
    if address is None:
        remedy = "unset DOCKER_CONTEXT" if os.environ.get("DOCKER_CONTEXT") == name else "docker context use default"
        raise Unreachable(f"the Docker context {name} is missing or unreadable in {store}; run `{remedy}`")
    if is_same_address(address, DEFAULT_ADDRESS):
        return DockerEndpoint(DEFAULT_ADDRESS)
    certificates = store / "tls" / key / "docker"
    return DockerEndpoint(address, str(certificates) if certificates.is_dir() else None)


def is_context_address(address: str) -> bool:
    """Whether one of the user's Docker contexts has this address."""
    files = glob.glob("contexts/meta/*/meta.json", root_dir=_config_folder())  # noqa: PTH207 - no error
    return any(_stored_address(_config_folder() / file) == address for file in files)


def _stored_address(file: Path) -> str | None:
    try:
        return str(json.loads(file.read_bytes())["Endpoints"]["docker"]["Host"])
    except (OSError, ValueError, KeyError, TypeError):
        return None


def is_same_address(first: str, second: str) -> bool:
    """Compare engine addresses, resolving symlinks: Docker Desktop and others link the default socket to their own."""
    if first.startswith("unix://") and second.startswith("unix://"):
        return os.path.realpath(first.removeprefix("unix://")) == os.path.realpath(second.removeprefix("unix://"))
    return first == second


def use_docker_context() -> None:
    """Pin the engine at the start of a command, so that `docker context use` cannot redirect it halfway."""
    bypass_proxy(LOOPBACK)
    with suppress(Unreachable):  # raised again when an engine is needed; `plan` and --help need none
        use_endpoint(chosen_endpoint())


def use_endpoint(endpoint: DockerEndpoint) -> None:
    """Select this engine for the current process and its future children."""
    for name in chosen_endpoint().variables:
        os.environ.pop(name, None)
    os.environ.update(endpoint.variables)
    os.environ.pop("DOCKER_CONTEXT", None)  # Pulumi's provider prefers it to any host
    bypass_proxy_for_engine(endpoint.address)


def configured_proxies(address: str) -> dict[str, str]:
    """Return the `proxies` that Docker's config.json sets for an engine, as lower-case environment variables."""
    proxies = docker_config().get("proxies") or {}
    settings = proxies.get(address) or proxies.get("default") or {}
    return {f"{kind}_proxy": value for kind in ("http", "https", "ftp", "all", "no") if (value := settings.get(f"{kind}Proxy"))}


def container_proxies() -> dict[str, str]:
    """The proxy variables for containers that reach the internet: the user's own, else those of Docker's config.json."""
    return for_containers(os.environ) or for_containers(configured_proxies(chosen_endpoint().address))


def docker_config() -> dict[str, Any]:
    """Read the user's Docker config.json. A missing or invalid file counts as empty, as it does for the Docker CLI."""
    try:
        return dict(json.loads((_config_folder() / "config.json").read_bytes()))
    except (OSError, ValueError, TypeError) as error:
        log.debug("Docker's config.json is not used: %s", error)
        return {}


def _config_folder() -> Path:
    return Path(os.environ.get("DOCKER_CONFIG") or os.path.expanduser("~/.docker")).absolute()  # noqa: PTH111 - no error
