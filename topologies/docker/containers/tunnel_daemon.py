"""The background process of a tunnel; `engine/tunnel.py` starts it.

It listens here on each loopback port that a running container of the stack publishes, and only as long as that runs, so a node
that is down refuses connections as it does on the Docker host. The far end is a container in the network of the Docker host.
All connections share its input and output, and it ends when this process does, even by kill -9.
"""

import asyncio
import secrets
import socket
import sys
import threading
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, run_command
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.tunnel import FAILED, LOOPBACK, PROGRESS, READY, STACK_LABEL, loopback_ports, stack_containers
from topologies.docker.images.provide import provide_image
from topologies.errors import Unreachable
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.spec.host_names import LOCAL_HOST
from topologies.util import multiplexer

PURPOSE = "tunnel"
START_SECONDS = 60.0
POLL_SECONDS = 1.0
"""Docker's events come sooner, but its list of containers may lag behind them."""
BACKLOG = 1024


class Daemon:
    def __init__(self, stack: str, linger_seconds: float) -> None:
        self._stack = stack
        self._linger_seconds = linger_seconds
        self._holders: set[asyncio.StreamWriter] = set()
        self._waiting: set[asyncio.StreamWriter] = set()
        """The holders that have not been told yet that the tunnel is ready."""
        self._listeners: dict[int, asyncio.Server | None] = {}
        """None for a port that another program has. Connections then find that it is no node of the stack."""
        self._changed = asyncio.Event()

    async def serve(self, listener: socket.socket) -> None:
        """Run until nobody needs the tunnel, or its far end has ended."""
        server = await asyncio.start_unix_server(self._hold, sock=listener)
        try:
            await asyncio.wait_for(self._changed.wait(), START_SECONDS)  # for the first holder, who must hear of a failure
            await self._run()
        except Exception as error:  # this process has no other way to report it
            self._tell(FAILED, str(error) or type(error).__name__)
        finally:
            for opened in (*filter(None, self._listeners.values()), server):
                opened.close()

    async def _run(self) -> None:
        loop = asyncio.get_running_loop()

        def report(line: str) -> None:
            loop.call_soon_threadsafe(self._tell, PROGRESS, line)

        client = docker_client(LOCAL_HOST)
        await asyncio.to_thread(provide_image, client, CLIENT_IMAGE, report)
        near_end = await _start_far_end(self._stack)
        events = client.api.events(filters={"label": f"{STACK_LABEL}={self._stack}", "event": ["start", "die"]})
        threading.Thread(target=self._note_events, args=(events, loop), daemon=True).start()
        tasks = (asyncio.create_task(near_end.run()), asyncio.create_task(self._follow_containers(client, near_end)))
        ended, _running = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        ended.pop().result()

    def _note_events(self, events: Any, loop: asyncio.AbstractEventLoop) -> None:
        for _event in events:
            loop.call_soon_threadsafe(self._changed.set)

    async def _hold(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._holders.add(writer)
        self._waiting.add(writer)
        self._changed.set()
        with suppress(ConnectionError):
            await reader.read()
        self._holders.discard(writer)
        self._waiting.discard(writer)
        self._changed.set()
        writer.close()

    def _tell(self, word: str, text: str) -> None:
        for holder in self._waiting:
            holder.write(f"{word} {' '.join(text.split())}\n".encode())

    async def _follow_containers(self, client: Any, near_end: multiplexer.Multiplexer) -> None:
        last_held = time.monotonic()
        while True:
            self._changed.clear()
            asking = set(self._waiting)
            containers = await asyncio.to_thread(stack_containers, client, self._stack)
            await self._listen_on(loopback_ports(containers), near_end)
            for holder in asking:
                holder.write(f"{READY}\n".encode())
            self._waiting -= asking
            if self._holders:
                last_held = time.monotonic()
            elif not containers or time.monotonic() - last_held >= self._linger_seconds:
                return
            with suppress(TimeoutError):
                await asyncio.wait_for(self._changed.wait(), POLL_SECONDS)

    async def _listen_on(self, ports: set[int], near_end: multiplexer.Multiplexer) -> None:
        for port in self._listeners.keys() - ports:
            if listener := self._listeners.pop(port):
                listener.close()
        for port in ports - self._listeners.keys():
            try:
                self._listeners[port] = await asyncio.start_server(
                    partial(near_end.forward, port), LOOPBACK, port, backlog=BACKLOG
                )
            except OSError:
                self._listeners[port] = None
                self._tell(PROGRESS, f"note: port {port} of {self._stack} is not forwarded, because a program here listens on it")


async def _start_far_end(stack: str) -> multiplexer.Multiplexer:
    """Start the container, and return the near end. Raises Unreachable with Docker's reason."""
    description = ContainerDescription(
        image=CLIENT_IMAGE,
        command=["python3", "-c", Path(multiplexer.__file__).read_text(encoding="utf-8")],
        labels=owned_objects.labels(PURPOSE, stack),
        name=f"redis-{stack}-tunnel-{secrets.token_hex(3)}",  # each job has its own
        network="host",
        memory_mib=512,
    )
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*run_command(description), stdin=pipe, stdout=pipe, stderr=pipe)
    assert process.stdin and process.stdout and process.stderr  # noqa: S101 - opened as pipes
    try:
        greeting = await asyncio.wait_for(process.stdout.readline(), START_SECONDS)
    except TimeoutError:
        raise Unreachable(f"its container has not answered for {START_SECONDS:g} s") from None
    if greeting != multiplexer.GREETING:
        raise Unreachable((await process.stderr.read()).decode(errors="replace"))
    return multiplexer.Multiplexer(process.stdout, process.stdin)


def main() -> None:
    stack, descriptor, linger_seconds = sys.argv[1:]
    multiplexer.allow_many_connections()
    asyncio.run(Daemon(stack, float(linger_seconds)).serve(socket.socket(fileno=int(descriptor))))


if __name__ == "__main__":
    main()
