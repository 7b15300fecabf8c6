from io import BufferedReader, BytesIO

import pytest

from topologies.util.ssh.http_messages import Head, body

MESSAGES = [
    b"GET /_ping HTTP/1.1\r\nHost: docker\r\n\r\n",
    b"HTTP/1.1 200 OK\r\ncontent-LENGTH:  4\r\n\r\n\r\n\r\n",
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5;x=y\r\n0\r\n\r\n\r\nA\r\n0123456789\r\n0\r\n\r\n",
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nTrailer: value\r\n\r\n",
]


def read_message(reader):
    head = Head(reader)
    return head.raw + b"".join(body(head, reader))


def test_each_message_is_read_to_its_end_and_no_further():
    reader = BufferedReader(BytesIO(b"".join(MESSAGES * 2)))
    assert [read_message(reader) for _ in MESSAGES * 2] == MESSAGES * 2


@pytest.mark.parametrize("message", MESSAGES)
def test_a_message_that_is_cut_anywhere_is_incomplete(message):
    for length in range(len(message)):
        with pytest.raises(EOFError):
            read_message(BufferedReader(BytesIO(message[:length])))
