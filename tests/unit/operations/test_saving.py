"""Which child processes of a server are waited for."""

from unittest.mock import Mock

import pytest

from topologies.operations.saving import files, save_snapshot
from topologies.servers.server_connection import Refused

IDLE = "rdb_bgsave_in_progress:0\r\nrdb_last_bgsave_status:ok\r\n"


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


@pytest.mark.parametrize(
    "refusal", ["Background save already in progress", "Another child process is active (AOF?): can't BGSAVE right now."]
)
def test_a_snapshot_waits_for_a_child_that_info_has_not_shown(refusal):
    link = Mock()
    link.ask.side_effect = [IDLE, Refused(refusal), IDLE, "Background saving started", IDLE]
    assert save_snapshot(link)
    assert [call.args[0] for call in link.ask.call_args_list] == ["INFO", "BGSAVE", "INFO", "BGSAVE", "INFO"]


def test_another_refusal_of_a_snapshot_is_not_waited_out():
    link = Mock()
    link.ask.side_effect = [IDLE, Refused("User admin has no permissions to run the 'bgsave' command")]
    with pytest.raises(Refused, match="no permissions"):
        save_snapshot(link)
