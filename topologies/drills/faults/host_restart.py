"""A Docker host restarts, and nobody gives a command: the stack must get ready for the next loss by itself."""

from topologies.docker.containers.node_containers import uptime_seconds
from topologies.docker.engine.docker_client import docker_client
from topologies.drills.faults.fault import Declaration, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.host_loss import BOOT_SECONDS, POLL_SECONDS, LoseHost
from topologies.drills.faults.power_switch import SWITCH_SECONDS
from topologies.drills.faults.process import Stop
from topologies.errors import Unreachable
from topologies.health.diagnosing.guarantees import host_loss_problems
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Message, Remedy, advised
from topologies.spreader.steadiness import FLAP_SECONDS
from topologies.stack.inventory import Inventory
from topologies.util.waiting import Deadline, retry

SPREAD_SECONDS = 30.0
"""Time for the switchovers, after `healing.steady_seconds`."""
NEVER = "0001-"
"""How Docker begins the time at which a container that has never stopped has finished."""


class RestartHost(LoseHost):
    """A power cut. With a switch, the heal only turns the power on. Without one, the drill starts the containers."""

    declaration = Declaration("restart-host", kind="crash")
    traits = Traits(ends_servers=True, hits_endpoints=True, needs_replica=True, uses_power_switch=True, heals_itself=True)

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | Message | None:
        if inventory.topology == "cluster" and not inventory.spec.get("healing", {}).get("spread"):
            turn_on = Remedy.UP(inventory.stack, "--set", "healing.spread=true")
            return advised(f"{drill} needs spreaders, and {inventory.stack} has none", turn_on)
        return None

    def prepare(self) -> None:
        """Wait until a further failure of this host does not count as flapping."""
        node, deadline = self.targets[0], Deadline("the pause between two restarts", FLAP_SECONDS, POLL_SECONDS)
        if not self.containers.inventory.declared.has_spreaders or self.containers.state(node)["FinishedAt"].startswith(NEVER):
            return
        while uptime_seconds(self.containers.engines.of(node), self.containers.state(node)) < FLAP_SECONDS and deadline.pause():
            pass

    def evidence(self) -> str:
        """A command that shuts a machine down may return before it is off."""
        return retry("the host to be off", super().evidence, SWITCH_SECONDS, POLL_SECONDS, on=(FaultFailed,))

    def heal(self) -> str:
        """The second call, at the end of the repetition, also starts what Docker has left stopped."""
        if self.scene.power is None or not self._is_off:
            return super().heal()
        (host,) = self._hosts
        self.scene.power.press(self.scene.power.on, host)
        self._is_off = False
        address = self.containers.inventory.engine_address(host)
        retry(f"{host} to boot", lambda: docker_client(address).close(), BOOT_SECONDS, POLL_SECONDS, on=(Unreachable,))
        self.containers.engines.reconnect()
        return f"the power of {host} is on again"

    def await_self_healing(self) -> str | None:
        inventory = self.access.inventory
        deadline = Deadline("a safe layout", inventory.declared.healing.steady_seconds + SPREAD_SECONDS, POLL_SECONDS)
        while True:
            observation = observe_stack(self.access)
            if not (problems := [*shape_problems(observation, inventory), *host_loss_problems(observation, inventory)]):
                self.scene.report_progress(
                    f"  the stack survives the loss of any host again, {deadline.elapsed:.0f} s after all nodes were back"
                )
                return None
            if not deadline.pause():
                return f"{deadline.elapsed:.0f} s after all nodes were back, {problems[0].text}"


class ShutDownHost(RestartHost):
    """A clean shutdown, in which the primaries hand over."""

    declaration = Declaration("shut-down-host", kind="stop")

    def inject(self) -> str:
        return super().inject() if self.scene.power else Stop(self.scene, self.targets).inject()
