"""Nodes, scratch servers and the sources of migrations all treat replies and failures in the same way."""

import pytest

from tests.unit.servers.test_node_connections import link_to, serving
from topologies.data.scratch_server import ScratchServer
from topologies.errors import Unreachable
from topologies.migration.source_server import Login, SourceConnection, SourceServer, binary_connection
from topologies.servers.server_connection import Dropped, Refused

CONNECT = {
    "node": link_to,
    "scratch server": lambda port: ScratchServer("scratch", "127.0.0.1", port, 16, "secret").connect(),
    "source": lambda port: SourceConnection(SourceServer("127.0.0.1", port), Login()),
    "binary source": lambda port: binary_connection(SourceServer("127.0.0.1", port), Login()),
}


def answer(words):
    match words:
        case ["ECHO", number]:
            return f":{number}\r\n".encode()
        case ["FAIL", reason]:
            return f"-ERR {reason}\r\n".encode()
        case ["QUIT"]:
            return b""
    return b"+OK\r\n"


@pytest.fixture(params=CONNECT)
def connection(request):
    with serving(answer) as port, CONNECT[request.param](port) as opened:
        yield opened


def test_ask_all_raises_the_first_error_and_leaves_no_reply_behind(connection):
    with pytest.raises(Refused, match="first"):
        connection.ask_all([("FAIL", "first"), ("FAIL", "second"), ("ECHO", 1)])
    assert connection.ask("ECHO", 2) == 2


def test_try_all_returns_errors_among_the_replies(connection):
    refusal, reply = connection.try_all([("FAIL", "first"), ("ECHO", 1)])
    assert isinstance(refusal, Refused)
    assert reply == 1


def test_replies_to_sent_commands_stay_in_order_after_an_error(connection):
    for command in (("FAIL", "first"), ("FAIL", "second"), ("ECHO", 1), ("ECHO", 2)):
        connection.send(*command)
    with pytest.raises(Refused, match="first"):
        connection.receive()
    connection.skip(2)
    assert connection.receive() == 2


def test_the_reply_of_an_interrupted_command_is_never_taken_for_the_next(connection):
    with pytest.raises(KeyboardInterrupt), connection.trying([("ECHO", 1)]):
        raise KeyboardInterrupt
    assert connection.ask("ECHO", 2) == 2


def test_a_lost_connection_is_an_error_and_the_next_command_opens_another(connection):
    with pytest.raises(Unreachable):
        connection.ask("QUIT")
    assert connection.ask("ECHO", 1) == 1


def test_a_node_that_hangs_up_is_told_from_one_that_is_not_there():
    with serving(answer) as port, pytest.raises(Dropped):
        link_to(port).ask("QUIT")
    with pytest.raises(Unreachable) as caught:
        link_to(port).ask("PING")
    assert not isinstance(caught.value, Dropped)
