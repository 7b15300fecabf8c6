"""Short strings that are hashed on this machine, and what is left to the script."""

import socket
from types import SimpleNamespace

import pytest

from tests.digest_reference import reference
from topologies.data.digest import NEVER, Part
from topologies.data.pipeline import Pipeline
from topologies.data.short_strings import CHUNK_BYTES, Step
from topologies.errors import Unreachable
from topologies.servers.server_connection import Refused


def test_strings_are_summed_by_their_expiry():
    step = Step([(b"a", b"1", -1), (b"b", b"2", 9), (b"c", b"3", 10)])
    step.hash(3, (10,))
    expected = {NEVER: {b"a": (b"1", -1)}, "A": {b"b": (b"2", 9)}, "B": {b"c": (b"3", 10)}}
    assert step.parts == {letter: Part(1, reference(data, 3)) for letter, data in expected.items()}


@pytest.mark.parametrize(
    ("value", "expiry"),
    [(b"", -1), (bytes(CHUNK_BYTES + 1), -1), (Refused("WRONGTYPE"), -1), (b"gone", -2), (b"moved", Refused("MOVED"))],
    ids=["empty or missing", "long", "replaced", "expired", "moved"],
)
def test_what_is_not_surely_a_short_string_is_left_to_the_script(value, expiry):
    step = Step([(b"key", value, expiry)])
    step.hash(0, ())
    assert (step.parts, step.other_keys) == ({}, [b"key"])


@pytest.fixture
def ends():
    ours, server = socket.socketpair()
    with ours, server:
        yield Pipeline(SimpleNamespace(_sock=ours, disconnect=ours.close), "node-1"), server


def test_a_pipeline_returns_errors_among_the_replies(ends):
    pipeline, server = ends
    with pipeline.sent([b"a", b"b", b"c"]) as replies:
        server.sendall(b":0\r\n-WRONGTYPE\r\n$0\r\n\r\n")
    assert (replies[0], type(replies[1]), replies[2]) == (0, Refused, b"")


def test_a_server_that_ends_before_its_last_reply_is_unreachable(ends):
    pipeline, server = ends
    with pytest.raises(Unreachable, match="node-1 does not answer"), pipeline.sent([b"a", b"b"]):
        server.sendall(b":1\r\n")
        server.shutdown(socket.SHUT_WR)


def test_an_interrupted_pipeline_closes_its_connection(ends):
    pipeline, server = ends
    with pytest.raises(KeyboardInterrupt), pipeline.sent([b"a"]):
        raise KeyboardInterrupt
    assert (server.recv(9), server.recv(9)) == (b"a", b"")
