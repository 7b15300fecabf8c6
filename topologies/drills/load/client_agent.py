"""The process of the clients, in a client container. Standard input: one line of settings, then one command per line. Standard
output: the history, live. Standard error: one line of JSON per answer.

    {"do": "clock"}                  -> {"now": nanoseconds of this machine's monotonic clock}
    {"do": "start", "origin": …}     -> {"clients": how many}; the time of the history counts from `origin` on that clock
    {"do": "last_acknowledged"}      -> {"lanes": {lane: start of its last acknowledged write}}
    {"do": "count"}                  -> {"operations": …, "acknowledged": …, "cpu_seconds": of this process}
    {"do": "failures"}               -> {"errors": {name: how many writes it kept from being acknowledged}}
    {"do": "renew", "settings": …, "seconds": 8} -> {}; each client connects with these at a random moment from now
    {"do": "stop"}                   -> {"operations": recorded so far, "threads": still running, "exhausted": see most_writes}
    {"do": "missing"}                -> {"writes": acknowledged ones that new connections do not find}; it records nothing
    {"do": "audit", "seconds": 60, "may_have_evicted": false} -> {"chunks": read}
    {"do": "tidy"}                   -> {"left": keys that could not be removed}

When standard input ends, the drill is gone: the load stops. The clients of an external Redis then remove their keys, and the
process exits with 1 if some are left.
"""

import gc
import json
import os
import random
import sys
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from topologies.drills.events import encode
from topologies.drills.load.client_thread import ClientThread
from topologies.drills.load.connections import encrypt_for
from topologies.drills.load.final_read import count_missing, read_lane, remove_lane, without_evictable
from topologies.drills.load.heartbeat import Heartbeat
from topologies.drills.load.process_settings import ClientSettings
from topologies.drills.load.requests import track_requests
from topologies.servers.connect import connect_as_application
from topologies.util.waiting import Deadline

FLUSH_SECONDS = 0.1
"""A line waits at most this long before it leaves the process."""
SWITCH_SECONDS = 0.001
JOIN_SECONDS = 10.0
CONNECT_SECONDS = 60.0
"""A hundred clients of a hundred nodes take 8 s of processor time. Clients that are not connected by then begin late."""
READERS = 8
CLEAN_UP_POLL_SECONDS = 0.5


class ClientAgent:
    """All clients of one process, and the thread that sends their lines to the drill."""

    def __init__(self, settings: ClientSettings, send: Callable[[bytes], None]) -> None:
        self._settings = settings
        self._origin = 0
        self._is_tidy = True
        self._send = send
        self._ended = threading.Event()
        self._sending = threading.Lock()
        count = len(settings.lanes)
        self.clients = [ClientThread(settings, lane, number / count) for number, lane in enumerate(settings.lanes)]
        self._stalls: deque[str] = deque()

    def _flush_regularly(self) -> None:
        while not self._ended.wait(FLUSH_SECONDS):
            self.flush()

    def flush(self) -> None:
        """Send what is waiting. The lines of one client keep their order."""
        with self._sending:
            for lines in (*(client.lines for client in self.clients), self._stalls):
                waiting = [lines.popleft() for _ in range(len(lines))]
                if waiting:
                    self._send("".join(f"{line}\n" for line in waiting).encode())

    def start(self, origin: int) -> dict[str, Any]:
        self._origin = origin
        self._is_tidy = False
        for client in self.clients:
            client.declare(origin)
        self.flush()
        threading.Thread(target=self._flush_regularly, daemon=True).start()
        Heartbeat("clients", origin, self._ended, self._stalls.append).start()
        for client in self.clients:
            client.start()
        deadline = Deadline("the clients to connect", CONNECT_SECONDS)
        for client in self.clients:
            client.connected.wait(deadline.left)
        now = time.monotonic_ns()
        for client in self.clients:
            client.start_at = now
            client.begin.set()
        return {"clients": len(self.clients)}

    def renew(self, seconds: float, changes: Mapping[str, Any]) -> dict[str, Any]:
        self._settings = ClientSettings.from_data({**self._settings.to_data(), **changes})
        for client in self.clients:
            client.renew(self._settings, random.uniform(0, seconds))  # noqa: S311 - no secret
        return {}

    def stop(self) -> dict[str, Any]:
        for client in self.clients:
            client.stop.set()
        deadline = Deadline("the clients to end", JOIN_SECONDS)
        for client in self.clients:
            client.join(deadline.left)
        self.flush()
        return {
            "operations": self._operations,
            "threads": sum(client.is_alive() for client in self.clients),
            "exhausted": any(client.is_exhausted for client in self.clients),
        }

    @property
    def _operations(self) -> int:
        return sum(client.operations for client in self.clients)

    def last_acknowledged(self) -> dict[str, Any]:
        return {"lanes": {client.lane.lane: client.last_acknowledged_start for client in self.clients}}

    def count(self) -> dict[str, Any]:
        acknowledged = sum(client.acknowledged for client in self.clients)
        return {"operations": self._operations, "acknowledged": acknowledged, "cpu_seconds": time.process_time()}

    def failures(self) -> dict[str, Any]:
        errors = Counter[str]()
        for client in self.clients:
            errors.update(dict(client.failures))  # a copy, because the client goes on counting
        return {"errors": errors}

    def missing(self) -> dict[str, Any]:
        def count(client: ClientThread) -> int:
            return count_missing(client.acknowledged_runs, read_lane(self._settings, client.lane, client.reserved, 0, 0))

        with ThreadPoolExecutor(READERS) as pool:
            return {"writes": sum(pool.map(count, self.clients))}

    def audit(self, seconds: float, *, may_have_evicted: bool) -> dict[str, Any]:
        """The final read of every lane."""
        chunks = 0

        def read(client: ClientThread) -> None:
            nonlocal chunks
            final_reads = read_lane(self._settings, client.lane, client.reserved, self._origin, seconds)
            for final_read in without_evictable(final_reads) if may_have_evicted else final_reads:
                with self._sending:
                    chunks += 1
                    self._send(encode(final_read).encode() + b"\n")

        with ThreadPoolExecutor(READERS) as pool:
            list(pool.map(read, self.clients))
        return {"chunks": chunks}

    def tidy(self) -> dict[str, Any]:
        """Remove what all lanes wrote."""
        with ThreadPoolExecutor(READERS) as pool:
            left = pool.map(lambda client: remove_lane(self._settings, client.lane, client.reserved), self.clients)
        keys_left = sum(left)
        self._is_tidy = keys_left == 0
        return {"left": keys_left}

    def clean_up(self, seconds: float) -> bool:
        """After `end`, remove the keys that are still there. Returns whether that worked within `seconds`."""
        for client in self.clients:
            client.begin.set()
            if client.is_alive():
                client.join(JOIN_SECONDS)
        deadline = Deadline("the removal of the keys", seconds, CLEAN_UP_POLL_SECONDS)
        while not self._is_tidy:
            if self.tidy()["left"] and not deadline.pause():
                return False
        return True

    def end(self) -> None:
        self._ended.set()
        for client in self.clients:
            client.stop.set()


def write_all(data: bytes) -> None:
    """Write everything to standard output."""
    view = memoryview(data)
    while view:
        view = view[os.write(1, view) :]


def answer(data: dict[str, Any]) -> None:
    """Write one line of JSON to standard error, at once."""
    os.write(2, json.dumps(data).encode() + b"\n")


def serve(commands: Mapping[str, Callable[[dict[str, Any]], dict[str, Any]]]) -> bool:
    """Answer one command per line, these and `clock`. Returns True after `quit`, and False at the end of standard input."""
    for line in sys.stdin:
        command = json.loads(line)
        name = command["do"]
        if name == "quit":
            return True
        if name == "clock":
            answer({"now": time.monotonic_ns()})
        elif name in commands:
            answer(commands[name](command))
        else:
            answer({"error": f"unknown command {name!r}"})
    return False


def main() -> None:
    """Serve commands until standard input ends."""
    settings = ClientSettings.from_data(json.loads(sys.stdin.readline()))
    if settings.external:
        encrypt_for(settings.external.address)
    else:
        connect_as_application()
    if settings.record:
        track_requests()
    sys.setswitchinterval(SWITCH_SECONDS)
    gc.freeze()
    agent = ClientAgent(settings, write_all)
    answer({"ready": True, "python": sys.version.split()[0]})
    commands: dict[str, Callable[[dict[str, Any]], dict[str, Any]]] = {
        "start": lambda command: agent.start(command["origin"]),
        "renew": lambda command: agent.renew(command["seconds"], command["settings"]),
        "stop": lambda _command: agent.stop(),
        "last_acknowledged": lambda _command: agent.last_acknowledged(),
        "count": lambda _command: agent.count(),
        "failures": lambda _command: agent.failures(),
        "missing": lambda _command: agent.missing(),
        "audit": lambda command: agent.audit(command["seconds"], may_have_evicted=command.get("may_have_evicted", False)),
        "tidy": lambda _command: agent.tidy(),
    }
    try:
        serve(commands)
    finally:  # an answer to a drill that was killed raises BrokenPipeError
        agent.end()
        if settings.external and not agent.clean_up(settings.external.clean_up_seconds):
            sys.exit(1)


if __name__ == "__main__":
    main()
