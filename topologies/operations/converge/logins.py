"""Restores what nodes need to find each other and log in: users, the login of replicas, and announced addresses."""

from topologies.docker.containers.node_containers import DATA, Containers
from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.parameters import connection_parameters, differing, live_values
from topologies.servers import declared_users
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import items, pairs
from topologies.servers.server_connection import Refused
from topologies.spec.user_names import DEFAULT_USER
from topologies.stack.inventory import Access
from topologies.util.progress import Report
from topologies.util.waiting import wait_until

SENTINEL_PASSWORD = "sentinel-pass"  # noqa: S105 - the name of a setting
START_SCRIPT_SECONDS = 5.0
"""Time for the start script to notice that its server has loaded the data."""


def restore_logins_and_addresses(access: Access, fleet: Fleet, report: Report) -> bool:
    """Restore users, logins and announced addresses. This comes first, because replication and discovery depend on them.

    Returns False if a server could not be queried. Call `restore_users` again after `reach_shape` in that case.
    """
    try:
        restore_users(access, fleet, report)
        complete = True
    except Unreachable, Refused:
        complete = False
    _restore_connection_parameters(access, fleet, report)
    _restore_sentinel_login(access, fleet, report)
    return complete


def restore_users(access: Access, fleet: Fleet, report: Report) -> list[str]:
    """Reset ACL users that differ from the declared ones. Servers without drift keep all their connections.

    Tries every server, then raises the first error.
    """

    def restore(link: Link) -> dict[str, str]:
        if access.inventory.has_default_user and not link.node.is_sentinel:
            _await_declared_acl_file(link, access)
        return declared_users.restore_users(link, access)

    lines, errors = [], []
    for name, problems in fleet.each(restore, seconds=30).items():
        if isinstance(problems, ToolkitError):
            errors.append(problems)
        elif problems:
            lines.append(f"users of {name} are as declared again: {', '.join(sorted(problems))}")
            report(lines[-1])
    if errors:
        raise errors[0]
    return lines


def _await_declared_acl_file(link: Link, access: Access) -> None:
    """Wait until a starting node has left loading.acl behind (topologies/node/password_login.sh). Raises Unreachable.

    If `default` could log in earlier, an ACL LOAD would give its connections all rights.
    """
    if DEFAULT_USER not in declared_users.users_of(link, access):
        return
    containers = Containers(access.inventory)

    def missing() -> str:
        file = containers.run(link.node, f"readlink {DATA}/active.acl || :")  # nodes of release 0.2 have no such link
        return "it is loading its data" if file.endswith("/loading.acl") else ""

    wait_until(f"the end of the start of {link.node.name}", missing, START_SCRIPT_SECONDS, error=Unreachable)


def _restore_connection_parameters(access: Access, fleet: Fleet, report: Report) -> None:
    """Reset replication logins and announced addresses that have drifted. Skips servers that cannot be queried."""

    def restore(link: Link) -> list[str]:
        declared = connection_parameters(access, link.node)
        changed = list(differing(declared, live_values(link, declared)))
        if "masteruser" in changed and "no" in live_values(link, ["replica-announced"]).values():
            return []  # on a standby, topologies/node/standby.sh sets them
        if changed:
            link.ensure_ours()
        for name in changed:
            link.ask("CONFIG", "SET", name, declared[name])
        return changed

    for name, changed in fleet.each(restore, seconds=30).items():
        if changed and not isinstance(changed, ToolkitError):
            report(f"{' and '.join(changed)} of {name} as declared again")


def _restore_sentinel_login(access: Access, fleet: Fleet, report: Report) -> None:
    """Reset the password that sentinels use for data nodes (auth-pass) and for each other (sentinel-pass).

    Only sentinel-pass can be read back. It is set last, so if it is correct, auth-pass is too.
    """
    settings = access.inventory.sentinel
    if settings is None:
        return
    password = access.credentials.password("sentinel")

    def restore(link: Link) -> bool:
        if pairs(link.ask("SENTINEL", "CONFIG", "GET", SENTINEL_PASSWORD)).get(SENTINEL_PASSWORD) == password:
            return False
        if settings.service in [pairs(one).get("name") for one in items(link.ask("SENTINEL", "MASTERS"))]:
            link.ask("SENTINEL", "SET", settings.service, "auth-user", "sentinel", "auth-pass", password)
        link.ask("SENTINEL", "CONFIG", "SET", SENTINEL_PASSWORD, password)
        return True

    for name, changed in fleet.each(restore, [node.name for node in access.inventory.sentinels], seconds=30).items():
        if changed is True:
            report(f"{name} logs in to the other nodes with its declared password")
