"""Removes a Docker network, and tells why Docker refuses that."""

import contextlib
from collections.abc import Sequence
from typing import Any

from docker.errors import APIError, NotFound

from topologies.errors import ToolkitError

IN_USE = "has active endpoints"

MONITORING = "redis-topologies.monitoring"
"""Label of the container that watches all stacks. It must not keep a network, and cannot start with one that is gone."""


class NetworkInUse(ToolkitError):
    """Docker keeps a network because of `containers` in it. The message says what frees it.

    Without any, Docker has miscounted: that happens now and then when containers start or stop at the same time, and lasts
    until the engine starts again (moby/moby#42119). Such a network still works.
    """

    def __init__(self, name: str, containers: Sequence[str]) -> None:
        used = f"is still used by {', '.join(containers)}; `docker network disconnect {name} CONTAINER` frees it"
        miscounted = "stays, because Docker counts containers in it that are gone; a restart of the Docker engine frees it"
        super().__init__(f"the network {name} {used if containers else miscounted}")
        self.containers = tuple(containers)


def remove_network(client: Any, network_id: str) -> None:
    """Remove a network unless it is gone already; the caller has checked its labels. Raises NetworkInUse or APIError."""
    try:
        for guest in client.api.containers(all=True, filters={"network": network_id, "label": MONITORING}):
            with contextlib.suppress(NotFound):
                client.api.disconnect_container_from_network(guest["Id"], network_id, force=True)
        client.api.remove_network(network_id)
    except NotFound:
        return
    except APIError as error:
        if IN_USE not in str(error.explanation):
            raise
        name = client.api.inspect_network(network_id)["Name"]  # its own list of containers may have some that are gone
        attached = client.api.containers(filters={"network": network_id})
        raise NetworkInUse(name, sorted(one["Names"][0].lstrip("/") for one in attached)) from None
