"""Follows the context of the `docker` command, as Colima, Docker Desktop and rootless Docker set it."""

import hashlib
import json
import os
from pathlib import Path

DEFAULT_SOCKET = Path("/var/run/docker.sock")


def use_docker_context() -> None:
    """Set DOCKER_HOST, the only setting that both Python's Docker package and Pulumi's provider follow."""
    if not os.environ.get("DOCKER_HOST") and (address := context_address()):
        os.environ["DOCKER_HOST"] = address


def context_address() -> str | None:
    """The socket of the current context; None without one.

    An engine at the default socket comes first, so that `docker context use` cannot send a stack's next `up` to another machine.
    """
    if DEFAULT_SOCKET.exists():
        return None
    folder = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
    try:
        name = os.environ.get("DOCKER_CONTEXT") or json.loads((folder / "config.json").read_bytes())["currentContext"]
        stored = folder / "contexts" / "meta" / hashlib.sha256(name.encode()).hexdigest() / "meta.json"
        address = str(json.loads(stored.read_bytes())["Endpoints"]["docker"]["Host"])
    except (OSError, ValueError, KeyError):
        return None
    return address if address.startswith("unix://") else None
