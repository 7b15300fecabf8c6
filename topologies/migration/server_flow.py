"""Brings the keys of one server of the source, and every later change, to the target, in the order in which they happened.

The relay of that server tells at which offset of the stream of changes it had read a key. The key is written exactly there: after
the changes before that offset, which it has already, and before those that follow. So keys are copied while they change, and a
change is neither lost nor made twice.
"""

import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence, Set
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from itertools import accumulate, islice
from pathlib import Path
from typing import Any

from topologies.backup.restore.compatibility import reading_problem
from topologies.data.copy.key_values import READ_VALUES, KeyValues
from topologies.data.copy.module_state import copy_search, read_search, search_problem
from topologies.data.copy.snapshot_requirements import read_libraries, server_fields
from topologies.data.copy.target_shards import TargetShards
from topologies.data.log_commands import Key, by_database
from topologies.data.scratch_server import ScratchConnection
from topologies.errors import CheckFailed, Unreachable
from topologies.migration.relay import FREEZE_MS, Position, Relay, position
from topologies.migration.router import Router, StartAgain
from topologies.migration.shard_writer import Checkpoint, ShardWriter, checkpoint_names, oldest
from topologies.migration.source import engine_in
from topologies.migration.stream_commands import EXPIRIES, FLUSHES, is_change, key_positions
from topologies.migration.target import Target
from topologies.servers.replication_stream import Command, ReplicationStream, StreamGap
from topologies.servers.replies import info_fields, keys_by_database
from topologies.servers.resp import packed
from topologies.servers.server_connection import Refused
from topologies.spec.engine_versions import version_key
from topologies.spec.modules import search, time_series
from topologies.stack.inventory import database_limit
from topologies.util.waiting import Deadline

AS_COMMANDS = (Path(__file__).parent / "pack_as_commands.lua").read_bytes()
FIRST_WITH_FUNCTIONS = (7, 0)
COMMIT_BYTES = 1 << 20
"""More changes are written before others are read."""
SCAN_COUNT = 10_000
READ_BYTES = 2 << 20
WHOLE = 1 << 40
"""Neither relay nor target has clients that would wait: they work in large steps, and every key is copied as a whole."""
STALE_KEYS, FAMILIES = 2000, 200
"""Stale keys, and families of time series, that are copied at the same time."""
CHECKPOINT_SECONDS = 1.0
"""How often each primary of the target stores a checkpoint, also when there is nothing for it."""
IDLE_SECONDS = 0.005
"""A short wait makes larger transactions, which cost both sides less."""
SILENCE_SECONDS = 30.0
"""Longest wait for changes that the relay has already."""
NEVER_EXPIRES, CLOCK_ERROR_MS = -1, 2000
"""Reply of PTTL; and how much the clocks of source and target may differ."""


@dataclass
class FlowProgress:
    """What a flow has done. `keys` and `size` count what was copied, `total` all keys at the beginning."""

    total: int = 0
    keys: int = 0
    size: int = 0
    changes: int = 0
    lag: int = 0
    """Bytes of changes that the relay had and the target had not, when somebody last asked."""
    repeated: int = 0
    """Keys that were copied again, because a change of theirs could not be passed on as it was."""


class Flow:
    """The way from one relay to all primaries of the target. One thread at a time may use it."""

    def __init__(self, relay: Relay, target: Target, is_only: bool) -> None:
        self.relay, self.progress = relay, FlowProgress()
        self.openings = 0
        """How often it was opened. What was compared before does not count any more."""
        self._target, self._is_only = target, is_only
        self._resources = ExitStack()
        self._checkpoint_at = 0.0
        self._has_series = False

    # ---- begin and end --------------------------------------------------------------------------------------------------

    def open(self, shards: TargetShards) -> bool:
        """Connect, and go on where the target is; returns False when nothing was copied yet.

        Raises StartAgain when that is not possible any more.
        """
        self.close()
        self.openings += 1
        self._shards = shards
        self._control = self.relay.connect()
        self._resources.callback(self._control.close)
        self._control.ask("CLIENT", "UNPAUSE")
        inventory = self._target.access.inventory
        engine, self._databases = inventory.engine, database_limit(inventory.topology, inventory.parameters)
        self._is_readable = not reading_problem(engine_in(server_fields(self._control)), (engine.name, engine.version))
        self._has_series = time_series.has_time_series(self._control.ask)
        names = checkpoint_names(shards, self.relay.number)
        self._writers = {name: ShardWriter(self._target, name, names[name]) for name in shards.primaries}
        for writer in self._writers.values():
            self._resources.callback(writer.close)
            if self._target.is_stack:
                writer.ensure_ours()
        self._router = Router(shards, key_positions(self._control.ask("COMMAND")), self._ask_keys)
        checkpoints = {name: checkpoint for name, writer in self._writers.items() if (checkpoint := writer.read_checkpoint())}
        if checkpoints and len(checkpoints) < len(self._writers):
            raise StartAgain("the target is incomplete")
        self._checkpoint = oldest(checkpoints) if checkpoints else self._first_checkpoint()
        try:
            self._stream = ReplicationStream(
                self.relay.address, self.relay.password, self._checkpoint.replication_id, self._checkpoint.offset
            )
        except StreamGap as error:
            raise StartAgain(str(error)) from None
        self._resources.callback(self._stream.close)
        self._router.database = self._checkpoint.database
        for name, writer in self._writers.items():
            writer.checkpoint_offset = checkpoints[name].offset if checkpoints else 0
            self._router.stale |= writer.read_stale()
        self._router.is_copied = self._checkpoint.copying is None
        self.progress.total = sum(self._keys_by_database().values())
        if not checkpoints:
            self._commit(everywhere=True)
        return bool(checkpoints)

    def close(self) -> None:
        self._resources.close()

    def _first_checkpoint(self) -> Checkpoint:
        now = self.position()
        return Checkpoint(now.replication_id, now.offset, now.database)

    # ---- the copy -------------------------------------------------------------------------------------------------------

    def copy(self) -> None:
        """Copy all keys that were not copied yet."""
        self._synchronise_functions()
        if self._checkpoint.step == 0:  # before the keys, which are then indexed as they come
            self.copy_search(read_search(self.relay.server, self.acknowledge))
        while self._checkpoint.copying is not None:
            self._checkpoint = self._copy_step(self._checkpoint.copying, self._checkpoint.cursor)
        self._commit(everywhere=True)
        self._router.is_copied = True

    def _copy_step(self, database: int, cursor: str) -> Checkpoint:
        """Copy what one step of SCAN finds; returns the checkpoint with the next one.

        The target writes these keys while the relay reads the next ones. A commit waits for them before it stores a checkpoint.
        """
        self._control.send("SELECT", database)
        self._control.send("SCAN", cursor, "COUNT", SCAN_COUNT)
        self._control.receive()
        following, found = self._control.receive()
        stale = self._router.stale
        keys = [key for key in found if (database, key) not in stale] if stale else found
        self._bring(database, keys)
        self.progress.keys += len(keys)
        copying: int | None = database
        if following == b"0":
            copying = next((number for number in self._keys_by_database() if number > database), None)
        return replace(self._checkpoint, step=self._checkpoint.step + 1, copying=copying, cursor=following.decode())

    def _bring(self, database: int, keys: Sequence[bytes], again: bool = False) -> None:
        """Copy keys as the relay has them at some offset, which the stream then has reached; those copied `again` may be gone.

        A family of time series is copied as a whole and at one offset, also when only one member was asked for.
        """
        families = self._families(database, keys)
        members = {key for family in families for key in family}
        self._bring_keys(database, [key for key in keys if key not in members] if members else keys, again)
        if self._shards.owners and (problem := time_series.slot_problem(families)):
            raise CheckFailed(problem)
        while families:
            sizes = self._control.ask_all([("MEMORY", "USAGE", family[0]) for family in families[:FAMILIES]])
            count = max(1, sum(total <= READ_BYTES for total in accumulate(size or 0 for size in sizes)))
            self._bring_keys(database, [key for family in families[:count] for key in family], again, WHOLE)
            del families[:count]

    def _families(self, database: int, keys: Sequence[bytes]) -> list[time_series.Family]:
        if not (self._has_series and keys):
            return []
        self._control.ask("SELECT", database)
        return time_series.families_of(self._control.ask, keys)

    def _former_relatives(self, database: int, keys: Sequence[bytes]) -> set[bytes]:
        """The families of keys as the target knows them: a series may have written to its destinations before it was deleted."""
        found: set[bytes] = set()
        for shard, names in self.split(keys).items() if self._has_series else ():
            writer = self._writers[shard]
            self._router.mark_stale(writer.finish())
            writer.ask("SELECT", database)
            if time_series.has_time_series(writer.ask):
                found.update(key for family in time_series.families_of(writer.ask, names) for key in family)
        return found

    def _bring_keys(self, database: int, keys: Sequence[bytes], again: bool, most_bytes: int = READ_BYTES) -> None:
        left, most = self.split(keys), SCAN_COUNT
        script = READ_VALUES if self._is_readable else AS_COMMANDS
        while left:
            self._require_database(database)
            self._control.ask("SELECT", database)
            at, replies = position(
                self._control, *(("EVAL_RO", script, 0, most_bytes, WHOLE, *names[:most]) for names in left.values())
            )
            self._advance(at.offset)
            self._commit()
            written = {
                shard: self._write(shard, database, names, reply, again)
                for (shard, names), reply in zip(left.items(), replies, strict=True)
            }
            left = {shard: rest for shard, names in left.items() if (rest := names[written[shard] :])}
            most = 2 * max(written.values())  # large values fill a reply early, and the other names would be sent in vain

    def _write(self, shard: str, database: int, names: list[bytes], reply: list[Any], again: bool) -> int:
        """Write what the relay has read of these keys; returns of how many."""
        if self._is_readable:
            values = KeyValues.of(names, reply)
            commands = values.write_commands()
            wire, count, handled = b"".join(commands), len(commands), len(values.keys)
        else:
            wire, count, handled = reply
        writer, done = self._writers[shard], names[:handled]
        if again:
            writer.copy(database, b"".join(packed("DEL", name) for name in done), len(done))
            writer.add_fresh((database, name) for name in done)
            self._router.stale -= {(database, name) for name in done}
        if count:
            writer.copy(database, wire, count)
            self.progress.size += len(wire)
        return handled

    def _keys_by_database(self) -> dict[int, int]:
        return keys_by_database(info_fields(bytes(self._control.ask("INFO", "keyspace")).decode()))

    # ---- changes --------------------------------------------------------------------------------------------------------

    def follow(self, wait: bool = True) -> None:
        """Pass on the changes that have come, and copy stale keys. With `wait`, lets a few more come first."""
        if wait:
            time.sleep(IDLE_SECONDS)
        until = time.monotonic() + IDLE_SECONDS
        while (left := until - time.monotonic()) > 0 and (found := self._stream.next(left)) is not None:
            self._take(*found)
        for database, names in by_database(islice(self._router.stale, STALE_KEYS)).items():
            self._bring(database, [*{*names, *self._former_relatives(database, names)}], again=True)
            self.progress.repeated += len(names)
        self._commit()

    def reach(self, offset: int, seconds: float = SILENCE_SECONDS) -> None:
        """Pass on every change up to an offset of the source, and leave no key stale."""
        deadline = Deadline(f"the changes of the source up to {offset:,}", seconds)
        while self._stream.offset < offset or self._router.stale or not self._confirm():
            self.follow(wait=False)
            if not deadline.left:
                raise Unreachable(deadline.timeout_message)

    def _confirm(self) -> bool:
        """Wait for all answers of the target; returns False when keys are stale then."""
        self._commit(everywhere=True)
        for writer in self._writers.values():
            self._router.mark_stale(writer.finish())
        return not self._router.stale

    @property
    def stale(self) -> int:
        return len(self._router.stale)

    def lag_bytes(self) -> int:
        """How much the target is behind the relay."""
        self.progress.lag = max(0, self.position().offset - self._stream.offset)
        return self.progress.lag

    def position(self) -> Position:
        """Where the relay is."""
        return position(self._control)[0]

    def _advance(self, offset: int) -> None:
        """Take the changes up to an offset, which the relay has reached already."""
        while self._stream.offset < offset:
            found = self._stream.next(SILENCE_SECONDS)
            if found is None:
                raise Unreachable("the relay does not send its changes")
            self._take(*found)
            if self._size() > COMMIT_BYTES and self._stream.offset < offset:
                self._commit()
        if self._stream.offset != offset:
            raise StartAgain("the stream of changes and the relay disagree about their position")

    def _take(self, command: Command, wire: bytes) -> None:
        name = command[0].upper()
        self.progress.changes += 1
        if name == b"SELECT":
            self._require_database(int(command[1]))
        if name == b"SWAPDB":
            self._require_database(max(int(command[1]), int(command[2])))
        if name == b"FUNCTION":
            self._synchronise_functions()
            return
        if b"FT." in name and (definition := search.for_any_server(command)):
            self._define(definition, self._stream.offset - len(wire))
            return
        if name in FLUSHES and not self._is_only:
            raise StartAgain("a server of the source was emptied")
        for shard, commands in self._router.route(command, wire):
            writer = self._writers[shard]
            if self._stream.offset > writer.checkpoint_offset:
                writer.add(self._router.database, commands)

    def _require_database(self, number: int) -> None:
        """A server that refuses SELECT would write the commands after it to another database."""
        if number >= self._databases:
            raise StartAgain(f"the source has begun to use database {number}")

    def _size(self) -> int:
        return sum(writer.size for writer in self._writers.values())

    def _ask_keys(self, command: Command) -> list[bytes]:
        try:
            return list(self._control.ask("COMMAND", "GETKEYS", *command))
        except Refused as error:
            raise CheckFailed(f"the source sent {command[0].decode(errors='replace')}, whose keys are unknown: {error}") from None

    def _synchronise_functions(self) -> None:
        """Function libraries belong to every shard, and are replaced as a whole."""
        if version_key(self._target.access.inventory.engine.version) < FIRST_WITH_FUNCTIONS:
            return
        commands = [
            packed("FUNCTION", "FLUSH"), *(packed("FUNCTION", "LOAD", code) for _, code, _ in read_libraries(self._control))
        ]  # fmt: skip
        for writer in self._writers.values():
            writer.copy(0, b"".join(commands), len(commands))

    def copy_search(self, definitions: search.Definitions) -> list[str]:
        """Give the target the definitions of Search that it lacks; returns how its own differ."""
        if definitions == search.Definitions():
            return []
        self._confirm()
        self._require_search(bool(definitions.indexes))
        return copy_search(definitions, self._writers)

    def _define(self, command: Command, before: int) -> None:
        """Pass a definition of Search on to every shard, after the changes up to the offset `before` it.

        No checkpoint is stored with it, so it may come again after an interruption. A repeated sequence of them ends the same.
        """
        self._commit(offset=before)
        for writer in self._writers.values():
            self._router.mark_stale(writer.finish())
        self._require_search(b"CREATE" in command[0])
        for name, writer in self._writers.items():
            try:
                writer.ask("SELECT", 0)
                writer.ask(*command)
            except Refused as error:
                if not search.is_outdated(str(error)):
                    raise StartAgain(f"{name} refuses {command[0].decode()}, which the source has run: {error}") from None

    def _require_search(self, has_indexes: bool) -> None:
        if has_indexes and (problem := search_problem(self._target.access.inventory, self._writers)):
            raise StartAgain(f"the source has a Search index, and {problem}")

    def _commit(self, everywhere: bool = False, offset: int | None = None) -> None:
        """Write what was collected; now and then, or `everywhere`, also how far shards are for which there was nothing."""
        now = time.monotonic()
        everywhere = everywhere or now - self._checkpoint_at > CHECKPOINT_SECONDS
        self._checkpoint_at = now if everywhere else self._checkpoint_at
        reached = Position(self._stream.replication_id, self._stream.offset if offset is None else offset, self._router.database)
        self._checkpoint = replace(self._checkpoint, **asdict(reached))
        stale: dict[str, list[Key]] = defaultdict(list)
        for key in self._router.newly_stale:
            stale[self._router.shard_of(key[1])].append(key)
        self._router.newly_stale = []
        for name, writer in self._writers.items():
            writer.add_stale(stale[name])
            if (writer.size or everywhere) and reached.offset >= writer.checkpoint_offset:
                self._router.mark_stale(writer.commit(self._checkpoint))
        self._stream.acknowledge()

    # ---- comparing ------------------------------------------------------------------------------------------------------

    def changed_keys(self) -> set[Key]:
        """The keys that were written since this was asked last, with the time series that are compacted from them."""
        found, self._router.changed = self._router.changed, set()
        for database, names in by_database(found).items() if self._has_series else ():
            found.update((database, key) for family in self._families(database, names) for key in family)
        return found

    @property
    def shards(self) -> tuple[str, ...]:
        return self._shards.primaries

    def shard_of(self, key: bytes) -> str:
        return self._shards.node_of(key)

    def split(self, keys: Iterable[bytes]) -> dict[str, list[bytes]]:
        """Keys by their shard of the target."""
        return self._shards.split(keys)

    def writer(self, shard: str) -> ShardWriter:
        return self._writers[shard]

    @property
    def control(self) -> ScratchConnection:
        """The connection to the relay."""
        return self._control

    def ask_relay(self, *command: Any) -> Any:
        return self._control.ask(*command)

    def acknowledge(self) -> None:
        self._stream.acknowledge()

    @contextmanager
    def standing_still(self) -> Iterator[None]:
        """Stop the relay, which goes on receiving, and bring the target to the same point. The source notices nothing."""
        self._control.ask("CLIENT", "PAUSE", FREEZE_MS, "WRITE")
        try:
            self.reach(self.position().offset)
            yield
        finally:
            with suppress(Unreachable):
                self._control.ask("CLIENT", "UNPAUSE")

    @property
    def is_copied(self) -> bool:
        return self._checkpoint.copying is None

    @property
    def changed(self) -> Set[Key]:
        """The keys that were written since `changed_keys`."""
        return self._router.changed

    def copy_again(self, keys: Set[Key]) -> None:
        """Copy keys that have changed in the relay without a command of the source."""
        self._router.changed |= keys
        self.overwrite(keys)

    def overwrite(self, keys: Iterable[Key]) -> None:
        """Copy keys as the relay has them now."""
        self._router.mark_stale(keys)
        self.reach(self._stream.offset)

    def is_written(self, offset: int) -> bool:
        """Whether applications have written since `reach`, up to an offset of the source; then it must be closed."""
        while self._stream.offset < offset:
            found = self._stream.next(SILENCE_SECONDS)
            if found is None:
                raise Unreachable("the relay does not send its changes")
            if is_change(found[0]) and not self._has_expired(found[0]):
                return True
            self._take(*found)
        return False

    def _has_expired(self, command: Command) -> bool:
        """Whether a command removes only keys or fields that the target, which has not got it yet, expires about now."""
        name = command[0].upper()
        if name not in EXPIRIES:
            return False
        if name == b"HDEL":
            left = self._ask_target("HPTTL", command[1], "FIELDS", len(command) - 2, *command[2:])
        else:
            left = [self._ask_target("PTTL", key) for key in command[1:]]
        return left is not None and all(ms != NEVER_EXPIRES and ms <= CLOCK_ERROR_MS for ms in left)

    def _ask_target(self, name: str, key: bytes, *arguments: Any) -> Any:
        """Ask about a key in the database of the stream; None when the target does not know the command."""
        writer = self._writers[self.shard_of(key)]
        writer.ask("SELECT", self._router.database)
        try:
            return writer.ask(name, key, *arguments)
        except Refused:
            return None
