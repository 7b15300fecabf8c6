"""An external Redis as programs use it. `topologies.open_redis` creates it."""

import math
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from topologies.drills.defaults import CLIENTS, EXTERNAL_TIMEOUT_SECONDS, KEY_PREFIX, RATE
from topologies.drills.external.address import Address
from topologies.drills.external.layout import discover
from topologies.drills.external.scenario import ExternalScenario, Waits, announcement, load_for
from topologies.drills.limits import Limits
from topologies.drills.report.files import create_folder
from topologies.drills.script.block import run_script
from topologies.drills.script.request import script_request
from topologies.drills.script.result import ScriptedDrill
from topologies.errors import UsageError


class ExternalRedis:
    """Any Redis or Valkey, as `open_redis` returns it: one server or proxy, Sentinel, or a cluster."""

    def __init__(self, address: Address) -> None:
        self.name: str = str(address)
        self._address = address
        self._scenario: ExternalScenario | None = None

    def __repr__(self) -> str:
        return f"<ExternalRedis {self.name}>"

    @contextmanager
    def under_load(
        self,
        name: str = "script",
        *,
        max_downtime_seconds: float | None = None,
        max_loss_seconds: float | None = None,
        report: str | Path | None = None,
        rate: float = RATE,
        clients: int = CLIENTS,
        progress: Callable[[str], None] | None = None,
        prefix: str = KEY_PREFIX,
        timeout_seconds: float = EXTERNAL_TIMEOUT_SECONDS,
        watch_seconds: float | None = None,
    ) -> Iterator[ScriptedDrill]:
        """Make a `with` block a drill, as on a stack. The result is unknown unless something is seen to happen to the servers.

        The clients write only keys that begin with `prefix`. `timeout_seconds` limits each wait: for a new primary, for writes
        to come back, and for the servers to settle. With `watch_seconds`, the wait after each fault lasts exactly so long.
        """
        limits = Limits(max_downtime_seconds, max_loss_seconds)
        request = script_request(
            name, target=self.name, limits=limits, report=report, rate=rate, clients=clients, progress=progress
        )
        waits = Waits(timeout_seconds, watch_seconds)
        check_options(prefix, waits)
        if self._scenario is not None:
            raise UsageError(f"a drill runs on {self.name} already; end its block first")
        layout = discover(self._address)
        for sentence in announcement(self._address, layout, load_for(layout, clients=clients, rate=rate), prefix):
            request.report_progress(sentence)
        create_folder(request.directory)
        self._scenario = ExternalScenario(self._address, layout, request, prefix=prefix, waits=waits)
        try:
            with run_script(request, self._scenario) as drill:
                yield drill
        finally:
            self._scenario = None

    def inject(self, command: str, *, heal: str | None = None) -> str:
        """Run a shell command that makes a fault, and watch its effect. If it fails, the drill's result is unknown.

        The command `heal` runs when the block ends, whatever happens, and even if this process is killed.
        """
        check_commands(command, heal)
        return self._running().inject(command, heal)

    def wait_until_healthy(self) -> None:
        """Wait for writes to come back, run the heals, and wait until the servers have settled."""
        self._running().wait_until_healthy()

    def _running(self) -> ExternalScenario:
        if self._scenario is None:
            raise UsageError(f"no drill runs on {self.name}; call this inside `with redis.under_load():`")
        return self._scenario


def check_options(prefix: str, waits: Waits) -> None:
    """Raises UsageError."""
    if not re.fullmatch(r"[^\s{}]+", prefix):
        raise UsageError(f"the prefix is {prefix!r}; use one without spaces or braces, such as shop:drill")
    if not 0 < waits.timeout_seconds < math.inf:
        raise UsageError(f"the timeout is {waits.timeout_seconds!r}; use a number of seconds above 0")
    if waits.watch_seconds is not None and not 0 <= waits.watch_seconds < math.inf:
        raise UsageError(f"the time to watch is {waits.watch_seconds!r}; use a number of seconds, 0 or more")


def check_commands(inject: str, heal: str | None) -> None:
    """Raises UsageError for an empty command, which often comes from a variable that is not set."""
    if not inject.strip():
        raise UsageError("the command that injects the fault is empty; write for example 'docker kill redis-1'")
    if heal is not None and not heal.strip():
        raise UsageError("the command that heals the fault is empty; write for example 'docker start redis-1'")
