"""Shows how applications connect to a running stack: for people, as a URL, as environment variables or as JSON."""

from collections.abc import Mapping
from typing import Annotated, Any
from urllib.parse import quote

import typer

from topologies.commands._command import StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import UsageError
from topologies.spec.user_names import APPLICATION_USER
lazy from topologies.docker.network.direct_addresses import address_warning, fastest_connection
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.plan.outputs import with_primary
lazy from topologies.servers.application_client import primary_name
lazy from topologies.servers.first_contact import first_contact
lazy from topologies.servers.quick_look import only_primary
lazy from topologies.spec.checks.standby import can_be_site
lazy from topologies.stack.connection_variables import assignment, url_of, variables, with_login
lazy from topologies.stack.inventory import Access
lazy from topologies.stack.stack import Stack

CLIENT_HINTS = {
    "standalone": "any client works",
    "replication": "a switchover changes the address; ask again, or let the client find the primary among the nodes",
    "sentinel": "use a client with Sentinel support, or add `endpoint: {}` to the spec",
    "cluster": "use a cluster client with all REDIS_NODES from --env, so that it starts while a node is down",
}


def main(
    stack: StackOption,
    as_url: Annotated[bool, typer.Option("--url", help="Print only the URL, with the password.")] = False,
    as_env: Annotated[bool, typer.Option("--env", help="Print NAME=value lines for a shell or Docker Compose.")] = False,
    raw: Annotated[bool, typer.Option("--raw", help="With --env: never quote a value, for `docker run --env-file`.")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print everything, as in the stack output `connection`.")] = False,
    inside: Annotated[bool, typer.Option("--inside", help="For containers in the stack's network, not this machine.")] = False,
    published: Annotated[
        bool, typer.Option("--published", help="The published ports, also where the containers' own addresses are faster.")
    ] = False,
    user: Annotated[str, typer.Option(metavar="NAME", help="The user to log in as.")] = APPLICATION_USER,
) -> None:
    """Show how applications connect. Only --url, --env and --json print the password."""
    if as_url + as_env + as_json > 1:
        raise UsageError("--url, --env and --json are different formats; use one of them")
    if raw and not as_env:
        raise UsageError("--raw goes with --env only")
    connection, side = current_connection(stack, user), "inside" if inside else "host"
    inventory = stack.access().inventory
    stored = connection
    if not (published or (inside and not as_json)):
        connection = fastest_connection(stored, inventory)
    reaches_containers = connection != stored
    if not (inside or as_json or reaches_containers) and (warning := address_warning(inventory, for_sentinel_clients=as_env)):
        make_console(stderr=True).print(f"warning: {warning!s}", soft_wrap=True)
    if as_json:
        print_json(connection)
    elif as_url:
        print(url_of(connection, side))
    elif as_env:
        found = variables(connection, side)
        print("\n".join(f"{name}={value}" if raw else assignment(name, value) for name, value in found.items()))
    else:
        make_console().print(summary(connection, side), soft_wrap=True)


def current_connection(stack: Stack, user: str) -> dict[str, Any]:
    """The stack output `connection` for a user, whose URL names a node that can serve a new client now."""
    connection, access = stack.connection(), stack.access()
    has_several_nodes = len(access.inventory.nodes) > 1  # after a failed update, more than `connection` knows
    names_a_node = has_several_nodes and "url" in connection["host"] and "read_url" not in connection["host"]
    password = access.credentials.password(user)
    if names_a_node and (name := _node_for_url(access)):
        connection = with_primary(connection, access.inventory, name)
    if user == connection["username"]:
        return connection
    connection.pop("password_only_login", None)
    connection.pop("passwordless_login", None)
    return with_login(connection, user, password) | {"username": user, "password": password}


def _node_for_url(access: Access) -> str | None:
    """The primary of a replication, which clients cannot look up, or any node of a cluster that answers."""
    if access.inventory.topology != "cluster":
        if name := only_primary(access):  # a standby has none
            return name
        return None if can_be_site(access.inventory.declared) and observe_stack(access).is_standby else primary_name(access)
    if (name := first_contact(access)) is None:
        make_console(stderr=True).print("warning: no node answers this machine, so the URL names the first one")
    return name


def _login(connection: Mapping[str, Any]) -> str:
    if connection.get("passwordless_login"):
        return "none is needed (passwordless_login)"
    if connection.get("password_only_login"):
        return "the password alone, or with the user name (password_only_login)"
    return "user name and password; for clients without a user name, set password_only_login: true"


def summary(connection: Mapping[str, Any], side: str) -> str:
    """Format the connection as readable text, with the password masked."""
    client = CLIENT_HINTS[connection["topology"]]
    needs_map = any(announced != place for announced, place in connection[side].get("address_remap", {}).items())
    if needs_map and connection["topology"] in ("sentinel", "cluster"):
        client += f"; give it {side}.address_remap from --json"
    network, urls = connection["network"], {"url": url_of(connection, side)}
    if "read_url" in connection[side]:
        urls["read_url"], client = connection[side]["read_url"], "any client works; the endpoint follows failovers"
    rows = {
        **{name: url.replace(f":{quote(connection['password'], safe='')}@", ":***@") for name, url in urls.items()},
        "password": "printed by --url, --env and --json",
        "login": _login(connection),
        "from": f"containers in the Docker network {network}"
        if side == "inside"
        else "this machine; for containers use --inside",
        "tls": "on; clients need the certificates in `ca` from --json" if "ca" in connection else "off",
        "client": client,
    }
    return "\n".join(f"{name:<10}{text}" for name, text in rows.items())
