"""The process that plays the workloads, inside the client container.

It speaks the protocol of `client_agent.py`: settings on the first line, then `clock`, `start`, `renew`, `stop`, `audit`, `tidy`
and `quit`.

    {"do": "stop"}   -> {"events": recorded so far, "threads": still running, "broken": what went wrong in this process, or null}
    {"do": "audit"}  -> {"unread": workloads that could not be read back}
    {"do": "tidy"}   -> {"left": keys that could not be removed}
"""

import json
import random
import sys
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any

import redis

from topologies.drills.load.client_agent import FLUSH_SECONDS, answer, serve, write_all
from topologies.drills.workloads.player import UNRECOVERED, Instance, Player, WorkloadSettings
from topologies.drills.workloads.registry import WORKLOADS
from topologies.recipes.cache_aside import DatabaseUnavailable
from topologies.servers.connect import connect_as_application
from topologies.util.waiting import Deadline, retry

RECOVERY_SECONDS = 10.0
JOIN_SECONDS = 15.0
RETRY_SECONDS = 0.2
CLEAN_UP_SECONDS = 20.0
AUDITOR = 999
"""The number of the instance that reads back."""


class WorkloadProcess:
    """All workloads of one process, and the thread that sends their events to the drill."""

    def __init__(self, settings: WorkloadSettings, emit: Callable[[bytes], None]) -> None:
        self._emit = emit
        self._sending = threading.Lock()
        self._ended = threading.Event()
        self._players = [WORKLOADS[name].player(name, settings) for name in settings.workloads]
        self._instances = [instance for player in self._players for instance in player.make_instances()]

    def flush(self) -> None:
        with self._sending:
            for player in self._players:
                lines = [player.lines.popleft() for _ in range(len(player.lines))]
                if lines:
                    self._emit("".join(f"{line}\n" for line in lines).encode())

    def _flush_regularly(self) -> None:
        while not self._ended.wait(FLUSH_SECONDS):
            self.flush()

    def start(self, origin: int) -> dict[str, Any]:
        for player in self._players:
            player.clock_origin = origin
            if not player.is_cut_off:
                try:
                    player.prepare(player.connect(patient=True))
                except DatabaseUnavailable as error:
                    raise SystemExit(f"the origin of {player.name} does not answer: {error}") from None
        threading.Thread(target=self._flush_regularly, daemon=True).start()
        for instance in self._instances:
            instance.start()
        return {"actors": len(self._instances)}

    def renew(self, seconds: float, changes: Mapping[str, Any]) -> dict[str, Any]:
        for player in self._players:
            player.renew(changes)
        for instance in self._instances:
            instance.restart_at = time.monotonic() + random.uniform(0, seconds)  # noqa: S311 - no secret
        return {}

    def _await_recovery(self) -> None:
        """Let the instances work until each has recovered from its errors, and record those that do not."""
        instances = [instance for instance in self._instances if instance.is_alive() and not instance.player.is_cut_off]
        deadline = Deadline("the workloads to recover", RECOVERY_SECONDS)
        while True:
            instances = [instance for instance in instances if not instance.has_recovered]
            if not instances or not deadline.pause():
                break
        for instance in instances:
            instance.record(UNRECOVERED, "", instance.player.now(), outcome="info")

    def stop(self) -> dict[str, Any]:
        self._await_recovery()
        for instance in self._instances:
            instance.stopped.set()
        deadline = Deadline("the workloads to end", JOIN_SECONDS)
        for instance in self._instances:
            instance.join(deadline.left)
        self.flush()
        failure = next((instance.failure for instance in self._instances if instance.failure), None)
        running = sum(instance.is_alive() for instance in self._instances)
        return {"events": sum(player.recorded for player in self._players), "threads": running, "broken": failure}

    def audit(self, seconds: float) -> dict[str, Any]:
        """Reads back what is left. A workload that cannot be read back gets no tally, so its record counts as incomplete."""
        unread = []
        for player in self._players:
            needs_reading = not player.is_cut_off or player.reads_back_on_both_sides
            if not needs_reading or _with_patience(player.read_back, player, seconds):
                player.record_tally()
            else:
                unread.append(player.name)
        self.flush()
        return {"unread": unread}

    def tidy(self) -> dict[str, Any]:
        left: list[int] = []
        for player in self._players:
            if player.is_cut_off:
                continue
            if not _with_patience(lambda one: left.append(one.player.clean_up(one.client)), player, CLEAN_UP_SECONDS):
                left.append(1)
        return {"left": sum(left)}

    def end(self) -> None:
        self._ended.set()
        for instance in self._instances:
            instance.stopped.set()


def _with_patience(job: Callable[[Instance], object], player: Player, seconds: float) -> bool:
    """Does a job, again and again while Redis or the database does not answer; whether it succeeded."""
    silent = (redis.RedisError, DatabaseUnavailable)
    try:
        retry("an answer", lambda: job(_Auditor(player)), seconds, RETRY_SECONDS, on=silent)
    except silent:
        return False
    return True


class _Auditor(Instance):
    """An instance with long timeouts. It is never started as a thread."""

    def __init__(self, player: Player) -> None:
        super().__init__(player, AUDITOR)
        self._client = player.connect(patient=True)


def main() -> None:
    """Serves commands until standard input ends."""
    connect_as_application()
    process = WorkloadProcess(WorkloadSettings.from_data(json.loads(sys.stdin.readline())), write_all)
    answer({"ready": True})
    serve(
        {
            "start": lambda request: process.start(request["origin"]),
            "renew": lambda request: process.renew(request["seconds"], request["settings"]),
            "stop": lambda _request: process.stop(),
            "audit": lambda request: process.audit(request["seconds"]),
            "tidy": lambda _request: process.tidy(),
        }
    )
    process.end()


if __name__ == "__main__":
    main()
