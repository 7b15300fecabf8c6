"""Generates a benchmark's load in a client container. It speaks the protocol of `drills/load/client_agent.py`.

    {"do": "fill"}                     -> {"keys": written}
    {"do": "measure", "seconds": 3}    -> {"seconds": …, "cpu_seconds": of this process, "reads": histogram, "writes": histogram,
                                           "errors": {first word: count}}

One thread serves all connections, because threads would wait for each other. The command removes the keys. If it dies,
standard input ends without `quit`, and this process removes them. They also expire, in case both are killed.
"""

import gc
import heapq
import json
import random
import selectors
import ssl
import sys
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from topologies.drills.load.client_agent import answer, serve
from topologies.servers.connect import open_socket
from topologies.servers.resp import packed
from topologies.servers.timeouts import Timeouts
from topologies.util.histogram import bucket_of

EXPIRY_SECONDS = "3600"
REPLY_BYTES = 1 << 17
LONGEST_WAIT = 0.05
TIMEOUTS = Timeouts(connect_seconds=5.0, command_seconds=30.0)
PREPARED = 4096
"""Number of requests that each connection prepares before the load begins."""


def is_whole(reply: bytes) -> bool:
    """Whether this is the whole reply to a GET or a SET."""
    if not reply.endswith(b"\r\n"):
        return False
    if not reply.startswith(b"$") or reply.startswith(b"$-1"):
        return True
    head, _, body = reply.partition(b"\r\n")
    return len(body) == int(head[1:]) + 2


class _Connection:
    """A connection to one node, with the requests that it sends in turn."""

    def __init__(self, settings: Mapping[str, Any], address: Sequence[Any], requests: Sequence[tuple[bool, bytes]]) -> None:
        self._settings = settings
        self._address = (address[0], address[1])
        self._open()
        self._requests = requests
        self._next = random.randrange(len(requests))  # noqa: S311 - no secret
        self.is_read = False
        self.planned = 0.0
        self.reply = b""

    def _open(self) -> None:
        settings = self._settings
        self.socket = open_socket(self._address, TIMEOUTS, settings["ca"])
        self.socket.sendall(packed(b"AUTH", settings["username"].encode(), settings["password"].encode()))
        if not self.socket.recv(REPLY_BYTES).startswith(b"+OK"):
            raise SystemExit(f"{self._address[0]}:{self._address[1]} refuses user {settings['username']}")

    def ensure_open(self) -> None:
        """Connect again if the server's `timeout` has closed the connection, as it may while others write the keys."""
        with suppress(OSError):
            self.socket.sendall(packed(b"PING"))
            if self.socket.recv(REPLY_BYTES):
                return
        self.socket.close()
        self._open()

    def send(self, planned: float) -> None:
        """Send the next request, which was due at `planned`."""
        self.is_read, request = self._requests[self._next % len(self._requests)]
        self._next += 1
        self.planned, self.reply = planned, b""
        self.socket.sendall(request)

    def receive(self) -> bool:
        """Read the available bytes, and return whether the reply is complete."""
        try:
            part = self.socket.recv(REPLY_BYTES)
        except ssl.SSLWantReadError:
            return False
        if not part:
            raise ConnectionResetError("the server closed the connection")
        self.reply = self.reply + part if self.reply else part
        return is_whole(self.reply)


class LoadAgent:
    """The connections of one process. `settings` are those of `tuning/benchmark/measure.py`."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._settings = settings
        value = b"x" * settings["value_bytes"]
        chance = random.Random(settings["seed"])  # noqa: S311 - the same load every time
        self._writes = {
            node: [packed(b"SET", key.encode(), value, b"EX", EXPIRY_SECONDS.encode()) for key in keys]
            for node, keys in settings["keys"].items()
        }
        reads = {node: [packed(b"GET", key.encode()) for key in keys] for node, keys in settings["keys"].items()}
        self._connections = []
        nodes = sorted(settings["keys"])
        for number in range(settings["connections"]):
            node = nodes[number % len(nodes)]
            choices = [chance.random() < settings["read_share"] for _ in range(PREPARED)]
            mixed = [(is_read, chance.choice((reads if is_read else self._writes)[node])) for is_read in choices]
            self._connections.append(_Connection(settings, settings["addresses"][node], mixed))

    def fill(self) -> dict[str, Any]:
        """Write every key once."""
        return self._send_all(self._writes)

    def tidy(self) -> None:
        """Remove every key."""
        keys = self._settings["keys"]
        self._send_all({node: [packed(b"UNLINK", name.encode()) for name in names] for node, names in keys.items()})

    def _send_all(self, requests: Mapping[str, Sequence[bytes]]) -> dict[str, Any]:
        """Send requests one by one. The first connections lead to one node each, in sorted order."""
        for connection, node in zip(self._connections, sorted(requests), strict=False):
            connection.ensure_open()
            for request in requests[node]:
                connection.socket.sendall(request)
                reply = connection.socket.recv(REPLY_BYTES)
                if reply.startswith(b"-"):
                    raise SystemExit(f"{node} refuses writes: {reply.decode(errors='replace').strip()}")
        return {"keys": sum(len(one) for one in requests.values())}

    def measure(self, seconds: float) -> dict[str, Any]:
        """Send requests for some seconds. With a rate, a request counts from when it was due, not from when it was sent."""
        for connection in self._connections:
            connection.ensure_open()
        interval = len(self._connections) / self._settings["rate"] if self._settings["rate"] else 0.0
        found: dict[bool, Counter[int]] = {True: Counter(), False: Counter()}
        errors: Counter[str] = Counter()
        waiting: list[tuple[float, int]] = []
        clock, cpu = time.perf_counter, time.process_time()
        started = clock()
        ends = started + seconds
        with selectors.DefaultSelector() as selector:
            for number, connection in enumerate(self._connections):
                selector.register(connection.socket, selectors.EVENT_READ, (number, connection))
                heapq.heappush(waiting, (started + interval * number / len(self._connections), number))
            open_requests = 0
            while open_requests or waiting:
                now = clock()
                while waiting and waiting[0][0] <= now:
                    planned, number = heapq.heappop(waiting)
                    if planned < ends:
                        self._connections[number].send(planned)
                        open_requests += 1
                pause = min(LONGEST_WAIT, max(0.0, waiting[0][0] - now)) if waiting else LONGEST_WAIT
                for event, _ in selector.select(pause):
                    number, connection = event.data
                    if not connection.receive():
                        continue
                    open_requests -= 1
                    now = clock()
                    if connection.reply.startswith(b"-"):
                        errors[connection.reply[1:].split()[0].decode(errors="replace")] += 1
                    else:
                        found[connection.is_read][bucket_of(now - connection.planned)] += 1
                    due = connection.planned + interval if interval else now
                    if due >= ends or now >= ends:
                        continue
                    if due <= now:
                        connection.send(due)
                        open_requests += 1
                    else:
                        heapq.heappush(waiting, (due, number))
        return {
            "seconds": clock() - started,
            "cpu_seconds": time.process_time() - cpu,
            "reads": found[True],
            "writes": found[False],
            "errors": errors,
        }


def main() -> None:
    """Serve commands until standard input ends."""
    agent = LoadAgent(json.loads(sys.stdin.readline()))
    gc.freeze()
    gc.disable()
    answer({"ready": True})
    has_quit = False
    with suppress(BrokenPipeError):  # an answer to a command that was killed
        has_quit = serve({"fill": lambda _command: agent.fill(), "measure": lambda command: agent.measure(command["seconds"])})
    if not has_quit:
        agent.tidy()


if __name__ == "__main__":
    main()
