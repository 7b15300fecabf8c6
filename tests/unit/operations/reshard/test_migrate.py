"""How the listed keys are cut into bursts."""

from collections import deque

from topologies.operations.reshard.migrate import LEAST_KEYS, estimated_seconds, take_burst
from topologies.servers.slot_keys import KeyBatch


def batch(keys: int, slot: int = 1, database: int = 0, size_bytes: int = 10_001) -> KeyBatch:
    return KeyBatch(slot, database, size_bytes, tuple(b"%d" % number for number in range(keys)))


def bursts(batches: list[KeyBatch], seconds: float, most_commands: int = 10) -> list[list[KeyBatch]]:
    waiting, taken = deque(batches), []
    while waiting:
        taken.append(take_burst(waiting, seconds, most_commands))
    return taken


def test_a_long_batch_is_cut_into_equal_parts_that_keep_every_key_and_byte() -> None:
    whole = batch(200)
    parts = [part for (part,) in bursts([whole], 0.4 * estimated_seconds(whole))]
    assert [len(part.keys) for part in parts] == [66, 67, 67]
    assert tuple(key for part in parts for key in part.keys) == whole.keys
    assert sum(part.size_bytes for part in parts) == whole.size_bytes


def test_a_move_advances_however_short_the_limit_is() -> None:
    assert all(len(part.keys) >= LEAST_KEYS for (part,) in bursts([batch(200)], 1e-9))
    large = batch(1, size_bytes=10**8)
    assert bursts([large], 1e-9) == [[large]]


def test_short_batches_share_a_burst_within_the_time_the_commands_and_the_database() -> None:
    short = [batch(2, slot) for slot in range(5)]
    assert bursts(short, 2.5 * estimated_seconds(short[0])) == [short[:2], short[2:4], short[4:]]
    assert bursts(short, 1, most_commands=3) == [short[:3], short[3:]]
    other = batch(2, database=3)
    assert bursts([*short, other], 1) == [short, [other]]
