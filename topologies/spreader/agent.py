"""The main program of a spreader: a container on each Docker host of a cluster, which speaks only to Redis.

When its own host has so many primaries that its loss would stop all failovers, it hands some to other hosts. So only one agent
acts at a time, and it is the one whose host has stayed up, and has seen what the others did.
"""

import logging
import signal
import sys
import time
from pathlib import Path

from topologies.errors import ToolkitError
from topologies.health.diagnosing.hosts import majority_warnings, silent_host_names
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.shards import live_shard_of
from topologies.operations.primary_spread import uneven_primaries
from topologies.operations.switchover import switchover
from topologies.servers.announcements import OPERATION, SPREADING, announce, is_announced
from topologies.servers.node_connections import Fleet
from topologies.spreader.steadiness import Steadiness
from topologies.stack.inventory import Access, Credentials, Inventory

CONFIG = Path("/config")
CODE, INVENTORY, PASSWORD = "spreader/code.b64", "spreader/inventory.json", "data/admin.password"
POLL_SECONDS = 1.0
PAUSE_PER_CPU_SECOND = 50
"""An observation of a hundred nodes is expensive, so a longer pause follows it."""

log = logging.getLogger(__name__)


def main() -> None:
    """Watch the stack until the container stops. The argument is the name of this Docker host."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    logging.basicConfig(format="%(asctime)s %(message)s", level=logging.INFO)
    while True:  # `up` replaces the files while the agent runs
        files = _read_files()
        access = Access(inventory=Inventory.model_validate_json(files[0]), credentials=Credentials.of({"admin": files[1]}))
        with Fleet(access) as fleet:
            spreader = Spreader(access, sys.argv[1], fleet)
            while _read_files() == files:
                began = time.process_time()
                spreader.work(time.monotonic())
                pause = max(POLL_SECONDS, PAUSE_PER_CPU_SECOND * (time.process_time() - began))
                time.sleep(min(pause, spreader.steady_seconds / 3))


def _read_files() -> tuple[str, str]:
    return (CONFIG / INVENTORY).read_text(), (CONFIG / PASSWORD).read_text()


def due_promotions(observation: Observation, inventory: Inventory, host: str) -> tuple[str, ...]:
    """The replicas that the agent of `host` promotes, in this order. A layout that is uneven but safe stays as it is. Pure."""
    steps = uneven_primaries(observation, inventory) if any(majority_warnings(observation, inventory)) else ()
    giver = live_shard_of(observation, inventory, steps[-1]).primary if steps else None
    return steps if giver and inventory.node(giver).docker_host == host else ()


class Spreader:
    def __init__(self, access: Access, host: str, fleet: Fleet) -> None:
        self._access, self._host, self._fleet = access, host, fleet
        self._steadiness = Steadiness(access.inventory.docker_hosts)
        self._state = ""
        self.steady_seconds: float = access.inventory.spec["healing"]["steady_seconds"]

    def work(self, now: float) -> None:
        """Observe the stack once, and switch over if that is due."""
        inventory = self._access.inventory
        observation = observe_fleet(self._fleet, inventory)
        if observation.closed_nodes or is_announced(self._fleet, OPERATION):
            self._steadiness.note_operation()
            self._tell("waiting: an operation has not ended")
        elif problems := shape_problems(observation, inventory):
            self._steadiness.note_trouble(now, silent_host_names(observation, inventory))
            self._tell(f"waiting: {problems[0].text}")
        elif not self._steadiness.note_calm(now, self.steady_seconds):
            flapping = " and ".join(sorted(self._steadiness.flapping))
            self._tell(f"waiting longer, because host {flapping} has flapped" if flapping else "waiting for a steady stack")
        elif promotions := due_promotions(observation, inventory, self._host):
            self._spread(promotions, now)
        else:
            self._tell("this host has no primary to give away")

    def _spread(self, promotions: tuple[str, ...], now: float) -> None:
        """An operation announces itself before it looks for an agent, and so does the agent: one of them sees the other."""
        self._state = ""
        try:
            with Fleet(self._access) as subscribers:
                if not announce(subscribers, SPREADING) or is_announced(self._fleet, OPERATION):
                    return
                for node in promotions:
                    switchover(self._access, to=node, report=log.info)
        except ToolkitError as error:
            log.warning("the switchover failed, and is tried again when the stack is steady: %s", error)
            self._steadiness.note_trouble(now)

    def _tell(self, state: str) -> None:
        if state != self._state:
            log.info(state)
        self._state = state
