"""What a data node has recorded about the other site, and which node of a standby has the best copy. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass

from topologies.health.diagnosing.copies import Copy, ranked
from topologies.health.observing.observation import NodeState, Observation


@dataclass(frozen=True)
class Record:
    """`history` and `position` are the last replication id and offset. Times are Unix times, 0 for never.

    `promoted_at` is the time of this site's last promotion.
    """

    other_site: str = ""
    link_digest: str = ""
    was_forced: bool = False
    decision: str = ""
    has_refused_data: bool = False
    history: str = ""
    position: int = 0
    synced_at: int = 0
    heard_at: int = 0
    promoted_at: int = 0


def parse_record(text: str) -> Record:
    """Read lines of the form FILE:CONTENT."""
    files = dict(line.split(":", 1) for line in text.splitlines())
    name, _, digest = files.get("other", "").partition(" ")
    promoted_at = int(time) if (time := files.get("promoted", "")).isdecimal() else 0
    if len(state := files.get("state", "").split()) != 6:  # missing, or cut short by a power loss
        return Record(name, digest, "forced" in files, promoted_at=promoted_at)
    decision, judged, history, *numbers = state
    position, synced_at, heard_at = map(int, numbers)
    return Record(
        name, digest, "forced" in files, decision, judged == "older", history, position, synced_at, heard_at, promoted_at
    )


def recorded_site(records: Mapping[str, Record]) -> str | None:
    """The name of the other site, if any node knows one."""
    return next((record.other_site for record in records.values() if record.other_site), None)


def knowing_last_promotion(records: Mapping[str, Record]) -> list[str]:
    """The nodes that have recorded the last promotion of their site. Any other has files from before it, so it took no writes."""
    latest = max(record.promoted_at for record in records.values())
    return [name for name, record in records.items() if record.promoted_at == latest]


def best_copy(observation: Observation, records: Mapping[str, Record], preferred: str | None) -> str | None:
    """The node to promote without the other site; None when none has a whole copy.

    The history of a node that has refused older data wins.
    """
    nodes = [node for node in observation.nodes if node.name in records and node.is_standby and not node.loading]
    nodes = [node for node in nodes if node.keys or (records[node.name].synced_at and not node.is_stale)]
    if not nodes:
        return None

    def copy_of(node: NodeState) -> Copy:
        record, link = records[node.name], node.replication
        place = (link.replication_id, link.offset) if link and not link.has_never_synced else (record.history, record.position)
        return Copy(node, *place, observation.at - record.synced_at, record.has_refused_data, _has_all(node))

    return ranked(map(copy_of, sorted(nodes, key=lambda node: node.name != preferred)))[0].name


def _has_all(node: NodeState) -> bool:
    """After a restart, a node without an append-only file has less than it recorded."""
    return not node.is_stale or (node.info is not None and node.info.persistence.aof_enabled)
