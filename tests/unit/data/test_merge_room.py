"""A merge leaves a server below its memory limit."""

import pytest

from topologies.data.copy.key_states import surely_differ
from topologies.data.copy.key_values import STRING
from topologies.data.copy.merge_room import room_bytes

INFO = {
    "maxmemory": "1000", "used_memory": "600", "mem_not_counted_for_evict": "100",
    "repl_backlog_active": "0", "repl_backlog_size": "300", "repl_backlog_histlen": "100",
}  # fmt: skip
DUMP = ord("d")


def test_a_reserve_stays_free_and_buffers_that_cause_no_eviction_do_not_count():
    assert room_bytes(INFO, 50) == 980 - 500
    assert room_bytes({**INFO, "maxmemory": "0"}, 50) is None


@pytest.mark.parametrize(("written", "backlog"), [(50, 50), (400, 200)])
def test_the_backlog_grows_with_the_writes_until_it_is_full(written, backlog):
    assert room_bytes({**INFO, "repl_backlog_active": "1"}, written) == 480 - backlog


@pytest.mark.parametrize(
    ("first", "second", "is_sure"),
    [
        ((STRING, -1, b"a"), (STRING, -1, b"b"), True),
        ((DUMP, -1, b"a"), (DUMP, 5, b"a"), True),
        ((DUMP, -1, b"a"), (STRING, -1, b"a"), True),
        ((DUMP, -1, b"a"), (DUMP, -1, b"b"), False),
        (None, (STRING, -1, b"a"), False),
    ],
)
def test_unequal_dumps_and_large_keys_need_a_digest(first, second, is_sure):
    assert (surely_differ(first, second), surely_differ(second, first)) == (is_sure, is_sure)
