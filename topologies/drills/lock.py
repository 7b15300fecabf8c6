"""One drill at a time on a stack, also from two machines: the lock is a container beside the stack, whose name exists only
once."""

import contextlib
import logging
import os
import socket
from collections.abc import Iterator
from datetime import UTC, datetime

from docker.errors import APIError, DockerException, NotFound

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, create_container, remove_container
from topologies.drills.faults.containers import HELPER_IMAGE, StackContainers
from topologies.errors import Busy, ToolkitError, Unreachable
from topologies.health.observing.drill_marks import HOLDER, PURPOSE, UNHEALED
from topologies.remedies import Remedy
from topologies.stack.inventory import Access
from topologies.stack.lock import DRILL
from topologies.stack.runs import is_alive
from topologies.stack.stack import locks_of
from topologies.util.user_name import user_name

CONFLICT = 409

log = logging.getLogger(__name__)


def lock_name(stack: str) -> str:
    return f"redis-{stack}-drill-lock"


@contextlib.contextmanager
def drill_lock(access: Access, drill: str) -> Iterator[None]:
    """Hold the locks of a drill. Raises Busy while other load runs, or an operation that a drill excludes."""
    with load_lock(StackContainers(access.inventory), drill), locks_of(access).hold(DRILL):
        yield


@contextlib.contextmanager
def load_lock(containers: StackContainers, drill: str) -> Iterator[None]:
    """Keep other drills and benchmarks out. Raises Busy with who holds the lock, since when, and what to do if that is dead."""
    stack = containers.inventory.stack
    holder = f"{drill}, by {user_name()} on {socket.gethostname()} (process {os.getpid()})"
    since = datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    labels = {**owned_objects.labels(PURPOSE, stack), HOLDER: f"{holder}, since {since}"}
    lock = ContainerDescription(image=HELPER_IMAGE, command=["true"], name=lock_name(stack), labels=labels)
    try:
        container = create_container(containers.client, lock)
    except APIError as error:
        if error.status_code != CONFLICT:
            raise Unreachable(f"the drill's lock cannot be created: {error.explanation or error}") from None
        raise _busy(containers) from None
    try:
        yield
    finally:
        remove_container(container)


def mark_unhealed(containers: StackContainers, fault: str) -> None:
    """Leave a mark that `status` reports until `drill heal` removes it."""
    labels = {**owned_objects.labels(PURPOSE, containers.inventory.stack), UNHEALED: fault}
    try:
        create_container(containers.client, ContainerDescription(image=HELPER_IMAGE, command=["true"], labels=labels))
    except (ToolkitError, DockerException, OSError) as error:  # often the reason why the heal has failed
        log.warning("the unhealed fault %s cannot be marked: %s", fault, error)


def _busy(containers: StackContainers) -> Busy:
    stack, holder = containers.inventory.stack, _labels(containers).get(HOLDER, "it ended just now")
    return Busy(f"a drill runs on stack {stack} already: {holder}", Remedy.HEAL_DRILL(stack, when="if it is dead"))


def _labels(containers: StackContainers) -> dict[str, str]:
    try:
        labels: dict[str, str] = containers.client.containers.get(lock_name(containers.inventory.stack)).labels
    except NotFound, APIError:
        return {}
    return labels


def require_no_living_drill(containers: StackContainers) -> None:
    """Raise Busy if the process that holds the lock is known to live."""
    run = _labels(containers).get(owned_objects.RUN)
    if run is not None and is_alive(run):
        raise Busy(f"{_labels(containers).get(HOLDER)} still runs; stop it with Ctrl-C, then it heals the stack itself")
