"""Closes nodes for a restore and opens them again; see topologies/servers/closed_for_restore.py.

A running server is closed before its next start is, and opened after it. An interruption therefore never locks applications out
unnoticed, and never marks data as given up while applications can still change it.
"""

import contextlib
import logging
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from docker.errors import DockerException

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ROOT, ContainerDescription, ContainerFailed, Mount, run_container
from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, ToolkitError
from topologies.health.observing.observation import Observation, closed_reason, observe_stack
from topologies.health.observing.parameters import declared_limits
from topologies.plan.nodes import LABEL_PREFIX
from topologies.remedies import Remedy
from topologies.servers.closed_for_restore import CHECK, FILE, is_for_migration, is_given_up, with_closed_for
from topologies.servers.declared_users import user_changes, users_for
from topologies.servers.node_connections import IDENTITY_PARAMETER, Command, Fleet, Link, title_of
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.progress import Report

PURPOSE = "volume-closer"
ANSWER_SECONDS = 30.0
FOLDER = "/data"
NOT_EMPTY = "it is not empty"
CLOSE_VOLUME = (
    f'[ -z "$(ls -A {FOLDER} | grep -vx {FILE})" ] || {{ echo "{NOT_EMPTY}" >&2; exit 1; }}; '
    f'umask 077; printf "%s\\n" "$BACKUP" > {FOLDER}/{FILE} && chown "$(stat -c %u:%g {FOLDER})" {FOLDER}/{FILE}'
)
"""Refuses a volume with data, which may be the last copy."""

log = logging.getLogger(__name__)


def close_empty_volume(client: Any, image: str, volume: str, backup: str) -> str | None:
    """Close a node before it exists, so that nothing is written to it until `backup` is restored.

    Returns why that is not possible, for example because the volume holds data. The node's own image gives the volume to the
    server's user.
    """
    try:
        stack = (client.api.inspect_volume(volume)["Labels"] or {}).get(f"{LABEL_PREFIX}.stack", "")
        closer = ContainerDescription(
            image=image,
            command=["sh", "-c", CLOSE_VOLUME],
            labels=owned_objects.labels(PURPOSE, stack),
            environment={"BACKUP": backup},
            user=ROOT,
            capabilities=["CHOWN", "DAC_OVERRIDE"],  # the folder belongs to the server's user, whom only the image knows
            mounts=[Mount(volume, FOLDER, writable=True)],
        )
        run_container(client, closer)
    except (ContainerFailed, DockerException) as error:
        return str(error)
    return None


def close_nodes(
    access: Access,
    containers: Containers,
    nodes: Collection[NodeEntry],
    backup: str,
    last_look: Callable[[], None] = lambda: None,
) -> None:
    """Lock applications out of running nodes until `backup` is restored, across restarts too.

    The data of `nodes` then counts as given up. `last_look` runs once applications are locked out, and may raise to prevent that.
    On any error or interruption, the nodes that were open are reopened.
    """
    observation = observe_stack(access)
    states = {node.name: observation.of(node.name) for node in nodes}
    if silent := next((state for state in states.values() if not state.reachable), None):
        raise CheckFailed(f"{silent.name} could not be closed to applications: {silent.problem}. Nothing was changed")
    kept = [node for node in nodes if not is_given_up(states[node.name].closed_for)]
    were_open = [node for node in nodes if not states[node.name].closed_for]
    try:
        _lock_out(access, containers, kept, f"{CHECK}{backup}")
        last_look()
        _lock_out(access, containers, nodes, backup)
    except BaseException:
        reopen_nodes(access, containers, were_open)
        raise


def _lock_out(access: Access, containers: Containers, nodes: Collection[NodeEntry], backup: str) -> None:
    mark_running_nodes(access, nodes, backup)
    close_next_starts(containers, nodes, backup)


def close_next_starts(containers: Containers, nodes: Collection[NodeEntry], backup: str) -> None:
    """Lock applications out of nodes that start from now on. Raises CheckFailed when one does not run."""
    path = f"{FOLDER}/{FILE}"
    _run_on_all(containers, nodes, f"umask 077; printf '%s\\n' '{backup}' > {path}.new && mv {path}.new {path}")


def open_next_starts(containers: Containers, nodes: Collection[NodeEntry]) -> None:
    """Let applications in when nodes start from now on. Raises CheckFailed when one does not run."""
    path = f"{FOLDER}/{FILE}"
    # A server that was closed when it started has its users from a copy without applications; ACL LOAD must not bring that back.
    _run_on_all(containers, nodes, f"[ ! -e {path}.acl ] || ln -sf /config/data/users.acl {path}.acl; rm -f {path} {path}.new")


def mark_running_nodes(access: Access, nodes: Collection[NodeEntry], backup: str | None) -> None:
    """Close running nodes until `backup` is restored, or open them if it is None.

    The change does not survive a restart. `close_nodes` and `open_nodes` persist it.
    """
    with prepared_mark(access, nodes, backup) as mark:
        mark()


@contextlib.contextmanager
def prepared_mark(access: Access, nodes: Collection[NodeEntry], backup: str | None) -> Iterator[Callable[[], None]]:
    """Prepare `mark_running_nodes`, and yield a function that applies it in one round trip per node.

    That function overwrites changes made meanwhile to a node's users or process title.
    """
    with Fleet(access, nodes) as fleet:
        commands = _on_each(fleet, lambda link: _marking(link, access, backup), backup)

        def send(link: Link) -> None:
            link.ask_all(commands[link.node.name])

        def mark() -> None:
            _on_each(fleet, send, backup)

        yield mark


def open_nodes(access: Access, containers: Containers, nodes: Collection[NodeEntry]) -> None:
    """Let applications in again. Raises CheckFailed, and leaves all closed, when a node does not answer."""
    with prepared_mark(access, nodes, None) as open_running:
        open_next_starts(containers, nodes)
        open_running()


def reopen_nodes(access: Access, containers: Containers, nodes: Collection[NodeEntry]) -> None:
    """Undo a closing before any data was changed, on every node that can be reached."""

    def reopen(node: NodeEntry) -> None:
        try:
            open_nodes(access, containers, [node])
        except ToolkitError as error:  # the caller is raising the first error, and `status` names closed nodes
            log.info("%s stays closed to applications: %s", node.name, error)

    with ThreadPoolExecutor() as pool:
        list(pool.map(reopen, nodes))


def open_unchanged_nodes(access: Access, containers: Containers, observation: Observation) -> None:
    """Let applications into nodes that a killed restore has closed only to see whether they are empty."""
    closed = [
        node for node in observation.closed_nodes if not is_given_up(node.closed_for) and not is_for_migration(node.closed_for)
    ]
    open_nodes(access, containers, [access.inventory.node(node.name) for node in closed])


def closed_purposes(access: Access, observation: Observation) -> set[str | None]:
    """The `closed_for` values of the reachable data nodes; None stands for an open node.

    Replicas count: applications may have written to a shard of which one node was closed, and became primary later.
    """
    states = [observation.of(node.name) for node in access.inventory.data_nodes]
    return {state.closed_for for state in states if state.reachable}


@contextlib.contextmanager
def telling_what_stays_closed(access: Access, report: Report) -> Iterator[None]:
    """If a restore fails or is interrupted, report which nodes are still closed and how to open them."""
    try:
        yield
    except BaseException:
        try:
            if (observation := observe_stack(access)).closed_nodes:
                report(closed_reason(observation).text)
        except ToolkitError as error:
            report(
                f"nodes may still be closed to applications ({error!s}); see `{Remedy.STATUS(access.inventory.stack).command()}`"
            )
        raise


def align_replicas(access: Access, observation: Observation, report: Report) -> None:
    """Close or open replicas to match their primary. New replicas start open."""
    changes = replica_changes(observation, access.inventory)
    for backup in set(changes.values()):
        nodes = [access.inventory.node(name) for name, wanted in changes.items() if wanted == backup]
        names = ", ".join(node.name for node in nodes)
        if backup:
            _lock_out(access, Containers(access.inventory), nodes, backup)
            report(f"{names} closed to applications like the primary, which is being restored")
        else:
            open_nodes(access, Containers(access.inventory), nodes)
            report(f"{names} opened to applications like the primary, whose data is complete")


def replica_changes(observation: Observation, inventory: Inventory) -> dict[str, str | None]:
    """Map each replica whose `closed_for` must change to its primary's value. Pure."""
    primaries = {inventory.node(node.name).address: node.closed_for for node in observation.nodes if node.is_primary}
    return {
        node.name: primaries[link.primary_address]
        for node in observation.nodes
        if (link := node.replication)
        and link.primary_address in primaries
        and node.closed_for != primaries[link.primary_address]
        and (link.link_up or not node.closed_for)  # a copy that is not complete stays closed
    }


def _run_on_all(containers: Containers, nodes: Collection[NodeEntry], script: str) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(containers.run, script=script), nodes))


def _marking(link: Link, access: Access, backup: str | None) -> list[Command]:
    """The commands that close a running server for the restore of `backup`, or open it if that is None."""
    link.ensure_ours()
    settings = {} if backup else declared_limits(access.inventory)  # a copy of keys works without limits (topologies/data/copy)
    settings[IDENTITY_PARAMETER] = with_closed_for(title_of(link), backup)
    _, users = user_changes(link, access, users_for(link.node, access, is_closed=backup is not None))
    return [*(("CONFIG", "SET", name, value) for name, value in settings.items()), *users]


def _on_each[T](fleet: Fleet, do: Callable[[Link], T], backup: str | None) -> dict[str, T]:
    """Do a part of closing or opening on all nodes; raises CheckFailed when one fails."""
    found = {}
    for name, answer in fleet.each(do, seconds=ANSWER_SECONDS).items():
        if isinstance(answer, ToolkitError):
            raise CheckFailed(f"{name} could not be {'closed' if backup else 'opened'} to applications: ", answer)
        found[name] = answer
    return found
