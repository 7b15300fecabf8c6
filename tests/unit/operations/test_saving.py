"""Which rewrites of the append-only file are waited for."""

import pytest

from topologies.operations.saving import files


@pytest.mark.parametrize(
    ("status", "saving", "is_awaited"),
    [
        pytest.param("ok", 0, True, id="about to begin"),
        pytest.param("err", 1, True, id="behind a snapshot"),
        pytest.param("err", 0, False, id="retry on a full disk"),
    ],
)
def test_a_scheduled_rewrite_is_awaited_unless_it_repeats_a_failed_one(status, saving, is_awaited):
    found = files(f"aof_rewrite_scheduled:1\r\naof_last_bgrewrite_status:{status}\r\nrdb_bgsave_in_progress:{saving}\r\n")
    assert (found.is_rewriting, found.is_busy) == (is_awaited, is_awaited)
