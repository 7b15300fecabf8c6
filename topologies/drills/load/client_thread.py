"""One simulated application instance: a thread that writes, sometimes reads, and records how each request ended."""

import contextlib
import json
import threading
import time
from collections import Counter, deque
from typing import Any

import redis

from topologies.drills.events import CHUNK, Client, Lane, Reserve, Shed, encode
from topologies.drills.external.address import name_of
from topologies.drills.load import connections
from topologies.drills.load.process_settings import ClientSettings, LaneSettings
from topologies.drills.load.requests import ALREADY_WRITTEN, LastRequest, classify, error_name, last_request

RESERVE = 1000
RESERVE_AHEAD = 500
"""Numbers are reserved this far ahead, so that the reservation has left the process before they are used."""
LONGEST_SLEEP = 0.2
REPEAT_SECONDS = 0.05
CLOSED_BY_SERVER = ("closed", "reset", "ssleoferror")


def names_of(settings: ClientSettings) -> dict[tuple[str, int], str]:
    """The names of nodes by address, as they stand in the history."""
    return {(node.host, node.port): json.dumps(node.name) for node in settings.nodes}


def content_of(run: str, lane: int, value: int, payload_bytes: int) -> str:
    """What write `value` of a lane stores. It names this one write."""
    mark = f"{run}.{lane}.{value}"
    return mark if payload_bytes <= len(mark) else mark.ljust(payload_bytes, ".")


def key_of(settings: ClientSettings, lane: LaneSettings, value: int) -> str:
    """The stream that holds write `value`. On an external Redis a lane has only one, which a proxy keeps on one server."""
    number = 0 if settings.external else value // CHUNK
    return f"{lane.key}:{number}"


class ClientThread(threading.Thread):
    """Runs until `stop` is set. Another thread sends `lines` to the drill.

    Open loop: request k is planned at `start_at + k / rate`. A client that is late sends at once, and the delay is recorded.
    Requests that are later than the request time-out are counted but not sent: a user who waited for them has given up.
    Closed loop, or without a rate: the next request is planned when the last one has ended, so none is late.
    """

    def __init__(self, settings: ClientSettings, lane: LaneSettings, phase: float) -> None:
        """`phase` (0 to 1) shifts the plan, so that not all clients send or reconnect at the same moment."""
        super().__init__(name=f"client-{lane.client}", daemon=True)
        self._settings = settings
        self.lane = lane
        self._origin = 0
        self._phase = phase
        self._node_names = names_of(settings)
        self._client: connections.Client | None = None
        self._request = LastRequest()
        self._operation = 0
        self.lines: deque[str] = deque()
        self.connected = threading.Event()
        self.begin = threading.Event()
        self.stop = threading.Event()
        self.start_at = 0
        self.value = 0
        self.last_confirmed = 0
        self.reserved = 0
        self.operations = 0
        self.acknowledged = 0
        self.acknowledged_runs: list[list[int]] = []
        """The first and the last value of each unbroken run of acknowledged writes."""
        self.failures: Counter[str] = Counter()
        """How many writes were not acknowledged, by error."""
        self.last_acknowledged_start = 0
        self._renewal: tuple[float, ClientSettings] | None = None
        self._expects_closing = False
        """Whether its password has changed. Servers close its connections once when they revoke the old one."""

    def renew(self, settings: ClientSettings, seconds: float) -> None:
        """Have the client connect with other settings, `seconds` from now."""
        self._renewal = (time.monotonic() + seconds, settings)

    def declare(self, origin: int) -> None:
        """Record client and lane. The time of the history counts from `origin`."""
        self._origin = origin
        lane, settings = self.lane, self._settings
        self.lines.append(encode(Client(lane.client, f"client-{lane.client}", settings.side, settings.mode)))
        self.lines.append(encode(Lane(lane.lane, lane.client, lane.key, lane.slot, lane.shard)))
        self._reserve()

    def _reserve(self) -> None:
        self.reserved += RESERVE
        self.lines.append(encode(Reserve(self.lane.lane, self.reserved)))

    @property
    def is_exhausted(self) -> bool:
        """Whether it has sent all the writes that it may send."""
        external = self._settings.external
        return external is not None and self.value >= external.most_writes

    def run(self) -> None:
        self._request = last_request()
        self._connect_first()
        self.begin.wait()
        rate = self._settings.rate
        interval = int(1e9 / rate) if rate else 0
        is_open_loop = interval and not self._settings.closed_loop
        planned = self.start_at + int(self._phase * interval)
        patience = int(max(self._settings.request_timeout, self._settings.patience_seconds) * 1e9)
        read_every = self._settings.read_every
        clock = time.monotonic_ns
        while not self.stop.is_set() and not self.is_exhausted:
            now = clock()
            if now < planned:
                time.sleep(min((planned - now) / 1e9, LONGEST_SLEEP))
                continue
            if not is_open_loop:
                planned = now
            elif now - planned > patience:
                given_up = (now - planned - patience) // interval + 1
                self._record_not_sent(given_up, planned, planned + given_up * interval)
                planned += given_up * interval
                continue
            self._change_connection()
            self._operation += 1
            if read_every and (self._operation + self.lane.client) % read_every == 0 and self.last_confirmed:
                self._read(planned)
            else:
                self._write(planned)
            planned += interval

    def _connect_first(self) -> None:
        """Connect before the plan begins: how long that takes is no part of the drill."""
        with contextlib.suppress(redis.RedisError, OSError):
            self._connection().execute_command("EXISTS", key_of(self._settings, self.lane, 1))
        self.connected.set()

    def _change_connection(self) -> None:
        """Close the connection if it is time for a new one, which the next request opens."""
        renewal, every = self._renewal, self._settings.reconnect_every
        is_due = renewal is not None and time.monotonic() >= renewal[0]
        if renewal is not None and is_due:
            self._expects_closing |= renewal[1].password != self._settings.password
            self._settings, self._renewal = renewal[1], None
            self._node_names |= names_of(self._settings)
        if is_due or (every and self.lane.client % 2 and (self._operation + int(self._phase * every)) % every == 0):
            self._disconnect()

    def _disconnect(self) -> None:
        if self._client is not None:
            self._client.close()
            self._client = None

    def _record_not_sent(self, count: int, start: int, end: int) -> None:
        lane = self.lane
        self.lines.append(encode(Shed(lane.client, lane.lane, count, start - self._origin, end - self._origin)))

    def _connection(self) -> connections.Client:
        if self._client is None:
            self._client = connections.connect(self._settings)
        return self._client

    def _execute(self, *command: Any) -> Any:
        """Run a command; with `patience_seconds`, repeat it after an error, each time on a new connection.

        Without patience, it repeats only the one command whose connection a revocation has closed.
        """
        deadline = time.monotonic() + self._settings.patience_seconds
        is_repeated = False
        while True:
            try:
                return self._connection().execute_command(*command)
            except Exception as error:
                if is_repeated and error_name(error) == ALREADY_WRITTEN:
                    return None  # the first attempt was done, only its answer was lost
                _, name = classify(error, self._request.sends, self._settings.retries)
                if self._expects_closing and name in CLOSED_BY_SERVER:
                    self._expects_closing = False
                elif time.monotonic() >= deadline or self.stop.is_set():
                    raise
            is_repeated = True
            self._disconnect()
            time.sleep(REPEAT_SECONDS)

    def _write(self, planned: int) -> None:
        self.value += 1
        value = self.value
        if value > self.reserved - RESERVE_AHEAD:
            self._reserve()
        settings, lane = self._settings, self.lane
        outcome, error_name = "ok", None
        is_stored = False
        self._request.begin()
        start = time.monotonic_ns()
        try:
            text = content_of(settings.run, lane.lane, value, settings.payload_bytes)
            self._execute("XADD", key_of(settings, lane, value), f"{value}-0", "v", text)
            is_stored = True
            if settings.mode != "plain":
                error_name = self._missing_confirmation(self._connection(), key_of(settings, lane, value))
                outcome = "ok" if error_name is None else "info"
        except Exception as error:
            outcome, error_name = classify(error, self._request.sends, self._settings.retries)
            if is_stored:
                outcome = "info"  # the request for a confirmation was refused, not the write
        end = time.monotonic_ns()
        if outcome == "ok":
            if self.acknowledged_runs and self.acknowledged_runs[-1][1] == value - 1:
                self.acknowledged_runs[-1][1] = value
            else:
                self.acknowledged_runs.append([value, value])
            self.last_confirmed = value
            self.acknowledged += 1
            self.last_acknowledged_start = start - self._origin
            if self._request.sends > 1:
                error_name = f"sent-{self._request.sends}-times"
        else:
            self.failures[error_name or outcome] += 1
        self._record("w", value, start, end, planned, outcome, error_name)

    def _missing_confirmation(self, client: Any, key: str) -> str | None:
        """None if enough replicas have the write; otherwise nobody knows what becomes of it."""
        settings = self._settings
        options = {}
        if settings.discovery == "cluster":
            options["target_nodes"] = client.get_node_from_key(key)
        if settings.mode == "wait":
            replicas = client.execute_command("WAIT", settings.acks, settings.acks_ms, **options)
            is_confirmed = replicas >= settings.acks
            shortfall = f"wait-{replicas}-of-{settings.acks}"
        else:
            local, replicas = client.execute_command("WAITAOF", 1, settings.acks, settings.acks_ms, **options)
            is_confirmed = local >= 1 and replicas >= settings.acks
            shortfall = f"waitaof-{local}-{replicas}-of-1-{settings.acks}"
        if not self._request.confirmed_on_same_connection:
            return "wait-elsewhere"
        return None if is_confirmed else shortfall

    def _read(self, planned: int) -> None:
        """Read the newest entry of the stream that holds the last confirmed write; its number is 0 if there is none."""
        outcome, error_name, value = "ok", None, 0
        self._request.begin()
        start = time.monotonic_ns()
        try:
            key = key_of(self._settings, self.lane, self.last_confirmed)
            value = newest_value(self._execute("XREVRANGE", key, "+", "-", "COUNT", 1))
        except Exception as error:
            outcome, error_name = "fail", classify(error, self._request.sends, self._settings.retries)[1]
        self._record("r", value, start, time.monotonic_ns(), planned, outcome, error_name)

    def _record(self, letter: str, value: int, start: int, end: int, planned: int, outcome: str, error_name: str | None) -> None:
        """Write the same line as `encode`, but faster: node and error names need no escaping."""
        self.operations += 1
        if not self._settings.record:
            return
        lane, origin = self.lane, self._origin
        address = self._request.address
        node = "null" if address is None else self._node_names.get(address) or self._name_node(address)
        tail = '"]' if error_name is None else f'","{error_name}"]'
        self.lines.append(
            f'["{letter}",{lane.client},{self._operation},{lane.lane},{value},{node},{start - origin},{end - start},'
            f'{start - planned},"{outcome}{tail}'
        )

    def _name_node(self, address: tuple[str, int]) -> str:
        """The servers of an external Redis go by their addresses, because new ones may appear during the drill."""
        if self._settings.external is None or self._settings.discovery == "address":
            return "null"
        self._node_names[address] = json.dumps(name_of(address))
        return self._node_names[address]


def newest_value(entries: Any) -> int:
    """The number of the first entry in a reply to XREVRANGE, which redis-py may have parsed; 0 if it is empty."""
    if not entries:
        return 0
    entry_id = entries[0][0]
    text = entry_id.decode() if isinstance(entry_id, bytes) else str(entry_id)
    return int(text.partition("-")[0])
