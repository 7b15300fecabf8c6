"""The only place that builds a `docker` command line."""

import os

from topologies.hosts.docker_client import address_of, is_local
from topologies.spec.host_names import LOCAL_HOST

KEPT = ("DOCKER_CONFIG", "DOCKER_HOST")
KEPT_FOR_TCP = ("DOCKER_CERT_PATH", "DOCKER_TLS", "DOCKER_TLS_VERIFY")


def docker_command(host: str = LOCAL_HOST) -> list[str]:
    """How a `docker` command begins that acts like `docker_client(host)`, whatever the user's shell says.

    The engine is named, because only the command knows contexts. All other DOCKER_ variables are removed: with
    DOCKER_CONTENT_TRUST or DOCKER_DEFAULT_PLATFORM, for example, it asks a registry for images that were built here.
    """
    address = address_of(host)
    kept = KEPT if is_local(address) else (*KEPT, *KEPT_FOR_TCP)
    unset = [word for name in sorted(os.environ) if name.startswith("DOCKER_") and name not in kept for word in ("-u", name)]
    return [*(("env", *unset) if unset else ()), "docker", "--host", address]
