"""Both ends of a tunnel, with a child process in place of the container."""

import asyncio
import os
import socket
import sys
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial

import pytest

from topologies.util import multiplexer

HANG_SECONDS = 60


@asynccontextmanager
async def tunnel_to(handle):
    """Yield a function that connects through the tunnel to a server; without `handle`, to a port where nothing listens."""
    async with asyncio.timeout(HANG_SECONDS), AsyncExitStack() as held:
        target = held.enter_context(socket.socket())
        target.bind(("127.0.0.1", 0))
        if handle:
            held.callback((await asyncio.start_server(handle, sock=target)).close)
        pipe = asyncio.subprocess.PIPE
        far_end = await asyncio.create_subprocess_exec(sys.executable, "-I", "-S", multiplexer.__file__, stdin=pipe, stdout=pipe)
        assert await far_end.stdout.readline() == multiplexer.GREETING
        near_end = multiplexer.Multiplexer(far_end.stdout, far_end.stdin)
        running = asyncio.create_task(near_end.run())
        entrance = await asyncio.start_server(partial(near_end.forward, target.getsockname()[1]), "127.0.0.1", 0)
        held.callback(entrance.close)
        try:
            yield partial(asyncio.open_connection, *entrance.sockets[0].getsockname())
            while near_end._connections:  # a connection that has ended must be forgotten
                await asyncio.sleep(0.01)
        finally:
            far_end.stdin.close()
            await running
            assert await far_end.wait() == 0


async def echo(reader, writer):
    with suppress(ConnectionError):
        while data := await reader.read(100_000):
            writer.write(data)
            await writer.drain()
    writer.close()


async def exchange(connect, data):
    reader, writer = await connect()
    writer.write(data)
    writer.write_eof()
    answer = await reader.read()
    writer.close()
    return answer


@pytest.mark.parametrize(("connections", "size"), [(50, 1), (3, 5 * multiplexer.WINDOW_BYTES), (1, 0)])
def test_each_connection_gets_its_own_bytes_also_after_closing_its_half(connections, size):
    async def main():
        sent = [os.urandom(size) for _ in range(connections)]
        async with tunnel_to(echo) as connect:
            assert await asyncio.gather(*(exchange(connect, data) for data in sent)) == sent

    asyncio.run(main())


def test_a_client_that_does_not_read_stops_its_sender_and_no_other_connection():
    async def main():
        async with tunnel_to(echo) as connect:
            _reader, stuck = await connect()
            stuck.write(bytes(100 * 1024**2))
            for _ in range(200):
                assert await exchange(connect, b"PING") == b"PING"
            assert stuck.transport.get_write_buffer_size() > 0
            stuck.transport.abort()

    asyncio.run(main())


def test_the_last_words_of_a_server_arrive():
    def refuse(_reader, writer):
        writer.write(b"-ERR max number of clients reached\r\n")
        writer.close()

    async def main():
        async with tunnel_to(refuse) as connect:
            assert (await exchange(connect, b"")).startswith(b"-ERR")

    asyncio.run(main())


def test_a_connection_to_a_closed_port_ends():
    async def main():
        async with tunnel_to(None) as connect:
            assert await exchange(connect, b"") == b""

    asyncio.run(main())
