"""Runs the real drill on a modelled case with a fake clock. Only the connections and the clients' threads are replaced."""

import math
from collections import defaultdict
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import redis

from tests.unit.clock import FakeClock
from tests.unit.drills.calibration.model import TIMEOUT, Removal
from topologies.drills.external.address import Address
from topologies.drills.external.external_redis import ExternalRedis
from topologies.drills.external.layout import Layout
from topologies.drills.load.client_agent import ClientAgent
from topologies.drills.load.process_settings import ClientSettings
from topologies.drills.load.requests import last_request

CLIENTS = 6
RATE = 120
PROXY_TIMEOUT = 0.2
ADDRESS = Address(host="redis.test", port=6379)
SLOTS = {1: ((0, 5460),), 2: ((5461, 10922),), 3: ((10923, 16383),)}


class Servers:
    """What a case looks like from outside. `zero` is the time of the fault's command on the drill's clock."""

    def __init__(self, case, clock):
        self.case = case
        self.clock = clock
        self.zero = math.inf
        self.streams = defaultdict(list)
        self.first_read = math.inf

    @property
    def now(self):
        return self.clock.monotonic() - self.zero

    def stop_at(self, shard, moment):
        return next((stop for stop in self.case.stops if stop.shard == shard and stop.start <= moment < stop.end), None)

    def generation(self, shard, moment, *, is_old_connection=False):
        """How often the primary has changed for a client."""
        changes = [change for change in self.case.new_primaries if change.shard == shard]
        return sum((change.demoted if is_old_connection else change.at) <= moment for change in changes)

    def layout(self):
        if self.case.setup in ("server", "proxy"):
            return Layout(kind="address", primaries={1: (ADDRESS.host, ADDRESS.port)})
        primaries = {shard + 1: (f"shard-{shard}", self.generation(shard, self.now)) for shard in self.case.shards}
        return Layout(kind=self.case.setup, primaries=primaries, slots=SLOTS if self.case.setup == "cluster" else {})

    def read(self, shard, key, connected_at):
        removals = [removal for removal in self.case.removals if removal.shard == shard and removal.at <= self.now]
        self.first_read = min(self.first_read, self.now)
        misrouting = self.case.misrouting
        if misrouting and misrouting.shard == shard and connected_at < self.first_read + misrouting.seconds:
            removals.append(Removal(shard, self.now, misrouting.since, math.inf))
        return [
            entry
            for written, entry in self.streams[key]
            if not any(removal.start <= written - self.zero < removal.end for removal in removals)
        ]


class SurveyConnection:
    def __init__(self, servers, server):
        self._servers = servers
        self._denied = servers.case.denied
        self._shard = 0
        self._generation = servers.generation(0, servers.now)
        if server[0] != ADDRESS.host:
            self._shard, self._generation = int(server[0].removeprefix("shard-")), server[1]
        stop = servers.stop_at(self._shard, servers.now)
        if servers.case.setup == "proxy":
            self._denied = {"INFO", "HELLO", "DBSIZE"}
        elif stop and (stop.how == "dead" or (stop.how == "frozen" and stop.end - servers.now > 1)):
            raise redis.ConnectionError("no answer")

    def _require(self, command):
        if command in self._denied:
            raise redis.exceptions.NoPermissionError(command)

    def _role(self):
        is_demoted = self._generation < self._servers.generation(self._shard, self._servers.now, is_old_connection=True)
        return "slave" if is_demoted else "master"

    def info_fields(self):
        if "INFO" in self._denied:
            return {}
        evictions = [removal for removal in self._servers.case.removals if removal.is_eviction and removal.shard == self._shard]
        return {
            "run_id": f"{self._shard}-{self._generation}",
            "role": self._role(),
            "maxmemory": 1000,
            "maxmemory_policy": "allkeys-lru",
            "evicted_keys": sum(eviction.at <= self._servers.now for eviction in evictions),
        }

    def execute_command(self, command, *_arguments):
        self._require(command)
        return ["server", "redis", "role", self._role()]

    def dbsize(self):
        self._require("DBSIZE")
        return 0


class ClientConnection:
    """A write moves `clock`, the time of the client that sends it."""

    def __init__(self, servers, settings, clock):
        self._servers = servers
        self._settings = settings
        self._clock = clock
        self._connected_at = servers.now

    def execute_command(self, command, key, *arguments):
        lane = next(lane for lane in self._settings.lanes if key.startswith(f"{lane.key}:"))
        is_proxy = self._servers.case.setup == "proxy"
        shard = (lane.lane + int(key.rpartition(":")[2])) % 3 if is_proxy else lane.shard - 1
        if command == "XADD":
            return self._write(shard, key, entry=(arguments[0], list(arguments[1:])))
        if command == "XRANGE":
            first, last = (0, math.inf) if arguments == ("-", "+") else arguments
            entries = self._servers.read(shard, key, self._connected_at)
            return [entry for entry in entries if first <= int(entry[0].partition("-")[0]) <= last]
        return 1

    def _write(self, shard, key, entry):
        servers = self._servers
        is_proxy = servers.case.setup == "proxy"
        moment = self._clock.monotonic() - servers.zero
        stop = servers.stop_at(shard, moment)
        self._clock.sleep(servers.case.latency)
        if stop and stop.how == "dead" and not is_proxy:
            raise redis.ConnectionError("Connection refused")
        generation = servers.generation(shard, moment, is_old_connection=True)
        last_request().connection = SimpleNamespace(host=f"shard-{shard}", port=generation)
        last_request().sends += 1
        if stop and stop.how == "dead":
            raise redis.ResponseError("upstream failure")
        if stop and stop.how == "readonly":
            raise redis.ReadOnlyError("You can't write against a read only replica.")
        wait = stop.end - moment if stop else 0.0
        servers.streams[key].append((self._clock.monotonic() - servers.case.latency + wait, entry))
        patience = PROXY_TIMEOUT if is_proxy else self._settings.request_timeout
        self._clock.sleep(min(wait, patience))
        if wait > patience:
            raise redis.ResponseError("upstream failure") if is_proxy else redis.TimeoutError("Timeout reading from socket")
        return entry[0]


class ClientProcess:
    """Lets each client catch up with the drill's clock whenever the drill asks something."""

    failure = None
    exit_code = 0

    def __init__(self, monkeypatch, servers, data, keep):
        self._settings = ClientSettings.from_data(data)
        self._servers = servers
        self._agent = ClientAgent(self._settings, keep)
        self._clock = SettableClock()
        self._next_write = {}
        monkeypatch.setattr("topologies.drills.load.client_thread.time", self._clock)
        connect = lambda settings: ClientConnection(servers, settings, self._clock)  # noqa: E731
        monkeypatch.setattr("topologies.drills.load.connections.connect", connect)

    def ask(self, do, **arguments):
        arguments.pop("within", None)
        self._catch_up()
        if do == "start":
            for number, client in enumerate(self._agent.clients):
                client.declare(0)
                client._request = last_request()
                self._next_write[client] = self._servers.clock.monotonic() + number / RATE
            return {}
        if do == "stop":
            self._next_write = {}
            return {"operations": self._agent.count()["operations"], "threads": 0, "exhausted": False}
        if do == "last_acknowledged":
            return {"lanes": {str(lane): start for lane, start in self._agent.last_acknowledged()["lanes"].items()}}
        return getattr(self._agent, do)(**arguments)

    def _catch_up(self):
        for client in self._next_write:
            while self._next_write[client] < self._servers.clock.monotonic():
                self._clock.set(self._next_write[client])
                client._write(self._clock.monotonic_ns())
                self._next_write[client] = max(self._next_write[client] + 1 / self._settings.rate, self._clock.monotonic())
        self._agent.flush()

    def close(self, _seconds):
        return


class SettableClock(FakeClock):
    def set(self, seconds):
        self._nanoseconds = round(seconds * 1e9)


def run_drill(case, monkeypatch, folder):
    """Return the drill's report."""
    clock = FakeClock(tick=1e-6)
    clock.sleep(1)
    servers = Servers(case, clock)
    replacements = {
        "util.waiting.time": clock,
        "drills.report.html.save": lambda *_: None,
        "drills.external.external_redis.discover": lambda _address: servers.layout(),
        "drills.external.survey.rediscover": lambda _address, first: replace(first, primaries=servers.layout().primaries),
        "drills.external.survey.connect": lambda _address, server, *_, **__: nullcontext(SurveyConnection(servers, server)),
        "drills.external.survey.read_info": SurveyConnection.info_fields,
        "drills.external.target.ExternalTarget.require_writable": lambda _self: None,
        "drills.external.target.start_process": lambda data, keep, _container: ClientProcess(monkeypatch, servers, data, keep),
        "drills.external.target.synchronise": lambda _process: SimpleNamespace(now=clock.monotonic_ns, origin=0, error=0),
    }
    for name, replacement in replacements.items():
        monkeypatch.setattr(f"topologies.{name}", replacement)
    external = ExternalRedis(ADDRESS)
    options = {"max_downtime_seconds": case.max_downtime, "max_loss_seconds": case.max_loss, "timeout_seconds": TIMEOUT}
    with external.under_load(report=folder, rate=RATE, clients=CLIENTS, watch_seconds=case.watch, **options) as drill:
        servers.zero = clock.monotonic()
        external.inject("true")
    return drill.report
