"""The faults that are in force in a stack. They are those of the drills, without a schedule."""

import logging
import random
import re
from collections.abc import Sequence

from topologies.drills import steady_state
from topologies.drills.faults.fault import Fault, Scene
from topologies.drills.faults.network import Isolate, SlowLink
from topologies.drills.faults.plan import FaultPlan
from topologies.drills.faults.planned_change import Reshard
from topologies.drills.faults.process import Crash, Hang
from topologies.drills.faults.process_crash import CrashProcess
from topologies.drills.faults.rolling_restart import DockerRestart
from topologies.drills.faults.targets import choose_targets
from topologies.drills.script.failover import failover_problem, why_no_failover
from topologies.drills.script.known_roles import Key, KnownRoles
from topologies.drills.script.rejoin import demote_replaced_primaries, reconnect, unanswered_ping
from topologies.drills.script.steps import Steps
from topologies.errors import ToolkitError, UsageError
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.endpoint_routes import misrouted_endpoints
from topologies.health.observing.observation import observe_fleet, observe_stack
from topologies.health.observing.replica_lag import with_lags
from topologies.operations.converge.hand_back import hand_back
from topologies.operations.switchover import switchover
from topologies.plan.stop_order import stop_order
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, NodeEntry
from topologies.util.waiting import wait_until

Targets = Sequence[NodeEntry]

HEALTHY_SECONDS = 60.0
POLL_SECONDS = 0.02

log = logging.getLogger(__name__)


class ActiveFaults:
    """With `protects_data`, a fault is refused that would end the last copy of data that is in memory only."""

    def __init__(self, access: Access, *, protects_data: bool = False) -> None:
        self.has_resharded = False
        self._steps: Steps | None = None
        self._access = access
        self._protects_data = protects_data
        self._scene = Scene(access, other_side=[access.inventory.network.subnet])
        self._faults: list[Fault] = []
        self._reshards: list[Reshard] = []
        """Healed last, because slots move only in a healthy cluster."""
        self._away: set[str] = set()
        """Nodes that are crashed, hung or isolated."""
        self._has_lost_primary = False
        self._known = KnownRoles(access)

    @property
    def is_recorded(self) -> bool:
        return self._steps is not None

    def record_in(self, steps: Steps | None) -> None:
        """Make all further faults and heals steps of a drill, until this is called with None."""
        self._steps = steps

    def choose(self, target: str, key: Key) -> tuple[NodeEntry, ...]:
        """Resolve a target to nodes. Raises UsageError if there are none, or one is already crashed, hung or isolated."""
        self._known.refresh()
        shard = self._known.shard_of(key)
        inventory = self._known.roles.inventory
        if re.fullmatch(r"(node|sentinel)(-\d+)+", target):
            nodes: tuple[NodeEntry, ...] = (inventory.node(target),)
        elif target == "replica":
            nodes = tuple(node for node in self._known.roles.in_shard(target, shard) if node.name not in self._away)[:1]
        else:
            words = f"primary of shard {shard}" if target == "primary" else target
            nodes = choose_targets(words, self._known.roles, random.Random(0))  # noqa: S311 - every run makes the same choice
        if not nodes:
            raise UsageError(f"{inventory.stack} has no replica that runs")
        if away := [node.name for node in nodes if node.name in self._away]:
            raise UsageError(f"{', '.join(away)} has a fault already; call wait_for_failover() or heal() first")
        return nodes

    def crash(self, targets: Targets) -> str:
        self._protect_last_copies(targets)
        return self._take_away(Crash(self._scene, targets))

    def crash_process(self, targets: Targets) -> str:
        inventory = self._access.inventory
        hits_primary = any(node.name in self._known.serving.primaries.values() for node in targets)
        awaits_takeover = hits_primary and inventory.topology == "replication" and not inventory.declared.uses_aof
        if inventory.declared.restart_policy == "never" or awaits_takeover:  # only the heal brings such a node back
            return self.crash(targets)
        self._protect_last_copies(targets)
        self._has_lost_primary |= hits_primary
        return self._inject(CrashProcess(self._scene, targets))

    def hang(self, targets: Targets) -> str:
        return self._take_away(Hang(self._scene, targets))

    def isolate(self, targets: Targets) -> str:
        return self._take_away(Isolate(self._scene, targets))

    def slow_link(self, targets: Targets, kilobits: int) -> str:
        if not isinstance(kilobits, int) or kilobits < 8:
            raise UsageError(f"kilobits is {kilobits!r}; use a whole number, 8 or more")
        return self._inject(SlowLink(self._scene, targets, FaultPlan(do="slow-link", kilobits=kilobits)))

    def rolling_restart(self, target: str, key: Key) -> str:
        if self._away:
            raise UsageError("a restart ends when all nodes are healthy; call wait_until_healthy() first")
        targets, primaries = self.choose(target, key), tuple(self._known.roles.primaries.values())
        for node in targets:
            self._protect_last_copies([node])
        return self._inject(DockerRestart(self._scene, stop_order(targets, primaries), self._problem))

    def switchover(self, key: Key) -> str:
        self._known.refresh()
        shard = self._known.shard_of(key)
        if self._steps is None:
            return self._switch_over(shard)
        return self._steps.inject("switchover", [self._known.roles.primaries[shard]], lambda: self._switch_over(shard))

    def _switch_over(self, shard: int) -> str:
        done = switchover(self._access, shard=shard, takeover=self._known.roles.primaries.get(shard) in self._away)
        self._known.note_primary(shard, done.new)
        return f"{done.new} is primary after {done.took_seconds:.3f} s"

    def reshard(self, targets: Targets) -> str:
        if self._access.inventory.topology != "cluster":
            raise UsageError(f"only a cluster has slots, and {self._access.inventory.stack} is {self._access.inventory.topology}")
        reshard = Reshard(self._scene, targets)
        self._reshards.append(reshard)
        self.has_resharded = True
        done = self._inject_and_prove(reshard)
        if not self._away:  # the next fault may need every remaining vote
            self.wait_until_healthy(HEALTHY_SECONDS)
        return done

    def kill_stuck_nodes(self) -> None:
        """Kill nodes that are unresponsive without an injected fault, so that healing restarts them.

        A script that never ends, a pause of all clients or a changed password of `admin` leaves no other way.
        """
        nodes = [node for node in self._access.inventory.nodes if node.name not in self._away]
        with Fleet(self._access, nodes) as fleet:
            answers = fleet.each(lambda link: link.ask("PING"))
        for node in (node for node in nodes if isinstance(answers[node.name], ToolkitError)):
            log.info("%s is restarted: %s", node.name, answers[node.name])
            fault = Crash(self._scene, [node])
            self._away.add(node.name)
            self._faults.append(fault)
            if self._scene.containers.state(node)["Running"]:
                fault.inject()

    def why_no_failover(self) -> str | None:
        return why_no_failover(self._known.serving, self._away, self._has_lost_primary)

    def is_failover_due(self) -> bool:
        return self.why_no_failover() is None

    def wait_for_failover(self, seconds: float) -> None:
        if reason := self.why_no_failover():
            raise UsageError(f"there will be no failover: {reason}")
        wait_until("a failover", lambda: failover_problem(self._access, self._away), seconds, POLL_SECONDS)

    def heal(self, hurry: bool = False) -> None:
        """Undo all faults in reverse order. With `hurry`, demote returning primaries without waiting for the sentinels."""
        if self._steps is None or not (self._faults or self._reshards):
            self._heal(hurry)
            return
        began = self._steps.run.now()
        self._steps.record_heal("; ".join(self._heal(hurry)), began=began)

    def _heal(self, hurry: bool) -> list[str]:
        inventory = self._access.inventory
        is_manual = inventory.topology == "replication"
        if is_manual and self._known.roles.primaries.get(1) in self._away and self._primary_needs_takeover():
            self.switchover(None)
        returning, crashed = set(self._away), self._crashed
        done = self._heal_faults()
        self._away.clear()
        self._has_lost_primary = False
        if returning and (is_manual or (hurry and inventory.sentinels)):
            demote_replaced_primaries(self._access, returning, self._known.roles.primaries.get(1))
        if crashed and hurry and inventory.topology != "cluster":
            reconnect(self._access, crashed)
        while self._reshards:
            self.wait_until_healthy(HEALTHY_SECONDS)
            done.append(self._reshards[-1].heal())
            self._reshards.pop()
        for sentence in done:
            log.info("%s", sentence)
        return done

    def _heal_faults(self) -> list[str]:
        """A fault that cannot be healed stays in the list, and does not keep the others in force."""
        done = []
        errors = []
        for fault in reversed(self._faults.copy()):
            try:
                done.append(fault.heal())
                self._faults.remove(fault)
            except ToolkitError as error:
                errors.append(error)
        if errors:
            raise errors[0]
        return done

    def wait_until_healthy(self, seconds: float) -> None:
        wait_until("a healthy stack", self._problem, seconds, POLL_SECONDS)
        if published := self._access.inventory.published_primary:  # the URL leads to this node
            hand_back(self._access, published, log.info)

    def _problem(self) -> str | None:
        """Return the first problem of the nodes or the endpoint. Effects of a test's data, such as full memory, are ignored."""
        inventory = self._access.inventory
        with Fleet(self._access) as fleet:
            observation = with_lags(fleet, observe_fleet(fleet, inventory), inventory)
        problems = [problem.text for problem in shape_problems(observation, inventory)]
        return next(iter(problems or misrouted_endpoints(self._access, observation).values()), None) or unanswered_ping(
            observation
        )

    def _take_away(self, fault: Fault) -> str:
        self._away.update(fault.names)
        self._has_lost_primary |= not self._away.isdisjoint(self._known.serving.primaries.values())
        return self._inject(fault)

    def _inject(self, fault: Fault) -> str:
        self._faults.append(fault)
        fault.prepare()
        return self._inject_and_prove(fault)

    def _inject_and_prove(self, fault: Fault) -> str:
        if self._steps is None:
            return f"{fault.inject()}: {fault.evidence()}"
        done = self._steps.inject(fault.name, fault.names, fault.inject)
        return f"{done}: {self._steps.prove(fault.name, fault.names, fault.evidence)}"

    def _protect_last_copies(self, targets: Targets) -> None:
        if not self._protects_data:
            return
        ended = self._crashed | {node.name for node in targets}
        running_shards = {node.shard for node in self._known.roles.inventory.data_nodes if node.name not in ended}
        if any(not node.is_sentinel and node.shard not in running_shards for node in targets):
            steady_state.protect_data(self._access, observe_stack(self._access))

    @property
    def _crashed(self) -> set[str]:
        return {name for fault in self._faults if isinstance(fault, Crash) for name in fault.names}

    def _primary_needs_takeover(self) -> bool:
        """Whether healing needs a takeover: without AOF, a crashed primary does not start while a replica has its data."""
        inventory = self._access.inventory
        has_successor = any(node.name not in self._away for node in inventory.data_nodes)
        return self._known.roles.primaries[1] in self._crashed and has_successor and not inventory.declared.uses_aof
