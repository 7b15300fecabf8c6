"""The crash of a server whose start script lives on, and has a replica promoted (topologies/node/crash.sh)."""

from topologies.docker.containers.node_containers import uptime_seconds
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Declaration, Traits
from topologies.drills.faults.process import RESTART_DELAY_SECONDS, START_SECONDS, CrashRestart
from topologies.drills.judge.objectives import policy_of
from topologies.plan.config_files import DATA
from topologies.servers.elections import has_recent_election
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Inventory, NodeEntry

ROUNDING_SECONDS = 0.5
"""Added to the node timeout, because the start script counts the time since an election in whole seconds."""


def _forget_last_crash(containers: StackContainers, node: NodeEntry) -> None:
    containers.run(node, f"rm -f {DATA}/last-crash")


class CrashProcess(CrashRestart):
    """A single crash. It keeps its distance from earlier faults, so that neither Docker nor the node sees a crash loop."""

    declaration = Declaration(
        "crash-process",
        kind="restart",
        summary="the server of one primary is killed, at a moment when a replica can take over at once",
        topologies=("sentinel", "cluster"),
        needs_one_primary=True,
    )
    traits = Traits(ends_servers=True)

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | None:
        if policy_of(inventory).failover("restart") is None:
            reason = f"{drill} needs replication.failover_on_crash, which brings no writes back on {inventory.stack}"
            return f"{reason}; run crash-restart"
        return None

    @property
    def _node_timeout(self) -> float:
        cluster = self.access.inventory.cluster
        return cluster.node_timeout_ms / 1000 if cluster else 0.0

    def prepare(self) -> None:
        self.for_each_target("a quiet period", self._quiet_period, START_SECONDS + 4 * self._node_timeout)
        self.containers.each(self.targets, lambda node: _forget_last_crash(self.containers, node))
        self._note_starts()

    def _quiet_period(self, node: NodeEntry) -> str | None:
        container = self.containers.of(node).attrs
        uptime = uptime_seconds(self.containers.engines.of(node), container["State"])
        if container["RestartCount"] and uptime < max(RESTART_DELAY_SECONDS, 2 * self._node_timeout):
            return None
        return None if self._node_timeout and self._has_recent_election(node.shard) else "over"

    def _has_recent_election(self, shard: int) -> bool:
        with Fleet(self.access, [node for node in self.access.inventory.data_nodes if node.shard == shard]) as fleet:
            return True in fleet.each(lambda link: has_recent_election(link, self._node_timeout + ROUNDING_SECONDS)).values()
