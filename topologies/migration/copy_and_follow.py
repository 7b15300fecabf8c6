"""Copies a running source into a stack and keeps it up to date, until the cut-over."""

from collections.abc import Iterator, Sequence, Set
from contextlib import ExitStack, contextmanager

from topologies.data.copy.copy_snapshots import FAILOVER_SECONDS, POLL_SECONDS, empty, require_empty, require_room
from topologies.data.copy.opaque_keys import require_faithful_copies
from topologies.data.copy.target_shards import TargetMoved, TargetShards, connect, disconnect, find_targets
from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, ToolkitError, Unreachable, UsageError
from topologies.health.observing.observation import observe_stack
from topologies.migration.comparison import Compared
from topologies.migration.mirror import Mirror, open_mirror
from topologies.migration.obstacles import require_no_obstacle, require_same_time
from topologies.migration.record import Record, read_record, refuse_during_return, write_record
from topologies.migration.relay import (
    MIRROR,
    TO_STACK,
    Relay,
    ReplicationRefused,
    find_relays,
    forget_everything,
    relay_engine,
    start_relays,
)
from topologies.migration.release import release_source
from topologies.migration.router import StartAgain
from topologies.migration.source import Source
from topologies.migration.source_flows import Flows, Status, Watch
from topologies.migration.source_server import SourceConnection
from topologies.migration.target import stack_as_source, stack_as_target
from topologies.operations.converge.closed_nodes import close_nodes, closed_purposes, telling_what_stays_closed
from topologies.remedies import Message, Remedy, advised
from topologies.servers.capacity import read_capacity
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import data_memory_bytes, info_fields, text
from topologies.spec.engine_versions import version_key
from topologies.spec.modules.search import index_names, shown
from topologies.stack.inventory import Access
from topologies.stack.lock import MIGRATION
from topologies.stack.stack import locks_of
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

MOST_BEGINNINGS = 3


def copy_source(
    source: Source,
    access: Access,
    replace: bool = False,
    again: bool = False,
    say: Report = print,
    report: Watch = lambda _: None,
) -> tuple[Status, Compared]:
    """Copy a source into a stack, pass on its changes, and compare both. Call `cut_over` afterwards.

    Resumes an earlier run unless `again`. Raises HoldsData if the stack has data and `replace` is False, and CheckFailed if it
    cannot hold the source's data or differs from it after the copy.
    """
    stack = access.inventory.stack
    with locks_of(access).hold(MIGRATION), telling_what_stays_closed(access, say):
        if (record := read_record(stack)) and record.state == "moved":
            raise CheckFailed(has_taken_over(record, stack))
        refuse_during_return(record, stack)
        if record and _is_from(record, source) and record.source.login != source.login:
            write_record(stack, record.with_login(source.login))  # the password was changed
        release_source(stack)
        _require_movable(source, access, say)
        for beginning in range(1, MOST_BEGINNINGS + 1):
            with ExitStack() as resources:
                try:
                    flows = _begin(source, access, replace, again or beginning > 1, say, report)
                    resources.callback(flows.close)
                    flows.copy()
                    compared = flows.compare()
                    require_limits(access, say)
                    if flows.mirror:
                        flows.mirror.settle()  # raises when it could not follow the source until now
                    for note in flows.module_notes(source):
                        say(note)
                    return flows.status("in sync"), compared
                except (StartAgain, TargetMoved) as error:
                    if beginning == MOST_BEGINNINGS:
                        raise
                    say(f"starting again: {error!s}")
    raise AssertionError


@contextmanager
def resumed(record: Record, access: Access, say: Report, report: Watch) -> Iterator[Flows]:
    """Resume the flows that `copy_source` has synced. Raises CheckFailed if that is not possible."""
    again = Remedy.MIGRATE(access.inventory.stack, when="to copy everything again")
    flows = _left(record.source, access, say, report)
    if flows is None:
        raise CheckFailed("what an earlier run has copied is not complete any more", again)
    try:
        if not flows.open():
            raise CheckFailed("nothing was copied yet", again)
        require_limits(access, say, flows.source_bytes())
        flows.copy()
        yield flows
    except StartAgain as error:
        raise CheckFailed(error, again) from None
    finally:
        flows.close()


def foresee_stack_problems(source: Source, access: Access) -> Iterator[str | Message]:
    """Why `run` would refuse a stack as it is now."""
    stack = access.inventory.stack
    if (record := read_record(stack)) and record.state == "moved":
        yield has_taken_over(record, stack)
        return
    try:
        shards = find_targets(access)
        _require_other_servers(source, access, shards)
        require_same_time(source, stack_as_source(access))
        if not _is_closed_for(access, source):
            require_empty(access, shards)
    except ToolkitError as error:
        yield str(error)


def _require_movable(source: Source, access: Access, say: Report) -> None:
    """Run the checks that are possible before the copy. `plan` runs the same ones (obstacles.py)."""
    _require_other_servers(source, access, _present_targets(access, say))
    require_same_time(source, stack_as_source(access), report=say)
    engine = access.inventory.engine
    require_no_obstacle(source, engine.name, engine.version, stack_as_source(access))
    if source.engine == engine.name and source.version_number > version_key(engine.version):
        say(f"the stack has {engine.name} {engine.version}, and lacks the newer commands of the source's {source.version}")


def _require_other_servers(source: Source, access: Access, shards: TargetShards) -> None:
    """Raises UsageError when the source is the stack itself, under whatever address: it would be emptied."""
    targets = connect(access, shards)
    try:
        own = {target.info("server").get("run_id") for target in targets.values()}
    finally:
        disconnect(targets)
    for server in source.primaries:
        with SourceConnection(server, source.login) as connection:
            if connection.info("server").get("run_id", "") in own:
                raise UsageError(
                    f"{server} is a server of stack {access.inventory.stack} itself; name another stack with --stack"
                )


def has_taken_over(record: Record, stack: str) -> Message:
    return advised(
        f"stack {stack} has taken over from {record.source.primaries[0]} already",
        Remedy.CONFIRM_MIGRATION(stack, when="to end that"),
        Remedy.MIGRATE_BACK(stack, when="to return"),
        Remedy.ABANDON_MIGRATION(
            stack, when="if the stack has lost its data since then, and applications shall write to the source again"
        ),
    )


def _begin(source: Source, access: Access, replace: bool, again: bool, say: Report, report: Watch) -> Flows:
    """Open the flows that an earlier run has left, or new ones."""
    if not again and (flows := _left(source, access, say, report)):
        try:
            if flows.open():
                # its replicas may have changed
                write_record(access.inventory.stack, Record(source, is_mirrored=bool(flows.mirror)))
                say("going on where an earlier run stopped")
                return flows
        except StartAgain as error:
            say(f"starting again: {error!s}")
        flows.close()
    stack = access.inventory.stack
    has_begun = _is_closed_for(access, source)
    may_empty = replace or has_begun
    if not may_empty:
        require_empty(access, _present_targets(access, say))
    relays, mirror = _connect(source, access, say, report)
    require_room(access, _present_targets(access, say), [relay.server for relay in relays])
    if mirror and (uncopied := mirror.uncopied_indexes):
        _require_indexes(access, _present_targets(access, say), uncopied)
    require_faithful_copies(access.inventory, [relay.server for relay in relays if relay.has_modules()])
    say(f"closing stack {stack} to applications, and emptying it")

    def last_look() -> None:
        """Check again that the stack is empty: applications could write until it was closed."""
        if not may_empty:
            require_empty(access, _present_targets(access, say))

    try:
        close_nodes(access, Containers(access.inventory), access.inventory.data_nodes, source.name, last_look)
    except BaseException:
        if not has_begun:
            forget_everything(stack)
        raise
    empty(access, _present_targets(access, say))
    flows = Flows(relays, stack_as_target(access), say, report, mirror)
    flows.open()
    return flows


def _require_indexes(access: Access, shards: TargetShards, names: Set[bytes]) -> None:
    targets = connect(access, shards)
    try:
        missing = {name for target in targets.values() for name in names - index_names(target.ask)}
    finally:
        disconnect(targets)
    if missing:
        raise CheckFailed(
            f"the source does not tell enough about the Search indexes {shown(missing)} to copy them. Nothing was changed; "
            f"create them with FT.CREATE on every primary of stack {access.inventory.stack}, then run the command again"
        )


def require_limits(access: Access, say: Report, coming_bytes: int = 0) -> None:
    """Raise CheckFailed if the copy exceeds the memory limit that applies once the stack opens: the source may have grown.

    `coming_bytes` is the expected total of all primaries after catching up.
    """
    primaries = _present_targets(access, say).primaries

    def find_problem(link: Link) -> str | None:
        data_bytes = data_memory_bytes(info_fields(text(link.ask("INFO", "memory"))))
        return read_capacity(link, access.inventory).memory_problem(max(data_bytes, coming_bytes / len(primaries)))

    with Fleet(access, [access.inventory.node(name) for name in primaries]) as fleet:
        problems = fleet.each(find_problem)
    for name, problem in problems.items():
        if isinstance(problem, ToolkitError):
            raise problem
        if problem:
            raise CheckFailed(
                f"{name} {problem}", Remedy.UP(access.inventory.stack, first="raise memory.maxmemory", then="this command again")
            )


def _present_targets(access: Access, say: Report) -> TargetShards:
    """The primaries of the stack; waits while a failover lasts."""
    deadline, said = Deadline("the primaries of the stack", FAILOVER_SECONDS, POLL_SECONDS), False
    while True:
        try:
            return find_targets(access)
        except Unreachable as error:
            if not said:
                say(f"retrying: {error!s}")
            said = True
            if not deadline.pause(error):
                raise


def _connect(source: Source, access: Access, say: Report, report: Watch) -> tuple[list[Relay], Mirror | None]:
    """Start relays and wait for their sync. Falls back to a mirror if the source refuses replication."""
    stack, engine = access.inventory.stack, relay_engine(source, access.inventory.temporary_engine)
    forget_everything(stack)

    def connect(feed: Source, is_mirrored: bool) -> list[Relay]:
        relays = start_relays(stack, TO_STACK, engine, feed)
        write_record(stack, Record(source, is_mirrored=is_mirrored))
        _await_copies(relays, report)
        return relays

    say("connecting to the source as a replica")
    try:
        return connect(source, is_mirrored=False), None
    except ReplicationRefused as error:
        say(f"{error!s}\nreading its keys instead, and each one again when the source reports that it has changed")
    mirror = open_mirror(stack, engine, source)
    mirror.await_complete(lambda keys: report(Status("reading the keys of the source", keys=keys)))
    return connect(mirror.source, is_mirrored=True), mirror


def _left(source: Source, access: Access, say: Report, report: Watch) -> Flows | None:
    """The flows of an earlier run from this source; None unless its relays still run and the stack has stayed closed."""
    stack = access.inventory.stack
    record, relays = read_record(stack), find_relays(stack, TO_STACK)
    if record is None or record.state != "copying" or not _is_from(record, source):
        return None
    if len(relays) != (1 if record.is_mirrored else len(source.primaries)) or not _is_closed_for(access, source):
        return None
    if record.is_mirrored and not find_relays(stack, MIRROR):
        return None
    try:
        _await_copies(relays, report)
    except CheckFailed:  # perhaps a changed password; any other cause recurs with new relays
        return None
    # A new mirror process rewrites every key, more than a relay buffers, so the flows must follow while it does.
    mirror = open_mirror(stack, relay_engine(source, access.inventory.temporary_engine), source) if record.is_mirrored else None
    return Flows(relays, stack_as_target(access), say, report, mirror)


def _is_from(record: Record, source: Source) -> bool:
    return {*record.source.primaries} == {*source.primaries}


def _await_copies(relays: Sequence[Relay], report: Watch) -> None:
    for relay in relays:
        relay.await_copy(lambda received, expected: report(Status("receiving the data of the source", received, expected)))


def _is_closed_for(access: Access, source: Source) -> bool:
    """Whether only this migration has written to the stack since it was empty."""
    return closed_purposes(access, observe_stack(access)) == {source.name}
