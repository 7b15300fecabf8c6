"""Restores a backup into a running stack with the same shards, by exchanging the files of its nodes.

Every file is fetched and checked beside the old one while the nodes still run. Then the nodes are closed to applications, killed
(a clean stop would hand over or save), and started with the new files. They open when their data is proven to be the
backup's: by the files that they have loaded, or else by its digest.

A restore that is interrupted before the kill has changed nothing; later it leaves the nodes closed, each with its old data or the
new. The same command then does everything again.
"""

import logging
import time
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import partial

import redis

from topologies.backup.job.protocol import Choose, Exchange, Send, Show, WantedFile
from topologies.backup.job.run_job import JobContainer, run_job
from topologies.backup.repository.manifest import Manifest, ShardRecord
from topologies.backup.restore.compatibility import (
    FilesDoNotFit,
    assign_files,
    assign_shard_file,
    engine_problem,
    require_capacity,
    require_no_data,
    require_shard,
    serving_primaries,
)
from topologies.backup.restore.digest_check import compare_with_stack
from topologies.backup.restore.exchange_files import TARGETS, stamp_command
from topologies.backup.restore.expired_keys import count_expired, expiry_warning
from topologies.backup.restore.loaded_files import LoadedNode, doubt
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.restore.prepare_nodes import ANSWER_SECONDS, POLL_SECONDS, close_for_restore, start_nodes
from topologies.backup.restore.streamed_exchange import receivers_for
from topologies.backup.stack_backups import StackBackups
from topologies.data.digest import Comparison, of_data
from topologies.docker.containers.node_containers import DATA, Containers
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import CheckFailed, HoldsData, ToolkitError, Undetermined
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
from topologies.servers.closed_for_restore import is_given_up, with_source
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
SENTINEL_STOP_SECONDS = 5

log = logging.getLogger(__name__)


@dataclass
class FileRestoreResult:
    """What a restore did, and when each step was done, in seconds since it began.

    `comparison` is None when no digest was compared: the catalogue has none, applications were let in early, or `unproven` says
    why the data could not be read. `by_files`: it follows from the files that were loaded, and no key was read.
    `keys` is what each primary holds of the backup; `expired` keys were in its files, too.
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
    expired: int = 0
    is_streamed: bool = False
    """The files went through this process, as they do to several Docker hosts."""

    @property
    def key_count(self) -> int:
        return sum(self.keys.values())


def choose_backup(backups: StackBackups, target: Access, name: str, job: JobContainer) -> Manifest:
    """Find an undamaged backup. If a stack restores its own backup, `job` stays to read the files.

    The job does not mount the volumes while a node is missing: Docker would create a missing volume, without our labels.
    """
    inventory = target.inventory
    is_own = backups.access is not None and backups.access.inventory == inventory
    if is_own and inventory.is_on_hosts:
        return run_job(backups, Choose(name), container=job)
    if is_own and not StackEngines(inventory).absent(inventory.data_nodes):
        return run_job(_with_volumes(backups, target), Choose(name), container=job)
    return run_job(backups, Show(name, to_restore=True))


def restore_by_files(
    backups: StackBackups, access: Access, manifest: Manifest, report: Report, *, options: RestoreOptions
) -> FileRestoreResult:
    """Restore `manifest` (from the repository of `backups`) into the running stack of `access`; see the module.

    Raises FilesDoNotFit when the shards differ, HoldsData when the stack has data that `options` do not give up, CheckFailed when
    the backup does not fit or is damaged, Busy while a conflicting command runs.
    """
    with (
        locks_of(access).hold(RESTORE, within=UPDATE if options.within_up else None),
        mark_operation(access.inventory, "restore"),
        telling_what_stays_closed(access, report),
    ):
        return _Restore(backups, access, manifest, report, options=options).run()


class _Restore:
    """One restore by files. Creating it starts stopped nodes and makes all checks; `run` replaces the data."""

    def __init__(
        self, backups: StackBackups, access: Access, manifest: Manifest, report: Report, *, options: RestoreOptions
    ) -> None:
        self._began = time.monotonic()
        self._backups = backups
        self._access = access
        self._inventory = access.inventory
        self._manifest = manifest
        self._report = report
        self._options = options
        self._containers = Containers(access.inventory)
        self._closed_for = with_source(manifest.id, source=backups.stack, target=access.inventory.stack)

        observation = start_nodes(access, self._closed_for, report, replace=options.replace, shard=options.shard)
        self._files, self._nodes = _choose_files(manifest, observation, self._inventory, options.shard)
        if options.shard is not None and (warning := expiry_warning(manifest, self._files.values(), time.time())):
            report(warning)  # the caller warns of a whole backup, but does not know the file of one shard
        self._primaries = [node for node in self._nodes if node.name in self._files]
        self._replicas = [node for node in self._nodes if node.name not in self._files]
        capacities = _read_capacities(access.accepting_eviction(options.replace), self._primaries)
        require_capacity(self._inventory.stack, manifest, self._files, capacities)
        self._is_given_up = options.replace or all(is_given_up(observation.of(node.name).closed_for) for node in self._nodes)
        if not self._is_given_up:
            require_no_data(observation, self._primaries)
        is_streamed = self._inventory.is_on_hosts or options.streams_files
        self._result = FileRestoreResult(manifest.id, self._inventory.stack, self._files, is_streamed=is_streamed)

    def run(self) -> FileRestoreResult:
        wanted = [WantedFile.of(name, record) for name, record in self._files.items()]
        request = Exchange(self._manifest.id, wanted, [node.name for node in self._replicas], _has_aof(self._inventory))
        stamps = self._exchange_on_hosts(request) if self._result.is_streamed else self._exchange_in_job(request)
        checked = _with_checked_files(self._containers, self._primaries, stamps)
        self._result.keys = _count_keys(self._await_loaded(checked), self._files)
        self._result.loaded_seconds = self._seconds()
        if self._options.proof == "none":
            self._open_primaries()
        _await_cluster(self._access, partial(not_accepted, primaries=self._primaries))
        is_proven = self._options.proof in ("files", "files and digest") and self._is_proven_by_files(self._await_loaded(checked))
        if self._may_start_replicas_early():
            self._start_others()  # the replicas copy while the primaries wait 2 s after their start, as in every cluster
        _await_cluster(self._access, partial(not_serving, primaries=self._primaries))
        if self._options.proof != "none":
            self._prove(is_proven)
        self._finish()
        self._subtract_expired()
        return self._result

    def _subtract_expired(self) -> None:
        """Count the keys that are left. It can take a pass over all keys, so applications do not wait for it."""
        result = self._result
        for node in self._primaries:
            try:
                expired = min(count_expired(self._access, node), result.keys[node.name])
            except (redis.RedisError, OSError) as error:
                self._report(f"warning: the number of keys includes those that have expired on {node.name}: {error}")
                continue
            result.keys[node.name] -= expired
            result.expired += expired
        if result.by_files and result.comparison:
            result.comparison = replace(result.comparison, compared=result.key_count)

    def _exchange_in_job(self, request: Exchange) -> dict[str, str]:
        return run_job(
            _with_volumes(self._backups, self._access),
            request,
            self._report,
            on_prepared=self._stop_nodes,
            on_swapped=self._start_primaries,
            container=self._options.job,
        )

    def _exchange_on_hosts(self, request: Exchange) -> dict[str, str]:
        backups = replace(self._backups, access=self._access)
        with closing(self._options.job or JobContainer()) as job, receivers_for(self._inventory, request) as receivers:
            send = Send(request.backup, request.wanted)
            run_job(backups, send, self._report, on_chunk=receivers.write, container=job)
            receivers.prepare()
            self._stop_nodes()
            receivers.swap()
            self._start_primaries()
            return receivers.stamps()

    def _stop_nodes(self) -> None:
        self._result.fetched_seconds = self._seconds()
        close_for_restore(self._access, self._nodes, self._closed_for, self._require_unchanged)
        give_up = Remedy.ABANDON_RESTORE(self._inventory.stack).command()  # a stopped node cannot say that it is closed
        self._report(f"exchanging the files of the stopped nodes; if interrupted, run the same command again, or `{give_up}`")
        self._containers.stop(self._inventory.sentinels, SENTINEL_STOP_SECONDS)  # a kill would raise RedisNodeCrashed
        self._containers.kill(self._nodes)

    def _require_unchanged(self) -> None:
        """Check the stack again, because applications could use it while the files were fetched.

        Raises CheckFailed when they have written something, unless that is given up, or when another node was promoted, because
        only the former primary has the files; FilesDoNotFit when slots have moved.
        """
        observation = observe_stack(self._access)
        present, _ = _choose_files(self._manifest, observation, self._inventory, self._options.shard)
        if present != self._files:
            new = ", ".join(sorted(present.keys() - self._files.keys()))
            raise CheckFailed(
                f"{new} became primary while the files were fetched. Nothing was replaced; run the same command again"
            )
        if self._is_given_up:
            return
        try:
            require_no_data(observation, self._primaries)
        except HoldsData as error:
            raise CheckFailed(error, ". It was written while the backup was fetched; nothing was replaced") from None

    def _start_primaries(self) -> None:
        self._report("loading")
        self._containers.start(self._primaries)

    def _await_loaded(self, checked: Collection[str]) -> dict[str, LoadedNode]:
        infos = _await_loaded(self._access, self._files, self._report)
        return {name: LoadedNode(info, name in checked, _has_aof(self._inventory)) for name, info in infos.items()}

    def _may_start_replicas_early(self) -> bool:
        """Other shards may be about to declare the primary of a single restored shard failed.

        With "files and digest", the replicas would copy while the clock is stopped.
        """
        options = self._options
        return self._inventory.topology == "cluster" and options.shard is None and options.proof != "files and digest"

    def _prove(self, is_proven_by_files: bool) -> None:
        """Verify the data by its digest, unless its files prove it. Raises CheckFailed for a mismatch."""
        result = self._result
        if not is_proven_by_files:
            self._start_others()  # the replicas copy meanwhile
            _verify(result, self._manifest, self._access, self._report)
        elif self._options.proof == "files and digest":
            paused = time.monotonic()
            _verify(result, self._manifest, self._access, self._report)
            self._began += time.monotonic() - paused
        else:
            result.comparison = Comparison((), result.key_count, 0, certain=True)
            result.by_files = True
        result.verified_seconds = self._seconds()

    def _is_proven_by_files(self, loaded: Mapping[str, LoadedNode]) -> bool:
        """Whether the digest need not be read; see loaded_files.py. Each node must still be the primary of its file's slots."""
        manifest = self._manifest
        if manifest.digest is None:
            return False
        digests = manifest.digest["shards"]
        serving = serving_primaries(observe_stack(self._access), self._inventory)
        for name, shard in self._files.items():
            reason = doubt(of_data(digests[str(shard.shard)]), (manifest.engine, manifest.version), loaded[name])
            if reason or serving.get(name) != shard.slots:
                self._report(f"{name} is not proven by its files: {reason or 'it does not serve their slots'}")
                return False
        return True

    def _open_primaries(self) -> None:
        open_nodes(self._access, self._containers, self._primaries)
        self._result.open_seconds = self._seconds()
        self._report(OPEN)

    def _finish(self) -> None:
        """Start the replicas and open the nodes. A single shard opens last, after it has the other shards' functions."""
        access = self._access
        inventory = self._inventory
        is_whole = self._options.shard is None
        opens_first = is_whole and not self._result.open_seconds and is_safe_without_replicas(inventory.parameters["data"])
        if opens_first:
            discard_restored(access)
            self._containers.start(inventory.sentinels)  # applications find the primary through them
            self._open_primaries()
        self._start_others()
        self._report("waiting for the replicas and sentinels")
        with Fleet(access) as fleet:
            _, observation = reach_shape(fleet, access, self._report)
        if is_whole and not opens_first:
            discard_restored(access)  # a primary may refuse writes until it has replicas
        self._result.redundant_seconds = self._seconds()
        nodes = self._nodes
        if not is_whole:  # while its replicas were down, the cluster may have given it one of another shard
            nodes = [inventory.node(name) for name in live_shard_of(observation, inventory, self._primaries[0].name).nodes]
        are_open = {node.name for node in observe_stack(access).answering if not node.closed_for}
        open_nodes(access, self._containers, [node for node in nodes if node.name not in are_open])
        self._result.open_seconds = self._result.open_seconds or self._seconds()
        return_spare_replicas(access, observation, self._report)

    def _start_others(self) -> None:
        self._containers.start([*self._replicas, *self._inventory.sentinels])

    def _seconds(self) -> float:
        return time.monotonic() - self._began


def _has_aof(inventory: Inventory) -> bool:
    return inventory.parameters["data"]["appendonly"] == "yes"


def is_safe_without_replicas(parameters: Mapping[str, str]) -> bool:
    """Whether a primary with these parameters may take writes while its replicas still copy it. Pure.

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
    require_shard(inventory, shard)
    names = live_shards(observation, inventory)[shard].nodes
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


def _with_volumes(backups: StackBackups, access: Access) -> StackBackups:
    """Set up `backups` for a job that runs in the target's network and mounts its data volumes."""
    volumes = {f"{TARGETS}/{node.name}": node.volume for node in access.inventory.data_nodes}
    return replace(backups, access=access, volumes=volumes)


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


def _await_cluster(access: Access, waiting_for: Callable[[Observation], list[str]]) -> None:
    cluster = access.inventory.cluster
    flag_seconds = 3 * cluster.node_timeout_ms / 1000 if cluster else 0  # peers clear the FAIL flag after two node timeouts
    wait_until(
        "the cluster to accept the restored primaries",
        lambda: ", ".join(waiting_for(observe_stack(access))),
        round(ANSWER_SECONDS + flag_seconds),
        POLL_SECONDS,
        remedy=Remedy.STATUS(access.inventory.stack),
    )


def not_accepted(observation: Observation, primaries: Collection[NodeEntry]) -> list[str]:
    """Those of `primaries` that do not answer, or that a cluster takes for failed. Pure.

    A replica that starts meanwhile could be promoted, without any data.
    """
    views = [node.cluster for node in observation.nodes if node.cluster]

    def is_doubted(view: ClusterView) -> bool:
        lines = [other.knows(view.my_id) for other in views]
        return any(line.is_failing for line in lines if line)

    states = [observation.of(node.name) for node in primaries]
    return [state.name for state in states if not state.reachable or (state.cluster and is_doubted(state.cluster))]


def not_serving(observation: Observation, primaries: Collection[NodeEntry]) -> list[str]:
    """Those of `primaries` that are not accepted, or that refuse commands for their slots. Pure."""
    waiting = not_accepted(observation, primaries)
    for node in primaries:
        view = observation.of(node.name).cluster
        if view and not view.state_ok and node.name not in waiting:
            waiting.append(node.name)
    return waiting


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
