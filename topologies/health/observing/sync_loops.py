"""Detects replicas whose full sync fails repeatedly, and suggests the setting that fixes it.

In a single observation, such a replica just seems to be syncing. Only the logs show its attempts and why they failed: the INFO
counters also count backups and slow clients.
"""

import logging
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from topologies.docker.containers.node_logs import LogLine, NodeLogs
from topologies.docker.engine.stack_engines import StackEngines
from topologies.health.observing.observation import Observation, lag_bytes
from topologies.remedies import Advice, Remedy
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util.byte_sizes import write_bytes

LOG_LINES = 500
MIN_GAP_SECONDS, MAX_GAP_SECONDS = 60, 1800
"""A loop is over when no attempt has failed for twice its period, within these limits."""
OVERFLOW = "overcoming of output buffer limits"
ATTEMPT = re.compile("Full resync from|PSYNC is not possible")
FRESH_START = re.compile("sync: Finished with success|Ready to accept connections")
WARNING = re.compile(r"^\d+:\w \d+ \w+ \d+ [\d:.]+ # (.*)")

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class SyncLoop:
    """A replica in a full-sync loop. `failed_at` is the Unix time of the last failure, and `cure` the edit that ends it."""

    replica: str
    primary: str
    failed_at: float
    cause: str
    cure: str

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.replica, self.primary)

    @property
    def text(self) -> str:
        return f"{self.replica} is in a full-sync loop with {self.primary}: {self.cause}"

    def advice(self, stack: str) -> Advice:
        return Remedy.UP(stack, first=self.cure) if self.cure else Remedy.LOGS(stack)


def find_sync_loops(observation: Observation, inventory: Inventory, engines: StackEngines) -> list[SyncLoop]:
    """Search the logs of out-of-sync replicas and their primaries for full-sync loops."""
    loops = []
    for replica, primary in out_of_sync(observation, inventory):
        lines, unread = NodeLogs(engines, (replica, primary), LOG_LINES).read()
        if unread:
            log.info("why %s is out of sync is unknown: %s", replica.name, unread)
        if loop := loop_in(lines, replica, primary, inventory, observation.at):
            loops.append(loop)
    return loops


def out_of_sync(observation: Observation, inventory: Inventory) -> Iterator[tuple[NodeEntry, NodeEntry]]:
    """Yield (replica, primary) if the link is down or the lag is high: a link may be up between two attempts. Pure."""
    answering = {node.name for node in observation.answering}
    for node in observation.answering:
        link = node.replication
        if link and (primary := inventory.at(link.primary_address or "")) and primary.name in answering:
            lag = lag_bytes(observation, inventory, node.name) or 0
            if not link.link_up or lag > inventory.declared.replication.replica_buffer // 4:
                yield inventory.node(node.name), primary


def loop_in(
    lines: Sequence[LogLine], replica: NodeEntry, primary: NodeEntry, inventory: Inventory, now: float
) -> SyncLoop | None:
    """Find an ongoing full-sync loop in the logs of a replica and its primary. Pure."""
    overflows = [line for line in lines if OVERFLOW in line.text and f" addr={replica.address}:" in line.text]
    if failed_at := _last_if_recurring(overflows, now):
        limit = write_bytes(inventory.declared.replication.replica_buffer)
        cause = f"the writes during each copy overflow its output buffer (replication.replica_buffer is {limit})"
        return SyncLoop(
            replica.name, primary.name, failed_at, cause, "raise replication.replica_buffer in the spec, or write less"
        )
    own = [line for line in lines if line.node == replica.name]
    since = max((line.timestamp for line in own if FRESH_START.search(line.text)), default="")
    retries = [line for line in own if line.timestamp > since and ATTEMPT.search(line.text)][1:]
    if failed_at := _last_if_recurring(retries, now):
        last_attempt = [line for line in lines if retries[-2].timestamp <= line.timestamp <= retries[-1].timestamp]
        return SyncLoop(replica.name, primary.name, failed_at, *_cause_and_cure(last_attempt))
    return None


def _cause_and_cure(attempt: Sequence[LogLine]) -> tuple[str, str]:
    warnings = [f'{line.node} logs "{match[1]}"' for line in attempt if (match := WARNING.match(line.text))]
    if any(re.search("Timeout receiving|timedout replica", warning) for warning in warnings):
        return "each copy stalls for longer than repl-timeout", "raise parameters.repl-timeout in the spec"
    return next(iter(warnings), "each copy breaks off"), ""


def _last_if_recurring(failures: Sequence[LogLine], now: float) -> float | None:
    if len(failures) < 2:
        return None
    before, last = (datetime.fromisoformat(line.timestamp).timestamp() for line in failures[-2:])
    gap = max(MIN_GAP_SECONDS, 2 * (last - before))
    return last if now - last <= gap <= MAX_GAP_SECONDS else None
