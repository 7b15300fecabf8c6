"""Removes a Docker network, and tells why Docker refuses that."""

import contextlib
from collections.abc import Sequence
from typing import Any

from docker.errors import APIError, NotFound

from topologies.errors import CheckFailed

IN_USE = ("has active endpoints", "network is being used")
"""As Docker and Podman say it."""

MONITORING = "redis-topologies.monitoring"
GUESTS = (MONITORING, "redis-topologies.relay.number")
"""Labels of our containers that join the networks of stacks. They must not keep one, and cannot start with one that is gone."""


class NetworkInUse(CheckFailed):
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
        filters = ({"network": network_id, "label": label} for label in GUESTS)
        for guest in (found for wanted in filters for found in client.api.containers(all=True, filters=wanted)):
            with contextlib.suppress(NotFound):
                client.api.disconnect_container_from_network(guest["Id"], network_id, force=True)
        client.api.remove_network(network_id)
    except NotFound:
        return
    except APIError as error:
        if not any(words in str(error.explanation) for words in IN_USE):
            raise
        name = client.api.inspect_network(network_id)["Name"]  # its own list of containers may have some that are gone
        attached = client.api.containers(filters={"network": network_id})
        raise NetworkInUse(name, sorted(one["Names"][0].lstrip("/") for one in attached)) from None
