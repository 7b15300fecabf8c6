"""What counts as the first use of a stack by the user's command."""

import os
import socket
import sys

import pytest

from topologies.drills.first_use import Usage, is_connected, signs_of_use, usage_of

INFO = "keyspace_hits:1\r\nkeyspace_misses:2\r\nrdb_changes_since_last_save:4\r\n"


@pytest.mark.parametrize(
    ("client", "counts"),
    [
        ("flags=b cmd=blpop user=app", True),
        ("flags=N cmd=get user=worker", True),
        ("flags=P cmd=subscribe user=default", True),
        ("flags=N cmd=NULL user=default", False),
        ("flags=N cmd=info user=monitor", False),
        ("flags=M cmd=ping user=(superuser)", False),
    ],
)
def test_only_applications_count(client, counts):
    assert usage_of(INFO, f"id=9 name= {client}\n") == Usage(newest_client=9 if counts else 0, key_accesses=7)


@pytest.mark.parametrize(
    ("after", "signs"),
    [(Usage(5, 5), set()), (Usage(0, 0), set()), (Usage(6, 5), {"newest_client"}), (Usage(5, 6), {"key_accesses"})],
)
def test_what_was_there_before_is_no_sign_of_use(after, signs):
    assert signs_of_use({"node-1": Usage(5, 5)}, {"node-1": after, "silent-before": Usage(9, 9)}) == signs


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_a_connection_counts_only_for_its_own_session():
    with socket.create_server(("127.0.0.1", 0)) as server:
        ports, session = [server.getsockname()[1]], os.getsid(0)
        assert not is_connected(session, ports)
        with socket.create_connection(server.getsockname()):
            assert is_connected(session, ports)
            assert not is_connected(session + 1, ports)
