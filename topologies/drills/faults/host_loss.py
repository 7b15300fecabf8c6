"""The loss of a whole Docker host: its power is really cut, or everything of the stack on it is killed at once."""

from topologies.docker.engine.docker_client import docker_client
from topologies.drills.faults.fault import Declaration, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.process import Crash
from topologies.errors import Unreachable
from topologies.util.waiting import retry

BOOT_SECONDS = 300.0
ANSWER_SECONDS = 5
POLL_SECONDS = 0.5


class LoseHost(Crash):
    """Without a switch, everything in the stack's containers on the host is killed, and its engine goes on."""

    declaration = Declaration("lose-host", kind="crash")
    traits = Traits(ends_servers=True, hits_endpoints=True, needs_replica=True, uses_power_switch=True)

    _is_off = False

    @property
    def _hosts(self) -> list[str]:
        return sorted({node.docker_host for node in self.targets})

    def inject(self) -> str:
        if self.scene.power is None:
            return super().inject()
        self._is_off = True
        for host in self._hosts:
            self.scene.power.press(self.scene.power.off, host)
        return f"the power of {' and '.join(self._hosts)} is off, with {', '.join(self.names)}"

    def evidence(self) -> str:
        if self.scene.power is None:
            return super().evidence()
        for host in self._hosts:
            try:  # on a new connection: an old one would wait for its time-out
                docker_client(self.containers.inventory.engine_address(host), ANSWER_SECONDS)
            except Unreachable:
                continue
            raise FaultFailed(f"host {host} has no power, but its Docker engine answers")
        return f"the Docker engine of {' and '.join(self._hosts)} is silent"

    def heal(self) -> str:
        if self.scene.power is not None and self._is_off:
            for host in self._hosts:
                self.scene.power.press(self.scene.power.on, host)
            self._is_off = False
        self.containers.engines.reconnect()
        # After a boot, Docker starts no container until the swarm has given its network back.
        passing = (Unreachable, OSError) if self.scene.power is None else (Unreachable, OSError, FaultFailed)
        hosts = " and ".join(self._hosts)
        try:
            done = retry(f"{hosts} to come back", super().heal, BOOT_SECONDS, POLL_SECONDS, on=passing)
        except passing as error:
            raise FaultFailed(f"{hosts} did not come back within {BOOT_SECONDS:g} s: ", error) from None
        return done if self.scene.power is None else f"the power of {hosts} is on again, {done}"
