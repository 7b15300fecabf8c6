"""The last lines of an update: the address without its password, and the next commands."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from topologies.docker.network.direct_addresses import address_warning, fastest_connection
from topologies.stack.connection_variables import url_of
from topologies.stack.inventory import Inventory
lazy from topologies.monitoring.shared_container import page_directions

NEXT_COMMANDS = {"with password": "connection --url", "open a client": "cli", "see the nodes": "status", "check it": "verify"}


def directions(inventory: Inventory, connection: Mapping[str, Any]) -> str:
    stack = inventory.stack
    connection = fastest_connection(connection, inventory)
    rows = {"address": url_of(connection, "host").replace(f":{quote(connection['password'], safe='')}@", ":***@")}
    if inventory.declared.monitoring is not None:
        rows["live page"] = page_directions()
    for purpose, command in NEXT_COMMANDS.items():
        rows[purpose] = f"redis-topologies {command} --stack {stack}"
    if warning := address_warning(inventory):
        rows["warning"] = str(warning)
    return "\n".join((f"stack {stack} is up", *(f"  {name:<15}{text}" for name, text in rows.items())))
