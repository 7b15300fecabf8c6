"""The id of a stack's image on one of its Docker hosts."""

import contextlib
from typing import Any

from docker.errors import NotFound

from topologies.stack.inventory import Inventory


def deployed_image_id(client: Any, inventory: Inventory) -> str:
    """The inventory has the id on the first host. Docker's classic and containerd image stores give one image different ids.

    So on a host that does not know that id, it is the image of the host's carrier, which each `up` keeps current.
    """
    if inventory.is_on_hosts and all(image["Id"] != inventory.engine.image_id for image in client.api.images(all=True)):
        with contextlib.suppress(NotFound):
            return str(client.api.inspect_container(f"redis-{inventory.stack}-carrier")["Image"])
    return inventory.engine.image_id
