"""Restores a backup into a running stack with the same shards, by exchanging the files of its nodes.

Every file is fetched and checked beside the old one while the nodes still run. Then the nodes are closed to applications, killed
(a clean stop would hand over or save), and started with the new files. They open when their data is proven to be the
backup's: by the files that they have loaded, or else by its digest.

A restore that is interrupted before the kill has changed nothing; later it leaves the nodes closed, each with its old data or the
new. The same command then does everything again.
"""

import logging
import time
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from dataclasses import replace as replace_fields
from typing import Literal

from topologies.backup.job.protocol import Choose, Exchange, Show, WantedFile
from topologies.backup.job.run_job import JobContainer, run_job
from topologies.backup.repository.manifest import Manifest, ShardRecord
from topologies.backup.restore.compatibility import (
    FilesDoNotFit,
    assign_files,
    assign_shard_file,
    engine_problem,
    require_capacity,
    require_no_data,
    serving_primaries,
)
from topologies.backup.restore.digest_check import compare_with_stack
from topologies.backup.restore.exchange_files import TARGETS, stamp_command
from topologies.backup.restore.loaded_files import LoadedNode, doubt
from topologies.backup.restore.prepare_nodes import ANSWER_SECONDS, POLL_SECONDS, close_for_backup, start_nodes
from topologies.backup.stack_backups import StackBackups
from topologies.data.digest import Comparison, of_data
from topologies.docker.containers.node_containers import DATA, Containers
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import CheckFailed, HoldsData, ToolkitError, Undetermined, UsageError
from topologies.health.observing.data_work import STALL_SECONDS, DataWork
from topologies.health.observing.observation import ClusterView, Observation, observe_fleet, observe_stack
from topologies.health.observing.shards import live_shard_of, live_shards
from topologies.monitoring.operations import mark_operation
from topologies.operations.converge.closed_nodes import open_nodes, telling_what_stays_closed
from topologies.operations.converge.converge import reach_shape
from topologies.operations.converge.return_to_shards import return_spare_replicas
from topologies.operations.reshard.journal import discard_restored
from topologies.remedies import Remedy
from topologies.servers.capacity import Capacity, read_capacity
from topologies.servers.closed_for_restore import is_given_up
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import info_fields, text
from topologies.servers.server_connection import Refused
from topologies.servers.timeouts import LOADING_TIMEOUTS
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.stack.lock import RESTORE, UPDATE
from topologies.stack.stack import locks_of
from topologies.util.progress import Report
from topologies.util.waiting import Deadline, wait_until

OPEN = f"open to applications; if interrupted from here on, run `{Remedy.UP().command()}` for the replicas"
Proof = Literal["files", "digest", "none"]
"""How the data is verified before the stack opens. If the check by files is inconclusive, digests are compared."""

log = logging.getLogger(__name__)


@dataclass
class FileRestoreResult:
    """What a restore did, and when each step was done, in seconds since it began.

    `comparison` is None when no digest was compared: the catalogue has none, applications were let in early, or `unproven` says
    why the data could not be read. `by_files`: it follows from the files that were loaded, and no key was read.
    """

    backup: str
    stack: str
    files: Mapping[str, ShardRecord]
    keys: dict[str, int] = field(default_factory=dict)
    fetched_seconds: float = 0.0
    loaded_seconds: float = 0.0
    redundant_seconds: float = 0.0
    verified_seconds: float = 0.0
    open_seconds: float = 0.0
    comparison: Comparison | None = None
    unproven: str = ""
    by_files: bool = False

    @property
    def key_count(self) -> int:
        return sum(self.keys.values())


def choose_backup(backups: StackBackups, target: Access, name: str, job: JobContainer) -> Manifest:
    """Find an undamaged backup. If a stack restores its own backup, `job` stays to exchange the files.

    The job does not mount the volumes while a node is missing: Docker would create a missing volume, without our labels.
    """
    inventory = target.inventory
    is_own = backups.access is not None and backups.access.inventory == inventory
    if is_own and not inventory.is_on_hosts and not StackEngines(inventory).absent(inventory.data_nodes):
        return run_job(_with_volumes(backups, target), Choose(name), container=job)
    return run_job(backups, Show(name, to_restore=True))


def restore_by_files(
    backups: StackBackups, access: Access, manifest: Manifest, replace: bool, report: Report = lambda _: None,
    proof: Proof = "files", shard: int | None = None, within_up: bool = False, job: JobContainer | None = None,
) -> FileRestoreResult:  # fmt: skip
    """Restore `manifest` (from the repository of `backups`) into the running stack of `access`; see the module.

    With `shard`, only that shard of the stack is restored, and the others go on serving. `within_up` says that the caller is
    `pulumi up`. `job` is the container that `choose_backup` was given.

    Raises FilesDoNotFit when the shards differ, HoldsData when the stack has data and `replace` is False, CheckFailed when the
    backup does not fit or is damaged, Busy while a conflicting command runs.
    """
    if access.inventory.is_on_hosts:
        raise FilesDoNotFit("the volumes of the nodes are on several machines")
    with (
        locks_of(access).hold(RESTORE, within=UPDATE if within_up else None),
        mark_operation(access.inventory, "restore"),
        telling_what_stays_closed(access, report),
    ):
        return _restore(backups, access, manifest, replace, report, proof, shard, job)


def _restore(
    backups: StackBackups, access: Access, manifest: Manifest, replace: bool, report: Report, proof: Proof, shard: int | None,
    job: JobContainer | None,
) -> FileRestoreResult:  # fmt: skip
    began = time.monotonic()
    inventory, containers = access.inventory, Containers(access.inventory)
    observation = start_nodes(access, containers, manifest.id, replace, report, shard)
    files, nodes = _choose_files(manifest, observation, inventory, shard)
    primaries = [node for node in nodes if node.name in files]
    replicas = [node for node in nodes if node.name not in files]
    require_capacity(access.inventory.stack, manifest, files, _read_capacities(access.accepting_eviction(replace), primaries))
    given_up = replace or all(is_given_up(observation.of(node.name).closed_for) for node in nodes)
    if not given_up:
        require_no_data(observation, primaries)
    result = FileRestoreResult(manifest.id, inventory.stack, files)

    def stop_nodes() -> None:
        result.fetched_seconds = time.monotonic() - began
        close_for_backup(
            access, containers, nodes, manifest.id, lambda: _require_unchanged(access, manifest, shard, files, given_up)
        )
        report("exchanging the files of the stopped nodes; if interrupted, run the same command again")
        containers.kill(inventory.sentinels)
        containers.kill(nodes)

    def start_primaries() -> None:
        report("loading")
        containers.start(primaries)

    wanted, aof = [WantedFile.of(name, record) for name, record in files.items()], _has_aof(inventory)
    exchange = Exchange(manifest.id, wanted, [node.name for node in replicas], aof)
    stamps = run_job(
        _with_volumes(backups, access), exchange, report, on_prepared=stop_nodes, on_swapped=start_primaries, container=job
    )
    checked = _with_checked_files(containers, primaries, stamps)

    def loaded() -> dict[str, LoadedNode]:
        return {name: LoadedNode(info, name in checked, aof) for name, info in _await_loaded(access, files, report).items()}

    result.keys = _count_keys(loaded(), files)
    result.loaded_seconds = time.monotonic() - began
    opening = _Opening(access, containers, manifest, result, primaries, replicas, began, report)
    if proof == "none":
        opening.open_primaries()
    _await_serving(access, primaries, ANSWER_SECONDS)
    if proof != "none":
        opening.prove(loaded() if proof == "files" else None)
    opening.finish(is_whole=shard is None)
    return result


@dataclass(frozen=True)
class _Opening:
    """The steps from loaded primaries to a stack that is open and has its replicas."""

    access: Access
    containers: Containers
    manifest: Manifest
    result: FileRestoreResult
    primaries: Sequence[NodeEntry]
    replicas: Sequence[NodeEntry]
    began: float
    report: Report

    def prove(self, loaded: Mapping[str, LoadedNode] | None) -> None:
        """Verify the data by the `loaded` files if possible, else by its digest. Raises CheckFailed for a mismatch."""
        result = self.result
        if loaded and _is_proven_by_files(self.manifest, self.access, result.files, loaded, self.report):
            result.comparison, result.by_files = Comparison((), result.key_count, 0, certain=True), True
        else:
            self._start_others()  # the replicas copy meanwhile
            _verify(result, self.manifest, self.access, self.report)
        result.verified_seconds = time.monotonic() - self.began

    def open_primaries(self) -> None:
        open_nodes(self.access, self.containers, self.primaries)
        self.result.open_seconds = time.monotonic() - self.began
        self.report(OPEN)

    def finish(self, is_whole: bool) -> None:
        """Start the replicas and open the nodes. A single shard opens last, after it has the other shards' functions."""
        access, inventory = self.access, self.access.inventory
        opens_first = is_whole and not self.result.open_seconds and is_safe_without_replicas(inventory.parameters["data"])
        if opens_first:
            discard_restored(access)
            self.containers.start(inventory.sentinels)  # applications find the primary through them
            self.open_primaries()
        self._start_others()
        self.report("waiting for the replicas and sentinels")
        with Fleet(access) as fleet:
            _, observation = reach_shape(fleet, access, self.report)
        if is_whole and not opens_first:
            discard_restored(access)  # a primary may refuse writes until it has replicas
        self.result.redundant_seconds = time.monotonic() - self.began
        nodes = [*self.primaries, *self.replicas]
        if not is_whole:  # while its replicas were down, the cluster may have given it one of another shard
            nodes = [inventory.node(name) for name in live_shard_of(observation, inventory, self.primaries[0].name).nodes]
        open_nodes(access, self.containers, nodes)
        self.result.open_seconds = self.result.open_seconds or time.monotonic() - self.began
        return_spare_replicas(access, observation, self.report)

    def _start_others(self) -> None:
        self.containers.start([*self.replicas, *self.access.inventory.sentinels])


def _has_aof(inventory: Inventory) -> bool:
    return inventory.parameters["data"]["appendonly"] == "yes"


def is_safe_without_replicas(parameters: Mapping[str, str]) -> bool:
    """Whether a primary with these parameters may take writes while its replicas, on the same machine, still copy it. Pure.

    Its writes must survive a crash, it must not ask for replicas, and a cluster must not promote one that has no data.
    """
    return (
        parameters["appendonly"] == "yes"
        and parameters.get("min-replicas-to-write", "0") == "0"
        and parameters.get("cluster-replica-validity-factor") != "0"
    )


# ---- before anything is changed ---------------------------------------------------------------------------------------------


def _choose_files(
    manifest: Manifest, observation: Observation, inventory: Inventory, shard: int | None
) -> tuple[dict[str, ShardRecord], Collection[NodeEntry]]:
    """The files by primary, and the nodes to restore: all data nodes, or the current members of `shard`."""
    if problem := engine_problem(manifest, inventory):
        raise CheckFailed(f"{problem}. Nothing was changed")
    if shard is None:
        return assign_files(manifest, observation, inventory), inventory.data_nodes
    shards = live_shards(observation, inventory)
    if shard not in shards:
        numbers = ", ".join(map(str, shards))
        raise UsageError(f"stack {inventory.stack} has no shard {shard}; it has {numbers}")
    names = shards[shard].nodes
    primaries = {name: slots for name, slots in serving_primaries(observation, inventory).items() if name in names}
    try:
        files = assign_shard_file(manifest, primaries)
    except FilesDoNotFit as error:
        raise CheckFailed(
            "a single shard cannot be restored, because ",
            error,
            ". Nothing was replaced",
            Remedy.RESTORE_WITH_LOSS(
                inventory.stack,
                "--backup",
                manifest.id,
                when="to restore them all",
                gives_up="what the other shards have received since that backup",
            ),
        ) from None
    if not files:
        raise CheckFailed(f"shard {shard} of stack {inventory.stack} has no primary that serves slots. Nothing was changed")
    return files, [node for node in inventory.data_nodes if node.name in names]


def _read_capacities(access: Access, nodes: Collection[NodeEntry]) -> dict[str, Capacity]:
    with Fleet(access, nodes) as fleet:
        found = fleet.each(lambda link: read_capacity(link, access.inventory))
    if failed := next((answer for answer in found.values() if isinstance(answer, ToolkitError)), None):
        raise failed
    return {name: answer for name, answer in found.items() if isinstance(answer, Capacity)}


def _require_unchanged(
    access: Access, manifest: Manifest, shard: int | None, files: Mapping[str, ShardRecord], given_up: bool
) -> None:
    """Check the stack again, because applications could use it while the files were fetched.

    Raises CheckFailed when they have written something, unless that is given up, or when another node was promoted, because only
    the former primary has the files; FilesDoNotFit when slots have moved.
    """
    observation = observe_stack(access)
    present, _ = _choose_files(manifest, observation, access.inventory, shard)
    if present != files:
        new = ", ".join(sorted(present.keys() - files.keys()))
        raise CheckFailed(f"{new} became primary while the files were fetched. Nothing was replaced; run the same command again")
    if given_up:
        return
    try:
        require_no_data(observation, map(access.inventory.node, files))
    except HoldsData as error:
        raise CheckFailed(error, ". It was written while the backup was fetched; nothing was replaced") from None


def _with_volumes(backups: StackBackups, access: Access) -> StackBackups:
    """Set up `backups` for a job that runs in the target's network and mounts its data volumes."""
    volumes = {f"{TARGETS}/{node.name}": node.volume for node in access.inventory.data_nodes}
    return replace_fields(backups, access=access, volumes=volumes)


# ---- after the files were exchanged -----------------------------------------------------------------------------------------


def _with_checked_files(containers: Containers, primaries: Collection[NodeEntry], stamps: Mapping[str, str]) -> set[str]:
    """The primaries whose data folder holds the file that passed the checksum test."""
    command = stamp_command(DATA, _has_aof(containers.inventory))

    def has_it(node: NodeEntry) -> bool:
        try:
            return containers.run(node, command) == stamps[node.name]
        except CheckFailed as error:  # then the digest decides
            log.info("the file of %s is unknown: %s", node.name, error)
            return False

    with ThreadPoolExecutor() as pool:
        return {node.name for node, found in zip(primaries, pool.map(has_it, primaries), strict=True) if found}


def _await_loaded(access: Access, files: Mapping[str, ShardRecord], report: Report) -> dict[str, Mapping[str, str]]:
    """Wait until all primaries have loaded their files; returns the fields of INFO of each."""
    inventory = access.inventory
    deadline = Deadline("all nodes to load their files", ANSWER_SECONDS, POLL_SECONDS)
    work, containers = DataWork(report), Containers(inventory)
    with Fleet(access, [inventory.node(name) for name in files], timeouts=LOADING_TIMEOUTS) as fleet:
        while True:
            observation = observe_fleet(fleet, inventory, STALL_SECONDS)
            waiting = [node for node in observation.nodes if node.loading or not node.reachable]
            if not waiting:
                return {name: info_fields(text(link.ask("INFO"))) for name, link in fleet.links.items()}
            if work.advances(observation):
                deadline.restart()
            if failure := containers.gave_up(inventory.node(node.name) for node in waiting if not node.reachable):
                raise CheckFailed(failure)
            if not deadline.pause(", ".join(f"{node.name}: {node.problem or 'loading'}" for node in waiting)):
                raise CheckFailed(deadline.timeout_message)


def _count_keys(loaded: Mapping[str, LoadedNode], files: Mapping[str, ShardRecord]) -> dict[str, int]:
    """How many keys each node found. Raises CheckFailed when one came back as something else than a primary with data."""
    for name, node in loaded.items():
        if node.info["role"] != "master":
            raise CheckFailed(f"{name} came back as a replica; try the restore again")
        if files[name].keys and not node.keys:
            raise CheckFailed(f"{name} has loaded no key, and the backup has about {files[name].keys:,}")
    return {name: node.keys for name, node in loaded.items()}


def _await_serving(access: Access, primaries: Collection[NodeEntry], seconds: float) -> None:
    """Wait until a cluster serves the slots of restored primaries. Before that, no script can read keys there.

    And a replica that starts while others still take its primary for failed could be promoted, without any data.
    """
    cluster = access.inventory.cluster
    seconds += 3 * cluster.node_timeout_ms / 1000 if cluster else 0  # peers clear the FAIL flag after two node timeouts
    wait_until(
        "the cluster to accept the restored primaries",
        lambda: ", ".join(not_serving(observe_stack(access), primaries)),
        round(seconds),
        POLL_SECONDS,
        remedy=Remedy.STATUS(access.inventory.stack),
    )


def not_serving(observation: Observation, primaries: Collection[NodeEntry]) -> list[str]:
    """Those of `primaries` that do not answer, or that a cluster takes for failed. Pure."""
    views = [node.cluster for node in observation.nodes if node.cluster]

    def is_accepted(view: ClusterView) -> bool:
        lines = [line for other in views if (line := other.knows(view.my_id))]
        return view.state_ok and not any(line.is_failing for line in lines)

    states = [observation.of(node.name) for node in primaries]
    return [one.name for one in states if not one.reachable or (one.cluster and not is_accepted(one.cluster))]


def _is_proven_by_files(
    manifest: Manifest, access: Access, files: Mapping[str, ShardRecord], loaded: Mapping[str, LoadedNode], report: Report
) -> bool:
    """Whether the digest need not be read; see loaded_files.py. Each node must still be the primary of its file's slots."""
    if manifest.digest is None:
        return False
    digests = manifest.digest["shards"]
    serving = serving_primaries(observe_stack(access), access.inventory)
    for name, shard in files.items():
        reason = doubt(of_data(digests[str(shard.shard)]), (manifest.engine, manifest.version), loaded[name])
        if reason or serving.get(name) != shard.slots:
            report(f"{name} is not proven by its files: {reason or 'it does not serve their slots'}")
            return False
    return True


def _verify(result: FileRestoreResult, manifest: Manifest, access: Access, report: Report) -> None:
    """Compare the data with the backup's digest. Raises CheckFailed when it is different.

    Data that cannot be read to the end does not keep the stack closed: the files have the checksums of the catalogue.
    """
    report("comparing digests" if manifest.digest else "the catalogue has no digest to compare with")
    try:
        restored = {shard.slots for shard in result.files.values()}
        serving = serving_primaries(observe_stack(access), access.inventory)  # there may have been a failover
        files = assign_shard_file(manifest, {name: slots for name, slots in serving.items() if slots in restored})
        if len(files) != len(result.files):
            raise CheckFailed(f"{len(files)} primaries serve the {len(result.files)} restored shards; run the same command again")
        result.comparison = compare_with_stack(manifest, access, files)
    except (Undetermined, Refused) as error:
        result.unproven = str(error)
