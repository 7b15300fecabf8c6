"""The loss of a whole Docker host: its power is really cut, or everything of the stack on it is killed at once."""

import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from topologies.docker.engine.docker_client import docker_client
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.process import KillAndKeepDown
from topologies.errors import Unreachable
from topologies.stack.inventory import NodeEntry
from topologies.util.waiting import retry

SWITCH_SECONDS = 60.0
BOOT_SECONDS = 300.0
ANSWER_SECONDS = 5
POLL_SECONDS = 0.5


@dataclass(frozen=True)
class PowerSwitch:
    """Shell commands that cut the power of a host and give it back; `{host}` in them is its name in the spec."""

    off: str
    on: str

    def press(self, command: str, host: str) -> None:
        """Run one of the two; raises FaultFailed."""
        line = command.replace("{host}", host)
        try:
            subprocess.run(line, shell=True, check=True, capture_output=True, text=True, timeout=SWITCH_SECONDS)  # noqa: S602
        except subprocess.TimeoutExpired:
            raise FaultFailed(f"`{line}` took longer than {SWITCH_SECONDS:g} s") from None
        except subprocess.CalledProcessError as error:
            raise FaultFailed(f"`{line}` failed: {error.stderr.strip() or f'status {error.returncode}'}") from None


class LoseHost(KillAndKeepDown):
    """Without a switch, everything in the stack's containers on the host is killed, and its engine goes on."""

    name: ClassVar[str] = "lose-host"
    traits: ClassVar[Traits] = Traits(ends_servers=True, hits_endpoints=True, needs_replica=True, uses_power_switch=True)

    def __init__(self, containers: StackContainers, targets: Sequence[NodeEntry], power: PowerSwitch | None) -> None:
        super().__init__(containers, targets)
        self._power = power
        self._hosts = sorted({node.docker_host for node in targets})
        self._is_off = False

    def inject(self) -> str:
        if self._power is None:
            return super().inject()
        self._is_off = True
        for host in self._hosts:
            self._power.press(self._power.off, host)
        return f"the power of {' and '.join(self._hosts)} is off, with {', '.join(self.names)}"

    def evidence(self) -> str:
        if self._power is None:
            return super().evidence()
        for host in self._hosts:
            try:  # on a new connection: an old one would wait for its time-out
                docker_client(self.containers.inventory.engine_address(host), ANSWER_SECONDS)
            except Unreachable:
                continue
            raise FaultFailed(f"host {host} has no power, but its Docker engine answers")
        return f"the Docker engine of {' and '.join(self._hosts)} is silent"

    def heal(self) -> str:
        if self._power is not None and self._is_off:
            for host in self._hosts:
                self._power.press(self._power.on, host)
            self._is_off = False
        self.containers.engines.reconnect()
        # After a boot, Docker starts no container until the swarm has given its network back.
        passing = (Unreachable, OSError) if self._power is None else (Unreachable, OSError, FaultFailed)
        hosts = " and ".join(self._hosts)
        try:
            done = retry(f"{hosts} to come back", super().heal, BOOT_SECONDS, POLL_SECONDS, on=passing)
        except passing as error:
            raise FaultFailed(f"{hosts} did not come back within {BOOT_SECONDS:g} s: ", error) from None
        return done if self._power is None else f"the power of {hosts} is on again, {done}"
