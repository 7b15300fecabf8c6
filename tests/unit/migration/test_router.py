"""What each shard of the target gets of a command that the source has run."""

import hiredis
import pytest

from topologies.data.copy.target_shards import TargetShards
from topologies.errors import CheckFailed
from topologies.migration.router import Router, StartAgain
from topologies.migration.stream_commands import KeyPositions, key_positions
from topologies.servers.resp import packed

HALVES = TargetShards(("a", "b"), {slot: "a" if slot < 8192 else "b" for slot in range(16384)})
"""foo, {foo}:2 and {foo}:3 belong to b, bar and hello to a."""
ONE = KeyPositions(1, 1, 1, must_ask=False)
TWO = KeyPositions(1, 2, 1, must_ask=False)
ALL = KeyPositions(1, -1, 1, must_ask=False)
POSITIONS = {
    b"SET": ONE, b"INCR": ONE, b"EXPIRE": ONE, b"PEXPIREAT": ONE, b"RESTORE": ONE, b"XGROUP CREATE": KeyPositions(2, 2, 1, False),
    b"XGROUP": KeyPositions(0, 0, 0, False), b"MOVE": ONE, b"DEL": ALL, b"UNLINK": ALL, b"MSET": KeyPositions(1, -1, 2, False),
    b"RENAME": TWO, b"SUNIONSTORE": ALL, b"ZUNIONSTORE": KeyPositions(1, 1, 1, must_ask=True),
    b"HPEXPIREAT": ONE, b"HINCRBY": ONE, b"HSETEX": ONE, b"SORT": KeyPositions(1, 1, 1, must_ask=True),
}  # fmt: skip


def router(is_copied: bool = True, shards: TargetShards = HALVES) -> Router:
    made = Router(shards, POSITIONS, lambda command: [command[1]])
    made.is_copied = is_copied
    return made


def route(made: Router, *words: bytes) -> dict[str, bytes]:
    """What each shard gets, as words with spaces."""
    found: dict[str, list[bytes]] = {}
    for shard, wire in made.route(list(words), packed(*words)):
        reader = hiredis.Reader()
        reader.feed(wire)
        found.setdefault(shard, []).extend(b" ".join(command) for command in iter(reader.gets, False))
    return {shard: b"|".join(commands) for shard, commands in found.items()}


def test_a_change_of_one_key_passes_after_its_guard() -> None:
    made = router()
    assert route(made, b"INCR", b"foo") == {"b": b"KEYS 1 foo|INCR foo"}
    assert route(made, b"XGROUP", b"CREATE", b"hello", b"g", b"0") == {"a": b"KEYS 1 hello|XGROUP CREATE hello g 0"}
    assert (made.stale, made.changed) == (set(), {(0, b"foo"), (0, b"hello")})


def test_before_its_key_was_copied_only_a_new_value_passes() -> None:
    made = router(is_copied=False)
    assert route(made, b"SET", b"foo", b"1") == {"b": b"SET foo 1"}
    assert route(made, b"SET", b"foo", b"1", b"PXAT", b"5") == {"b": b"SET foo 1 PXAT 5"}
    assert route(made, b"INCR", b"foo") == {}
    assert route(made, b"SET", b"foo", b"2") == {}, "a stale key gets nothing until it was copied again"
    assert made.newly_stale == [(0, b"foo")]


@pytest.mark.parametrize(
    "command",
    [
        (b"EXPIRE", b"foo", b"10"),
        (b"SET", b"foo", b"1", b"EX", b"10"),
        (b"RESTORE", b"foo", b"10", b"dump"),
        (b"RENAME", b"foo", b"bar"),
        (b"SORT", b"foo", b"BY", b"weight:*", b"STORE", b"{foo}:2"),
        (b"SUNIONSTORE", b"foo", b"bar", b"hello"),
        (b"ZUNIONSTORE", b"foo", b"2", b"bar", b"hello"),
    ],
    ids=lambda command: b" ".join(command).decode(),
)
def test_what_would_have_another_result_makes_its_keys_stale(command: tuple[bytes, ...]) -> None:
    made = router()
    assert route(made, *command) == {}
    assert (0, b"foo") in made.stale
    assert made.stale == made.changed


def test_commands_on_several_keys_are_divided_or_pass_when_the_keys_are_together() -> None:
    made = router()
    assert route(made, b"MSET", b"foo", b"1", b"bar", b"2") == {"a": b"SET bar 2", "b": b"SET foo 1"}
    assert route(made, b"DEL", b"foo", b"{foo}:2", b"bar") == {"a": b"DEL bar", "b": b"DEL foo|DEL {foo}:2"}
    assert route(made, b"RENAME", b"foo", b"{foo}:2") == {"b": b"KEYS 1 foo {foo}:2|RENAME foo {foo}:2"}
    assert not made.stale


def test_a_command_on_a_stale_key_makes_the_others_stale() -> None:
    made = router()
    made.mark_stale([(0, b"foo")])
    assert route(made, b"RENAME", b"foo", b"{foo}:2") == {}
    assert made.stale == {(0, b"foo"), (0, b"{foo}:2")}


def test_databases() -> None:
    made = router(shards=TargetShards(("a",)))
    assert route(made, b"SELECT", b"3") == {}
    assert route(made, b"INCR", b"foo") == {"a": b"KEYS 1 foo|INCR foo"}
    assert route(made, b"MOVE", b"foo", b"5") == {}
    assert made.stale == made.changed == {(3, b"foo"), (5, b"foo")}
    assert route(made, b"FLUSHDB") == {"a": b"FLUSHDB"}
    assert made.stale == {(5, b"foo")}
    assert route(made, b"swapdb", b"0", b"5") == {"a": b"SWAPDB 0 5"}
    assert (0, b"foo") in made.stale & made.changed
    with pytest.raises(StartAgain, match="swapped"):
        route(router(is_copied=False), b"SWAPDB", b"0", b"3")


@pytest.mark.parametrize(
    ("command", "guard"),
    [
        (b"PEXPIREAT foo 5", b"KEYS 1 foo"),
        (b"SET foo 1 KEEPTTL", b"KEYS 1 foo"),
        (b"SUNIONSTORE foo {foo}:2 {foo}:3", b"KEYS 2 {foo}:2 {foo}:3 foo"),
        (b"HPEXPIREAT foo 5 GT FIELDS 2 a b", b"FIELDS foo a b"),
        (b"HINCRBY foo a 1", b"FIELDS foo a"),
        (b"HSETEX foo KEEPTTL FIELDS 2 a 1 b 2", b"FIELDS foo a b"),
        (b"HSETEX foo PXAT 5 FIELDS 1 a 1", b"KEYS 1 foo"),
        (b"RESTORE foo 5 dump REPLACE ABSTTL", b""),
    ],
)
def test_a_command_runs_only_where_nothing_that_it_depends_on_has_expired(command: bytes, guard: bytes) -> None:
    assert route(router(), *command.split())["b"].rpartition(b"|") == (guard, b"|" if guard else b"", command)


def test_an_unknown_command_ends_the_migration() -> None:
    with pytest.raises(CheckFailed, match=r"JSON\.SET"):
        route(router(), b"JSON.SET", b"foo", b"$", b"1")


def test_positions_of_keys_come_from_the_server() -> None:
    entry = [b"xgroup", -2, [], 0, 0, 0, [], [], [], [[b"xgroup|create", -5, [b"write"], 2, 2, 1, [], [], [], []]]]
    assert key_positions([entry])[b"XGROUP CREATE"] == KeyPositions(2, 2, 1, must_ask=False)
