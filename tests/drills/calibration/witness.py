"""A second writer with its own count. It speaks RESP itself, so it shares no code with the drill, not even redis-py."""

import contextlib
import math
import socket
import threading
import time
from itertools import pairwise

KEYS = tuple(f"witness:{lane}" for lane in range(16))
INTERVAL = 0.05
SHORTEST_OUTAGE = 0.2


class ErrorReply(Exception):
    pass


class Connection:
    def __init__(self, port, timeout=0.5):
        self._socket = socket.create_connection(("127.0.0.1", port), timeout)
        self._replies = self._socket.makefile("rb")

    def send(self, *words):
        parts = [str(word).encode() for word in words]
        self._socket.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))
        return self._read()

    def _read(self):
        line = self._replies.readline().decode()
        if not line:
            raise ConnectionResetError
        kind, text = line[0], line[1:-2]
        if kind == "-":
            raise ErrorReply(text)
        if kind == "*":
            return [self._read() for _ in range(int(text))]
        if kind == "$" and text != "-1":
            return self._replies.read(int(text) + 2)[:-2].decode()
        return text

    def close(self):
        self._replies.close()
        self._socket.close()


def ask(port, *words):
    with contextlib.closing(Connection(port, timeout=5)) as connection:
        return connection.send(*words)


class Witness:
    """Each lane adds numbers to a set of its own, so that it stays on one server behind a proxy."""

    def __init__(self, find_port, keys):
        self._find_port = find_port
        self._keys = keys
        self._acknowledged = [{} for _ in keys]
        self._is_done = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=(lane,)) for lane in range(len(keys))]

    def __enter__(self):
        for lane, thread in enumerate(self._threads):
            ask(self._find_port(), "SADD", self._keys[lane], "old")
            thread.start()
        return self

    def __exit__(self, *_):
        self._is_done.set()
        for thread in self._threads:
            thread.join()

    def _write(self, lane):
        number = 0
        while not self._is_done.wait(INTERVAL):
            with contextlib.suppress(OSError, ErrorReply), contextlib.closing(Connection(self._find_port())) as connection:
                while not self._is_done.is_set():
                    number += 1
                    connection.send("SADD", self._keys[lane], number)
                    self._acknowledged[lane][number] = time.monotonic()
                    time.sleep(INTERVAL)

    def downtime(self):
        """Of the worst-off lane, in seconds."""
        gaps = [[later - earlier for earlier, later in pairwise(lane.values())] for lane in self._acknowledged]
        return max(sum(gap - INTERVAL for gap in lane if gap > SHORTEST_OUTAGE) for lane in gaps)

    def loss(self):
        """Of the worst-off lane, in seconds; infinite if data from before the drill is gone."""
        return max(map(self._loss_of, range(len(self._keys))))

    def _loss_of(self, lane):
        present = set(ask(self._find_port(), "SMEMBERS", self._keys[lane]))
        if "old" not in present:
            return math.inf
        neighbours = pairwise(self._acknowledged[lane].items())
        steps = [later - earlier for (number, earlier), (_, later) in neighbours if str(number) not in present]
        return sum(step if step < SHORTEST_OUTAGE else INTERVAL for step in steps)
