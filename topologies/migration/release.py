"""Lets applications write to the source again, because the stack does not take over or is given up."""

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace

from docker.errors import NotFound

from topologies.docker.engine.docker_client import docker_client, is_without_engine
from topologies.errors import CheckFailed, ToolkitError, Unreachable, UsageError
from topologies.migration.record import Record, read_record, write_record
from topologies.migration.relay import FROM_STACK, TO_STACK, forget_everything, relay_containers
from topologies.migration.source import Source, find_again
from topologies.migration.source_flows import remove_checkpoints
from topologies.migration.source_memory import restore_limits
from topologies.migration.source_server import Login
from topologies.migration.source_writes import SourceWrites, source_writes
from topologies.migration.target import Target, source_as_target, stack_as_source
from topologies.plan.nodes import FORWARDER_LABEL
from topologies.remedies import Blank, Remedy
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.find_project import load_access


@contextmanager
def writable_source(record: Record, writes: SourceWrites) -> Iterator[Target]:
    """The source as a target, with a user who may write while all others may not."""
    with writes.own_user(record.source.login) as login:
        yield source_as_target(lambda: present_source(record.source, login), login)


def present_source(source: Source, login: Login) -> Source:
    """The source as it is now. On several hosts, the nodes of a stack announce addresses that are out of reach here."""
    if source.stack:
        with suppress(ToolkitError):  # it was made by another project
            return replace(stack_as_source(load_access(source.stack)), login=login)
    return find_again(source.primaries[0], login)


def recorded_source(stack: str) -> Source:
    """The source of the migration that has begun into this stack, as it is now. Raises UsageError if none has."""
    name_it = Remedy.MIGRATE(stack, "--from", Blank("URL"))
    if (record := read_record(stack)) is None:
        raise UsageError(f"--from is missing, and no migration into stack {stack} has begun", name_it)
    try:
        return present_source(record.source, record.source.login)
    except Unreachable as error:
        raise Unreachable(error, replace(name_it, when="if the source has another address or password now")) from None


def open_source(stack: str, record: Record, writes: SourceWrites) -> None:
    """Undo what a return has left in the source, and let its users write again. Does no harm twice."""
    if returns := len(relay_containers(stack, FROM_STACK)):
        with writable_source(record, writes) as target:
            remove_checkpoints(target, returns)
    restore_limits(record)
    writes.allow(record.users)


def release_source(stack: str) -> None:
    """Open the source of the migration into a stack, if that has changed anything there.

    Raises Unreachable while the source does not answer: then the stack may have the only copy of its data.
    """
    record = read_record(stack)
    if record and (record.users or relay_containers(stack, FROM_STACK)):
        with source_writes(record.source, are_stopped=not record.users) as writes:
            open_source(stack, record.with_writers(writes.read_writers()), writes)
        write_record(stack, record.with_users({}))


def _has_ended(source: Source) -> bool:
    """Whether the source was a container whose server has exited. Its ban on writes was only in its memory."""
    server = source.primaries[0]
    if not server.is_container:
        return False
    with closing(docker_client(LOCAL_HOST)) as client:
        try:
            container = client.containers.get(server.host)
        except NotFound:
            return True
    return container.status == "exited" or FORWARDER_LABEL in container.labels


def require_complete_source(stack: str) -> None:
    """Raises UsageError when a return was interrupted: only the stack has all data then, and must not be taken down."""
    if is_without_engine():  # so it has moved no data
        return
    record, returns = read_record(stack), relay_containers(stack, FROM_STACK)
    if record and record.state == "moved" and returns:
        raise UsageError(
            f"a return to {record.source.primaries[0]} was interrupted, so only stack {stack} has all data. Nothing was changed",
            Remedy.MIGRATE_BACK(stack, when="to end it"),
            Remedy.CONFIRM_MIGRATION(stack, when="to give the source up"),
        )


def give_up(stack: str) -> None:
    """Open the source, and forget the migration. Raises CheckFailed when that has to wait: nobody else knows its users' rules."""
    record = read_record(stack)
    try:
        if record and not _has_ended(record.source):
            release_source(stack)
    except ToolkitError as error:
        raise _not_released(stack, error) from None
    forget_everything(stack)


@contextmanager
def source_to_release(stack: str, record: Record) -> Iterator[SourceWrites]:
    """The servers of the source. Raises CheckFailed when they do not answer, with a way out for a source that is gone."""
    with ExitStack() as resources:
        try:
            writes = resources.enter_context(source_writes(record.source, are_stopped=not record.users))
        except ToolkitError as error:
            raise _not_released(stack, error) from None
        yield writes


def _not_released(stack: str, error: ToolkitError) -> CheckFailed:
    relay = str(relay_containers(stack, TO_STACK)[1].name)
    return CheckFailed(
        f"the source of the migration into stack {stack} may still refuse writes: ",
        error,
        ". Run the same command again when that is solved",
        Remedy.DOCKER(None, "rm", "--force", relay, when="if you do not need the source any more", then="the same command again"),
    )
