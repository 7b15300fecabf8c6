"""The processes of one repetition: clients, clients that the drill cuts off, workloads and the role watcher."""

import contextlib
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from topologies.docker.containers import owned_objects
from topologies.docker.images.provide import provide_image
from topologies.drills.faults.containers import HELPER_IMAGE, PURPOSE, StackContainers
from topologies.drills.history import HistoryFile
from topologies.drills.load.client_containers import (
    CUT_OFF,
    MAIN_OCTET,
    SHARED_FOLDER,
    WATCHER_OCTET,
    ClientContainer,
    StartedContainer,
    client_container,
    cut_off_container,
)
from topologies.drills.load.launcher import (
    CLIENTS,
    WATCHER,
    WORKLOADS,
    ClientProcess,
    HistoryClock,
    LoadFailed,
    start_process,
    synchronise,
)
from topologies.drills.load.load_plan import Load, SlotRanges, client_settings, new_connection_settings, workload_settings
from topologies.drills.load.process_settings import ClientSettings
from topologies.drills.load.role_watcher import WatchedNode, WatcherSettings
from topologies.servers.node_connections import endpoint, inside_endpoint
from topologies.stack.inventory import Access, NodeEntry
from topologies.util.waiting import Deadline

MAIN = "main"
NAMES = {MAIN: "the load", CUT_OFF: "the load that is cut off"}
CUT_OFF_CLIENTS = 3
READ_BACK_SECONDS = 60.0
START_SECONDS = 90.0
"""More than clients take to connect (client_agent.py)."""
STOP_SECONDS = 30.0
POLL_SECONDS = 0.05


@dataclass(frozen=True)
class LoadRequest:
    """What is to be started. `slots` maps shards to their slots; `cut_off_shards` are those that the cut-off clients use.

    `in_network`: clients run in the stack's network, else on this machine. `first_lane` is the number of the first lane.
    `origin_url` names a PostgreSQL database behind the caches of the workloads, if any.
    """

    access: Access
    load: Load
    run: str
    slots: Mapping[int, SlotRanges]
    in_network: bool = True
    first_lane: int = 0
    cut_off_shards: Sequence[int] = ()
    workloads: Sequence[str] = ()
    seed: int = 0
    origin_url: str = field(default="", repr=False)


@dataclass(frozen=True)
class LoadProcesses:
    """Running processes. `shard_of_lane` has the lanes of both sides, `clients` the processes that write, by side."""

    clock: HistoryClock
    clients: Mapping[str, ClientProcess]
    workloads: Sequence[ClientProcess]
    watcher: ClientProcess | None
    shard_of_lane: Mapping[int, int | None]
    main_lanes: frozenset[int]
    in_network: bool = True

    def begin(self) -> None:
        """Start watching and writing."""
        if self.watcher:
            self.watcher.ask("start", origin=self.clock.origin)
        for process in (*self.workloads, *self.clients.values()):
            process.ask("start", within=START_SECONDS, origin=self.clock.origin)

    def check(self) -> None:
        """Raise LoadFailed if a process died or its history cannot be kept."""
        for process in (*self.clients.values(), *self.workloads, self.watcher):
            if process is not None and process.failure is not None:
                raise LoadFailed(process.failure)

    def wait_writable(self, shards: Sequence[int], since: int, seconds: float) -> bool:
        """Wait until every client on the main side of these shards had a write acknowledged that it started after `since`."""
        lanes = {lane for lane, shard in self.shard_of_lane.items() if shard in shards and lane in self.main_lanes}
        deadline = Deadline("acknowledged writes", seconds, POLL_SECONDS)
        while True:
            acknowledged = self.clients[MAIN].ask("last_acknowledged")["lanes"]
            if all(acknowledged.get(str(lane), 0) > since for lane in lanes):
                return True
            self.check()
            if not deadline.pause():
                return False

    def renew_logins(self, access: Access, seconds: float) -> None:
        """Give all processes new passwords and certificates; each client uses them from a random moment within `seconds`."""
        if self.watcher:
            self.watcher.ask("renew", settings=asdict(_watcher_settings(access, self.in_network)))
        for process in (*self.workloads, *self.clients.values()):
            process.ask("renew", settings=new_connection_settings(access, self.in_network), seconds=seconds)

    def operations(self) -> int:
        """How many requests were sent so far."""
        return sum(int(process.ask("count")["operations"]) for process in self.clients.values())

    def failures(self) -> Counter[str]:
        """How many writes on the main side were not acknowledged so far, by error."""
        return Counter(self.clients[MAIN].ask("failures")["errors"])

    def stop(self) -> int:
        """End the load; returns how many operations were recorded. Raises LoadFailed if a client does not end."""
        operations = 0
        for process in self.workloads:
            stopped = process.ask("stop", within=STOP_SECONDS)
            if stopped["threads"] or stopped["broken"]:
                raise LoadFailed(stopped["broken"] or f"{stopped['threads']} instances of {process.name} did not end")
        for process in self.clients.values():
            stopped = process.ask("stop", within=STOP_SECONDS)
            if stopped["threads"]:
                raise LoadFailed(f"{stopped['threads']} clients of {process.name} did not end")
            if stopped["exhausted"]:
                raise LoadFailed("the clients reached their limit of writes before the drill ended; use a lower rate")
            operations += stopped["operations"]
        return operations

    def count_missing(self) -> int:
        """How many acknowledged writes of the stopped clients cannot be read at this moment."""
        return sum(process.ask("missing", within=READ_BACK_SECONDS * 10)["writes"] for process in self.clients.values())

    def read_back(self, *, may_have_evicted: bool) -> None:
        """The final read. Whatever cannot be read is in the history as such."""
        for process in (*self.workloads, *self.clients.values()):
            process.ask("audit", within=READ_BACK_SECONDS * 10, seconds=READ_BACK_SECONDS, may_have_evicted=may_have_evicted)

    def remove_keys(self) -> int:
        """Remove what the clients wrote; returns how many keys are left."""
        processes = (*self.workloads, *self.clients.values())
        return sum(process.ask("tidy", within=READ_BACK_SECONDS * 5)["left"] for process in processes)


@dataclass(frozen=True)
class _Job:
    """A process to start."""

    settings: Mapping[str, Any] = field(repr=False)
    container: ClientContainer | StartedContainer | None
    module: str
    name: str


@contextlib.contextmanager
def start_load(
    request: LoadRequest, containers: StackContainers, history: HistoryFile, origin: int | None = None
) -> Iterator[LoadProcesses]:
    """Start all processes and agree on the clock. Whatever happens, nothing that was started is left.

    `origin` is the zero of the history's clock, if an earlier repetition has set it.
    """
    stack = containers.inventory.stack
    provide_image(containers.client, HELPER_IMAGE)
    with contextlib.ExitStack() as started:

        def start(job: _Job) -> ClientProcess:
            return started.enter_context(start_process(job.settings, history.append, job.container, job.module, job.name))

        def start_all(jobs: Sequence[_Job]) -> list[ClientProcess]:
            """Ends only when every job has, also on Ctrl-C, so that nothing is started afterwards."""
            with ThreadPoolExecutor(max(1, len(jobs))) as pool:
                futures = [pool.submit(start, job) for job in jobs]
            return [future.result() for future in futures]

        for engine in containers.engines:  # helpers of the fault run beside their nodes
            started.callback(owned_objects.remove_own, engine, PURPOSE, stack)
        volume = _create_shared_volume(containers) if request.workloads else None
        sides = _client_settings(request)
        main = client_container(containers.inventory, "load", MAIN_OCTET, volume, request.load.clients)
        places = {
            MAIN: main if request.in_network else None,
            CUT_OFF: replace(cut_off_container(containers.inventory), shared_volume=volume),
        }
        watcher_place = client_container(containers.inventory, "watcher", WATCHER_OCTET) if request.in_network else None
        *clients, watcher = start_all([
            *(_Job(settings.to_data(), places[side], CLIENTS, NAMES[side]) for side, settings in sides.items()),
            _Job(asdict(_watcher_settings(request.access, request.in_network)), watcher_place, WATCHER, "the role watcher"),
        ])  # fmt: skip
        folder = SHARED_FOLDER if request.in_network else started.enter_context(tempfile.TemporaryDirectory())
        workloads = start_all([
            _Job(
                _workload_settings(request, side, folder), place.once_started if (place := places[side]) else None,
                WORKLOADS, "the workloads",
            )
            for side in (sides if request.workloads else ())
        ])  # fmt: skip
        clock = synchronise(clients[0])
        yield LoadProcesses(
            clock=clock if origin is None else replace(clock, origin=origin),
            clients=dict(zip(sides, clients, strict=True)),
            workloads=workloads,
            watcher=watcher,
            shard_of_lane={lane.lane: lane.shard for settings in sides.values() for lane in settings.lanes},
            main_lanes=frozenset(lane.lane for lane in sides[MAIN].lanes),
            in_network=request.in_network,
        )


def _client_settings(request: LoadRequest) -> dict[str, ClientSettings]:
    """Settings of the clients on the main side and, if some are cut off, on the other one."""
    access, load, run, slots = request.access, request.load, request.run, request.slots
    settings = {MAIN: client_settings(access, load, run, slots, request.in_network, first_lane=request.first_lane)}
    if request.cut_off_shards:
        clients = max(CUT_OFF_CLIENTS, len(request.cut_off_shards))
        settings[CUT_OFF] = client_settings(
            access, load, run, slots, True, CUT_OFF, request.first_lane + load.clients, clients, request.cut_off_shards
        )
    return settings


def _workload_settings(request: LoadRequest, side: str, folder: str) -> dict[str, Any]:
    shards = request.cut_off_shards if side == CUT_OFF else None
    return workload_settings(
        request.access, request.load, request.run, request.slots, request.workloads, request.seed, folder, request.in_network,
        side, shards, request.origin_url,
    ).to_data()  # fmt: skip


def _watcher_settings(access: Access, in_network: bool) -> WatcherSettings:
    inventory = access.inventory

    def watched(node: NodeEntry) -> WatchedNode:
        host, port = inside_endpoint(node) if in_network else endpoint(node)
        return WatchedNode(node.name, host, port, node.shard, inventory.replicas)

    return WatcherSettings(
        nodes=tuple(watched(node) for node in inventory.nodes),
        cluster=inventory.topology == "cluster",
        username="admin",
        password=access.credentials.password("admin"),
        ca=inventory.ca,
    )


def _create_shared_volume(containers: StackContainers) -> str:
    """A volume in memory that the workloads of both sides see."""
    options = {"type": "tmpfs", "device": "tmpfs", "o": "size=64m,mode=0700,uid=65534,gid=65534"}
    volume = containers.client.volumes.create(driver="local", driver_opts=options, **containers.helper_options("shared"))
    return str(volume.name)
