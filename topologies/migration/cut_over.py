"""Cut-over and its reversal: pause writes, apply the last changes, and open the other side."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, HoldsData, ToolkitError
from topologies.health.observing.observation import observe_stack
from topologies.migration.copy_and_follow import require_limits, resumed
from topologies.migration.obstacles import require_no_obstacle, require_same_time
from topologies.migration.record import Record, prepared_record, read_record, refuse_during_return, write_record
from topologies.migration.relay import FROM_STACK, MIRROR, TO_STACK, forget_everything, remove_relays, start_relays, stop_relays
from topologies.migration.release import open_source, present_source, writable_source
from topologies.migration.return_risk import find_return_risk, require_same_data
from topologies.migration.source import Source, no_return_to
from topologies.migration.source_flows import Flows, Status, Watch, now_ms, remove_checkpoints
from topologies.migration.source_memory import raised_limits, require_room
from topologies.migration.source_writes import SourceWrites, source_writes
from topologies.migration.target import Target, stack_as_source, stack_as_target
from topologies.operations.converge.closed_nodes import (
    close_next_starts,
    close_nodes,
    mark_running_nodes,
    open_nodes,
    prepared_mark,
    reopen_nodes,
    telling_what_stays_closed,
)
from topologies.remedies import Blank, Remedy
from topologies.servers.closed_for_restore import CHECK, is_for_migration
from topologies.stack.inventory import Access
from topologies.stack.lock import MIGRATION
from topologies.stack.stack import locks_of
from topologies.util.progress import Report

REACH_SECONDS = 5.0
"""Timeout for the last changes. When it expires, the switch is undone and writes resume on the old side."""
MOST_SURPLUS = 0.1
"""Maximum fraction of the source's keys that may be missing from the stack. A return deletes them at the source."""
WATCH_SECONDS = 5.0
"""How long to watch for writes on a source that cannot refuse them."""


@dataclass(frozen=True)
class Switch:
    """Timings and counts of a switch.

    `seconds` is the length of the write pause. `reached` and `compared` are the seconds into it at which the last changes had
    arrived and had been compared.
    """

    seconds: float
    reached: float
    compared: float
    keys: int
    """Keys compared before the pause."""
    last_keys: int
    """Keys compared during the pause."""
    keys_left_out: int = 0
    fields_left_out: int = 0
    """Upper bounds on the keys and hash fields that were copied but not compared, because they were about to expire."""
    notes: tuple[str, ...] = ()
    """What of the data of modules was not checked, or differs."""


@dataclass(frozen=True)
class Steps:
    """The steps that run during the write pause. Their reads and connections are prepared beforehand."""

    refuse_writes: Callable[[], None]
    open_target: Callable[[], None]
    before_pause: Callable[[], None] = lambda: None


@dataclass(frozen=True)
class Turn:
    """The direction-specific parts of a switch. `prepare` runs just before the pause, `undo` if the switch is aborted."""

    prepare: Callable[[], AbstractContextManager[Steps]]
    undo: Callable[[], None]


def cut_over(
    access: Access, are_stopped: bool, say: Report, report: Watch, before_last_changes: Callable[[], None] = lambda: None
) -> Switch | None:
    """Open the stack instead of the source. Until the source refuses writes, every failure leaves it as it was.

    `are_stopped`: the applications do not write any more, so the source, which may be unable to, need not refuse anything.
    `before_last_changes` runs when all keys are compared, while the source still takes writes.

    Returns None when an earlier run had moved the writes already, and only the stack had to be opened.
    """
    stack = access.inventory.stack
    with locks_of(access).hold(MIGRATION):
        record = _require_record(stack)
        refuse_during_return(record, stack)
        if record.state == "moved":
            open_stack(access, record)
            return None
        with ExitStack() as resources:
            flows = resources.enter_context(resumed(record, access, say, report))
            source = _with_present_replicas(record.source)
            writes = resources.enter_context(source_writes(source, are_stopped, _followed(flows, source)))
            record = replace(record, source=writes.identified(source))
            require_same_time(record.source, stack_as_source(access))
            # After a cut-over that was killed, users may be refused already, and others new.
            refused = record.with_writers(writes.read_writers()) if record.users else record.with_users(writes.read_users())
            containers, nodes = Containers(access.inventory), access.inventory.data_nodes

            is_restricted = False

            def restrict() -> None:
                nonlocal is_restricted
                is_restricted = True  # first, because a reply may get lost
                is_restricted = writes.refuse_unpausable()

            @contextmanager
            def prepare() -> Iterator[Steps]:
                before_last_changes()
                _require_same_shards(source, present_source(source, source.login))
                require_limits(access, say)
                write_record(stack, refused)
                # so that application writes are not discardable
                close_next_starts(containers, nodes, f"{CHECK}{record.source.name}")
                primaries = [access.inventory.node(name) for name in flows.shards]  # the others follow
                with (
                    prepared_record(stack, refused.with_state("moved")) as note_move,
                    prepared_mark(access, primaries, None) as open_primaries,
                ):

                    def open_target() -> None:
                        note_move()  # before applications can write there: nothing may empty it then
                        try:
                            open_primaries()
                        except ToolkitError:  # a replica has taken over since then
                            mark_running_nodes(access, [access.inventory.node(name) for name in flows.shards], None)

                    yield Steps(writes.refuse, open_target, restrict)

            def undo() -> None:
                close_next_starts(containers, nodes, record.source.name)
                if is_restricted:
                    writes.allow(refused.users)
                write_record(stack, record)

            result = _switch(flows, record.source, writes, Turn(prepare, undo), say)
            writes.keep_refusing(stack, say)
            for replica in () if are_stopped else writes.left_out(record.source):
                say(f"the source's replica {replica} was not reached from here: it accepts writes if it is ever promoted")
        open_stack(access, record)
        return result


def go_back(access: Access, discard: bool, say: Report, report: Watch) -> Switch | None:
    """Copy the data of the stack back to the source, and let applications write there again. The stack is closed then.

    Returns None when an earlier run had moved the writes already, and only the source had to be opened. Raises HoldsData when
    others can have written to the source since the cut-over, unless `discard`.
    """
    stack = access.inventory.stack
    with locks_of(access).hold(MIGRATION), telling_what_stays_closed(access, say):
        record = _require_record(stack)
        source = record.source
        if record.state == "copying":
            raise CheckFailed(
                f"the applications are still at {source.primaries[0]}",
                Remedy.ABANDON_MIGRATION(stack, when="to give the copy up"),
            )
        if problem := no_return_to(source.engine, source.version):
            raise CheckFailed(f"{problem}. Nothing was changed")
        if discard and record.state == "moved":
            require_same_data(stack_as_source(access), source)
        with source_writes(source, are_stopped=not record.users) as old:
            result = None
            if record.state != "returned":
                if not discard and (risk := find_return_risk(access, source, old)):
                    raise HoldsData(
                        f"{risk}: what only {source.primaries[0]} holds would be lost. Nothing was changed",
                        Remedy.ABANDON_MIGRATION(stack, when="to end the migration and leave both as they are"),
                        Remedy.MIGRATE_BACK_WITH_LOSS(stack, when="to return all the same", gives_up="that data"),
                    )
                present = stack_as_source(access)
                require_same_time(source, present)
                require_no_obstacle(present, source.engine, source.version, source)
                limits = require_room(present, present_source(source, source.login), record, may_evict=discard)
                open_stack(access, record)
                with raised_limits(stack, _refuse_again(stack, record, old), limits, say) as record:
                    result = _copy_back(access, record, old, discard, say, report)
            open_source(stack, record, old)
            close_nodes(access, Containers(access.inventory), access.inventory.data_nodes, source.name)
            forget_everything(stack)
            return result


def confirm(access: Access) -> None:
    """End a migration after its cut-over: forget the source and its login."""
    stack = access.inventory.stack
    with locks_of(access).hold(MIGRATION):
        record = _require_record(stack)
        refuse_during_return(record, stack)
        if record.state != "moved":
            raise CheckFailed(f"stack {stack} has not taken over yet", Remedy.CUT_OVER(stack))
        open_stack(access, record)
        forget_everything(stack)


def _refuse_again(stack: str, record: Record, old: SourceWrites) -> Record:
    """Block writes to the source while it is overwritten, and record the users' latest rules for restoring them."""
    writers = old.read_writers()
    if any(writers.values()):
        record = record.with_writers(writers)
        write_record(stack, record)
        old.refuse()
    return record


def _copy_back(access: Access, record: Record, old: SourceWrites, discard: bool, say: Report, report: Watch) -> Switch:
    stack = access.inventory.stack
    containers, nodes = Containers(access.inventory), access.inventory.data_nodes
    closed_for = f"{CHECK}{record.source.name}"  # the stack's data must not count as given up until the source is open
    with ExitStack() as resources:
        target = resources.enter_context(writable_source(record, old))
        present = stack_as_source(access)
        say("connecting to the stack as a replica")
        resources.callback(stop_relays, stack, FROM_STACK)
        relays = start_relays(stack, FROM_STACK, access.inventory.temporary_engine, present)
        for relay in relays:
            relay.await_copy(lambda received, expected: report(Status("receiving the data of the stack", received, expected)))
        remove_checkpoints(target, len(relays))
        resources.enter_context(_no_checkpoints_after_failure(target, len(relays)))
        flows = Flows(relays, target, say, report)
        resources.callback(flows.close)
        flows.open()
        if not discard:
            _require_hardly_anything_lost(flows, record, stack)
        flows.remove_surplus()  # else a change would build on a key that applications have deleted from the stack
        flows.copy()
        flows.remove_surplus()  # keys that expired in the stack meanwhile

        @contextmanager
        def prepare() -> Iterator[Steps]:
            close_next_starts(containers, nodes, closed_for)
            with (
                prepared_record(stack, record.with_state("returned")) as note_return,
                prepared_mark(access, nodes, closed_for) as close_stack,
            ):

                def open_source_again() -> None:
                    note_return()
                    flows.remove_checkpoints()
                    old.allow(record.users)

                yield Steps(close_stack, open_source_again)

        with source_writes(present, expected=_followed(flows, present)) as writes:
            return _switch(flows, present, writes, Turn(prepare, undo=lambda: reopen_nodes(access, containers, nodes)), say)


def _with_present_replicas(source: Source) -> Source:
    """Add the replicas that have joined the source since the copy; they must refuse writes too."""
    present, known = present_source(source, source.login), {str(server) for server in source.servers}
    _require_same_shards(source, present)
    added = (server for server in present.servers if not server.is_primary and str(server) not in known)
    return replace(source, servers=(*source.servers, *added))


def _require_same_shards(source: Source, present: Source) -> None:
    """Raises CheckFailed after a reshard of the source: to a relay, keys that move to a new shard look deleted."""
    if {server.slots for server in source.primaries} != {server.slots for server in present.primaries}:
        raise CheckFailed("slots of the source have moved since the copy", Remedy.MIGRATE(when="to copy everything again"))


def _followed(flows: Flows, source: Source) -> list[dict[str, str]]:
    """The INFO fields that identify each primary that the flows copy from."""
    if flows.mirror:
        return [{"role": "master", **({"run_id": server.run_id} if server.run_id else {})} for server in source.primaries]
    return [{"role": "master", "master_replid": history} for history in flows.histories()]


@contextmanager
def _no_checkpoints_after_failure(source: Target, flows: int) -> Iterator[None]:
    """On failure, remove our checkpoint keys from the source, so that the next return starts from scratch."""
    try:
        yield
    except BaseException:
        with suppress(ToolkitError):  # opening the source later removes them too
            remove_checkpoints(source, flows)
        raise


def _require_hardly_anything_lost(flows: Flows, record: Record, stack: str) -> None:
    """Raises HoldsData when many keys are at the source alone: the stack has probably lost them, with a shard or its volumes."""
    surplus, total = flows.count_surplus()
    if surplus <= MOST_SURPLUS * total:
        return
    flows.close()
    remove_relays(stack, FROM_STACK)  # nothing was changed, so nothing was interrupted either
    raise HoldsData(
        f"{surplus:,} of {total:,} keys are at {record.source.primaries[0]}, but not in stack {stack}. They were kept. If "
        "applications have deleted them, --accept-loss deletes them there, too",
        Remedy.DELETE_DATA(
            stack, when="if the stack has lost them, and applications shall write to the source again", gives_up="the stack"
        ),
    )


def _switch(flows: Flows, source: Source, writes: SourceWrites, turn: Turn, say: Report) -> Switch:
    """Compare all keys, pause writes, apply and compare the last changes, and open the other side."""

    def present_offsets() -> Sequence[int]:
        return [flows.mirror.settle(REACH_SECONDS)] if flows.mirror else writes.offsets()

    if flows.mirror:
        flows.mirror.settle()
    flows.check_against(source)
    flows.compare()
    if flows.mirror:
        flows.mirror.require_notifications()
    notes = flows.module_notes(source)
    with ExitStack() as resources:
        try:
            steps = resources.enter_context(turn.prepare())
            compared_keys = flows.compare(until_few=True).keys
            steps.before_pause()
            say("writes pause")
            began = time.monotonic()
            writes.pause()
            flows.reach(offsets := present_offsets(), REACH_SECONDS)
            reached = time.monotonic() - began
            if writes.are_stopped:
                say(f"looking for {WATCH_SECONDS:g} s whether applications still write")
                if flows.notice_writes(WATCH_SECONDS, present_offsets):
                    raise CheckFailed("applications still write to the source: stop them, and run the same command again")
            flows.require_all_keys(writes)
            flows.correct_relays()
            with flows.standing_still() if writes.are_stopped else nullcontext():  # else nothing stops keys from expiring
                last_keys = flows.compare_changed()
            compared, left_out = time.monotonic() - began, flows.compared.left_out(now_ms())
        except BaseException:  # also when a terminal is gone, and nothing can be printed any more
            writes.resume()
            turn.undo()
            raise
        # From here on, another run of the same command completes what this one cannot.
        steps.refuse_writes()
        if (latest := present_offsets()) != offsets:  # the pause may have expired, letting more writes through
            flows.reach(latest, REACH_SECONDS)
        steps.open_target()
        seconds = time.monotonic() - began
        writes.resume()
        writes.disconnect_clients(say)
        return Switch(seconds, reached, compared, compared_keys, last_keys, *left_out, notes)


def _require_record(stack: str) -> Record:
    record = read_record(stack)
    if record is None:
        raise CheckFailed(
            f"there is no migration into stack {stack}", Remedy.MIGRATE(stack, "--from", Blank("URL"), when="to begin one")
        )
    return record


def open_stack(access: Access, record: Record) -> None:
    """Finish a cut-over: open the stack permanently, and stop the relays. Idempotent.

    Raises Busy while a backup is restored into the stack.
    """
    observation = observe_stack(access)
    if not all(is_for_migration(node.closed_for) for node in observation.closed_nodes):
        observation.require_open("the migration")
    remove_checkpoints(stack_as_target(access), len(record.source.primaries))
    containers, nodes = Containers(access.inventory), access.inventory.data_nodes
    try:
        open_nodes(access, containers, nodes)
    except ToolkitError:
        reopen_nodes(access, containers, nodes)  # the others serve applications already, and have to after their next start
        raise
    for purpose in (TO_STACK, FROM_STACK):
        stop_relays(access.inventory.stack, purpose)
    remove_relays(access.inventory.stack, MIRROR)
