"""Reads the records of all nodes of a stack, on all its Docker hosts at once, and says which cannot be read."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Any

from docker.errors import DockerException

from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ToolkitError
from topologies.events.crash_reports import find_causes
from topologies.events.event_files import FoundNode, find_nodes, read_node
from topologies.events.location import Location
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.event_record import Record

DOCKER_SECONDS = 10
AT_ONCE = 8
DOCKER_ERRORS = (ToolkitError, DockerException, OSError)
RUN_ENDS = ("stopped", "crashed", "killed")


@dataclass
class NodeRecords:
    """`nodes` are those that were read. `unread` has a sentence for each node or host that was not."""

    records: list[Record] = field(default_factory=list)
    nodes: list[FoundNode] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)

    def add(self, other: NodeRecords) -> None:
        self.records += other.records
        self.nodes += other.nodes
        self.unread += other.unread


def read_node_records(location: Location) -> NodeRecords:
    found = NodeRecords()
    with ThreadPoolExecutor(len(location.engines)) as pool:
        for part in pool.map(partial(_read_host, location), location.engines):
            found.add(part)
    found.records.sort(key=lambda record: record.at)
    return found


def _read_host(location: Location, host: str) -> NodeRecords:
    found = NodeRecords()
    try:
        with closing(docker_client(location.engines[host], DOCKER_SECONDS)) as client, ThreadPoolExecutor(AT_ONCE) as pool:
            nodes = find_nodes(client, location)
            for part in pool.map(partial(_read_node, client, location.stack), nodes):
                found.add(part)
    except DOCKER_ERRORS as error:
        subject = "the nodes" if host == LOCAL_HOST else f"the nodes on host {host}"
        return NodeRecords(unread=[f"the events of {subject}: {error!s}"])

    present = {node.name for node in nodes}
    for declared in location.inventory.nodes if location.inventory else ():
        if declared.docker_host == host and declared.name not in present:
            found.unread.append(f"the events of {declared.name}: its container and its volume are gone")
    return found


def _read_node(client: Any, stack: str, node: FoundNode) -> NodeRecords:
    try:
        records = read_node(client, stack, node)
    except DOCKER_ERRORS as error:
        return NodeRecords(unread=[f"the events of {node.name}: {error!s}"])
    found = NodeRecords(records, [node])
    if node.container:
        try:
            found.records += [*find_causes(client, node.container, records), *_unnoted_kill(client, node, records)]
        except DOCKER_ERRORS as error:
            found.unread.append(f"the log of {node.name}: {error!s}")
    return found


def _unnoted_kill(client: Any, node: FoundNode, records: list[Record]) -> list[Record]:
    """A node notes a kill of its container at its next start. Until then, Docker knows of it."""
    runs = [record for record in records if record.kind == "started" or record.kind in RUN_ENDS]
    if node.has_server or not runs or runs[-1].kind != "started":
        return []
    state = client.api.inspect_container(node.container)["State"]
    ended_at = datetime.fromisoformat(state["FinishedAt"]).timestamp()
    if ended_at < runs[-1].at:
        return []
    return [Record(ended_at, "killed", node.name, {"seen_at": int(ended_at) + 1})]
