"""The endpoint never runs a request that its client gave up while there was no primary."""

import re
import socket
from contextlib import ExitStack

from tests.live.endpoint.plain_clients import SECONDS
from tests.live.harness import engine
from tests.waiting import wait_until
from topologies.testing import sandbox

SIZES = (0, 8_000, 15_500, 16_384, 60_000)
"""Bytes behind the request: below, around and above HAProxy's buffer."""
REPLIES = b"+OK\r\n:1\r\n"


def send(stack, key, padding=0):
    """Log in and increment a key in one packet, as pipelining clients do."""
    env = stack.env
    connection = socket.create_connection((env["REDIS_HOST"], int(env["REDIS_PORT"])), SECONDS)
    connection.sendall(f"AUTH app {env['REDIS_PASSWORD']}\r\nINCR {key}\r\n".encode() + b"PING\r\n" * (padding // 6))
    return connection


def replies(connection):
    try:
        with connection.makefile("rb") as stream:
            return stream.read(len(REPLIES))
    except ConnectionResetError:
        return b""


def current_writer(endpoint):
    """The node that gets the writes, or "" while they wait. Warnings about silent nodes may follow that line of the log."""
    return re.findall(r"writes (?:wait|go to (\S+))", endpoint.logs().decode())[-1]


def test_only_requests_whose_client_still_waits_are_run():
    with sandbox("replication", replicas=1, endpoint={"wait_seconds": SECONDS}) as stack, ExitStack() as held:
        endpoint = engine().containers.get(stack.access.inventory.endpoints[0].container)
        stack.crash()
        wait_until("the endpoint", lambda: current_writer(endpoint), SECONDS)
        patient = held.enter_context(send(stack, "patient", 8_000))
        # A half-close looks like a close to the endpoint, and lets this test see when the endpoint is done.
        abandoned = {size: held.enter_context(send(stack, f"abandoned-{size}", size)) for size in SIZES}
        for size, connection in abandoned.items():
            connection.shutdown(socket.SHUT_WR)
            send(stack, f"closed-{size}", size).close()

        stack.switchover()

        assert replies(patient) == REPLIES
        assert {size: replies(connection) for size, connection in abandoned.items()} == dict.fromkeys(SIZES, b"")
        assert stack.client().keys() == [b"patient"]
        with send(stack, "netcat") as script:
            script.shutdown(socket.SHUT_WR)
            assert replies(script) == REPLIES, "a half-close is served when nothing has to wait"
