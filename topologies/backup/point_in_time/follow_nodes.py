"""Follows all data nodes of a stack: what each of them is, and its append-only files.

In the agent's container `/nodes/NAME` is the data volume of a node, read-only, and `/archive` the volume for copies.
"""

import contextlib
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from topologies.backup.job.resource_limits import is_left_to_servers
from topologies.backup.point_in_time.aof_copier import AofCopier
from topologies.backup.point_in_time.node_files import ConnectionLost, HostFiles, NodeFiles, RemoteFiles, local_files
from topologies.backup.point_in_time.restore_plan import RoleRecord, format_second
from topologies.errors import Busy, ToolkitError, Unreachable
from topologies.health.observing.observation import cluster_view
from topologies.operations.reshard.lease import LEASE, is_valid
from topologies.servers.node_connections import Fleet, Link, helper_endpoint
from topologies.servers.replies import info_fields, text
from topologies.servers.server_connection import Refused
from topologies.spec.ports_and_subnets import FILES_OCTET
from topologies.stack.inventory import Access, database_count
from topologies.util.file_locks import try_lock

NODES, ARCHIVE = Path("/nodes"), Path("/archive")

POSTPONED_SECONDS = 2.0
"""How long a server may delay writes to its file during a sync (`appendfsync everysec`)."""

ATOMIC_MIGRATIONS = "cluster_slot_migration_active_tasks"
"""In CLUSTER INFO since Redis 8.4; it also counts those that somebody started by hand."""

CLOCK_STEP_SECONDS = 1.0
"""How far a clock may be set back without a gap in the archive: small corrections are frequent."""


@dataclass(frozen=True)
class NodeAnswer:
    """The server's clock, the time until which all its writes are in its files, and its role; see `AofCopier.step`."""

    now: float
    covered: float
    look: RoleRecord
    history: str = ""
    is_rewriting: bool = False
    is_standby: bool = False


def ask(link: Link) -> NodeAnswer:
    """Ask a node. Unless a sync is in progress, it writes to the file before it answers (aof.c)."""
    cluster = [["CLUSTER", "MYID"], ["CLUSTER", "NODES"], ["CLUSTER", "INFO"]]
    info = text(link.ask("INFO"))
    fields = info_fields(info)
    now = int(fields["server_time_usec"]) / 1e6
    covered = now - (POSTPONED_SECONDS if fields.get("aof_pending_bio_fsync") != "0" else 0.0)
    primary = fields["role"] == "master" and fields["loading"] == "0"
    is_off = fields.get("aof_enabled") == "0"
    history = fields.get("master_replid", "") if primary and not is_off else ""
    is_rewriting = is_off or "1" in (fields.get("aof_rewrite_in_progress"), fields.get("aof_rewrite_scheduled"))
    if fields.get("cluster_enabled") != "1":
        is_standby = fields.get("replica_announced") == "0"
        return NodeAnswer(now, covered, RoleRecord(now, primary), history, is_rewriting, is_standby)
    *answers, lease = link.try_all([*cluster, LEASE])  # the lease is refused by all but the node with its slot
    texts = []
    for answer in answers:
        if isinstance(answer, Refused):
            raise answer
        texts.append(text(answer))
    view = cluster_view(texts[0], texts[1], texts[2])
    is_moving = bool(view.open_slots) or is_valid(lease, info) or info_fields(texts[2]).get(ATOMIC_MIGRATIONS, "0") != "0"
    look = RoleRecord(now, primary and bool(view.slots), view.slots if primary else (), is_moving)
    return NodeAnswer(now, covered, look, history, is_rewriting)


def files_of(access: Access) -> dict[str, NodeFiles]:
    """The files of each data node. Those on several hosts come from the file server of each (`file_server.py`)."""
    inventory = access.inventory
    if not inventory.is_on_hosts:
        return {node.name: local_files(NODES / node.name) for node in inventory.data_nodes}
    places = {node.name: helper_endpoint(node, FILES_OCTET) for node in inventory.data_nodes}
    password = access.credentials.password("backup")
    hosts = {place: HostFiles(place, password, inventory.ca) for place in places.values()}
    return {name: RemoteFiles(hosts[place], name) for name, place in places.items()}


class NodeFollower:
    """Follows all data nodes of a stack, and copies their files below `folder`.

    A node that does not answer may have lost its role, so it does not count as primary from its last answer on. Its files are
    still copied. When a role or slots changed, nobody knows at which moment since the last answer, so the time between counts
    for neither. Nor does a primary count whose clock was set back, until that has passed its old time: the server writes no
    annotations meanwhile.

    When the disk is nearly full, for example because the repository has been away for days, nothing is copied: the servers need
    the room themselves, and refuse all writes without it.
    """

    def __init__(self, access: Access, folder: Path) -> None:
        self._fleet = Fleet(access, access.inventory.data_nodes, user="backup")
        self._databases = database_count(access.inventory.parameters)
        self._folder = folder
        self._files = files_of(access)
        self._shards = {node.name: node.shard for node in access.inventory.data_nodes}
        self._copiers: dict[str, AofCopier] = {}
        self._is_paused = False
        self._noted: dict[str, tuple[int, RoleRecord]] = {}
        """The chapter and the role that were noted last, without the time."""
        self._covered: dict[str, float] = {}
        self.is_standby = False
        """Whether the nodes follow another site. Only a primary's files can be restored, so nothing is archived then."""

    def step(self) -> list[str]:
        """Ask and copy all nodes once; returns the problems, one sentence each.

        A silent node is none while another one of its shard answers, whose files go on: `status` and alerts name the node anyway.
        """
        problems: dict[str, str] = {}
        answers = self._fleet.each(ask, seconds=3.0)
        heard = [answer.is_standby for answer in answers.values() if isinstance(answer, NodeAnswer)]
        self.is_standby = bool(heard) and all(heard)
        if is_left_to_servers(self._folder.parent, 2 if self._is_paused else 1):
            self._pause()
            return ["nothing is archived, because the disk is nearly full, and the servers need the rest"]
        self._is_paused = False
        for name, answer in answers.items():
            try:
                copier = self._copiers.get(name) or AofCopier(self._files[name], self._folder / name, self._databases)
                self._copiers[name] = copier
                if isinstance(answer, ToolkitError):
                    problems[name] = f"{name}: {answer!s}"
                    copier.step(None)
                    self._end_role(name)
                    continue
                look = answer.look
                copier.latest_clock = max(copier.latest_clock, answer.now)
                if look.primary and copier.latest_clock - answer.now > CLOCK_STEP_SECONDS:
                    look = replace(look, primary=False)
                    until = format_second(int(copier.latest_clock))
                    problems[name] = f"the clock of {name} was set back: seconds from now until {until} cannot be restored"
                role = replace(look, at=0.0)
                if name in self._noted and self._noted[name][1] != role:
                    self._end_role(name, is_still_primary=self._noted[name][1].primary and look.primary)
                copier.step(answer.covered, answer.now - time.time(), answer.history, answer.is_rewriting)
                self._covered[name] = answer.covered
                state = (copier.chapter, role)
                if self._noted.get(name) != state:
                    copier.look(look)
                    self._noted[name] = state
            except (OSError, ToolkitError) as error:
                problems[name] = f"{name} cannot be archived: {error!s}"
                if isinstance(error, ConnectionLost):  # goes on from what was copied, and may have missed another role
                    self._copiers[name].close()
                    self._end_role(name)
        served = {self._shards[name] for name, answer in answers.items() if isinstance(answer, NodeAnswer)}
        return [
            problem
            for name, problem in problems.items()
            if not (isinstance(answers[name], Unreachable) and self._shards[name] in served)
        ]

    def _end_role(self, name: str, is_still_primary: bool = False) -> None:
        """Note that a node's role is only known until its last answer. One that is still primary is not promoted anew by that."""
        if self._noted.pop(name, None):
            self._copiers[name].look(RoleRecord(self._covered[name], is_still_primary, moving=is_still_primary))

    def _pause(self) -> None:
        """Let go of all files: the disk keeps those that a server has deleted as long as they are open."""
        for copier in self._copiers.values():
            copier.close()
        self._copiers, self._is_paused = {}, True
        self._noted.clear()


@contextlib.contextmanager
def locked() -> Iterator[None]:
    """Keep other agents from writing to the volume; raises Busy."""
    with (ARCHIVE / "lock").open("a") as file:
        if not try_lock(file):
            raise Busy("another archiver is at work on this stack")
        yield
