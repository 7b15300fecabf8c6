"""Creates the fault that the definition of a drill asks for. A new fault needs one entry here."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from topologies.drills.definition import POWERED, Drill, FaultPlan
from topologies.drills.faults.accidental_flush import Flush
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.data_loss import CorruptBackup, LoseData
from topologies.drills.faults.disk import FillDisk, PowerLoss
from topologies.drills.faults.encryption import EnableTls
from topologies.drills.faults.endpoints import endpoints_as_nodes
from topologies.drills.faults.fault import Fault
from topologies.drills.faults.host_drain import DrainHost
from topologies.drills.faults.host_loss import LoseHost, PowerSwitch
from topologies.drills.faults.host_restart import RestartHost, ShutDownHost
from topologies.drills.faults.network import FlappingLink, PacketLoss, Partition, SlowLink
from topologies.drills.faults.node_loss import RemoveNode
from topologies.drills.faults.planned_change import Reshard, Switchover
from topologies.drills.faults.process import Hang, HangUntilRestart, Kill, KillAndKeepDown, Stop
from topologies.drills.faults.process_crash import CrashProcess
from topologies.drills.faults.rolling_restart import RollingRestart
from topologies.drills.faults.rotation import Rotate, RotateAuthority, RotateCertificates, RotatePasswords
from topologies.drills.faults.site_loss import LoseSite
from topologies.drills.faults.slow_consumer import SlowConsumer
from topologies.drills.load.client_containers import MAIN_OCTET, as_node, cut_off_container, slow_consumer_container
from topologies.servers.node_connections import endpoint, inside_endpoint
from topologies.stack.inventory import Access, NodeEntry

Targets = Sequence[NodeEntry]


@dataclass(frozen=True)
class Scene:
    """The context that a fault gets from the drill.

    `clients_in_network`: clients run in the stack's network, not on this machine. `probe_keys` returns an unused key of a shard.
    `renew_logins` gives the clients new passwords and certificates; each switches at a random moment within the given seconds.
    `power` switches Docker hosts off and on.
    """

    containers: StackContainers
    access: Access
    clients_in_network: bool
    probe_keys: Callable[[int], str]
    report_progress: Callable[[str], None]
    renew_logins: Callable[[Access, float], None]
    power: PowerSwitch | None = None
    has_host_clients: bool = False
    """Whether the user's command (--with) runs. It is always on this machine, wherever the drill's clients are."""


def create_fault(drill: Drill, scene: Scene, targets: Targets) -> Fault:
    """The fault of a drill on these nodes."""
    if drill.fault.do == "hang" and drill.then == "takeover":
        return HangUntilRestart(scene.containers, targets)
    if drill.fault.target in ("host", "zone") and drill.fault.do in (*POWERED, "partition", "stop"):
        targets = [*targets, *endpoints_as_nodes(scene.containers, {node.docker_host for node in targets})]
    return FAULTS[drill.fault.do](scene, drill.fault, targets)


def _other_side(scene: Scene, targets: Targets) -> list[str]:
    """Addresses on the other side of a partition. Clients on this machine appear under the gateway of the stack's network."""
    inventory = scene.access.inventory
    names = {node.name for node in targets}
    network = inventory.network.subnet.rpartition(".")[0]
    clients = [f"{network}.{MAIN_OCTET}"] if scene.clients_in_network else []
    gateway = [f"{network}.1"] if scene.has_host_clients or not scene.clients_in_network else []
    servers = [*inventory.nodes, *endpoints_as_nodes(scene.containers)]
    return [*(node.address for node in servers if node.name not in names), *clients, *gateway]


def _partition(scene: Scene, plan: FaultPlan, targets: Targets) -> Fault:
    clients = [as_node(cut_off_container(scene.access.inventory), targets[0])] if plan.clients_inside else []
    return Partition(scene.containers, [*targets, *clients], _other_side(scene, targets), plan.direction)


def _rotate(rotation: type[Rotate], scene: Scene, plan: FaultPlan, targets: Targets) -> Fault:
    return rotation(scene.containers, targets, scene.access, plan.grace_seconds, scene.renew_logins, scene.report_progress)


def _restart_host(restart: type[RestartHost], scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    return restart(scene.containers, targets, scene.power, scene.access, scene.report_progress)


def _slow_consumer(scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    inside = scene.clients_in_network
    addresses = {node.name: inside_endpoint(node) if inside else endpoint(node) for node in targets}
    container = slow_consumer_container(scene.access.inventory) if inside else None
    return SlowConsumer(scene.containers, targets, scene.access, container, addresses, scene.probe_keys(targets[0].shard))


FAULTS: dict[str, Callable[[Scene, FaultPlan, Targets], Fault]] = {
    "kill": lambda scene, _plan, targets: Kill(scene.containers, targets),
    "kill-process": lambda scene, _plan, targets: CrashProcess(scene.containers, targets, scene.access),
    "kill-endpoint": lambda scene, _plan, _targets: Kill(
        scene.containers, endpoints_as_nodes(scene.containers, [scene.access.inventory.helper_host])
    ),
    "kill-held": lambda scene, _plan, targets: KillAndKeepDown(scene.containers, targets),
    "lose-host": lambda scene, _plan, targets: LoseHost(scene.containers, targets, scene.power),
    "restart-host": partial(_restart_host, RestartHost),
    "shut-down-host": partial(_restart_host, ShutDownHost),
    "lose-site": lambda scene, _plan, targets: LoseSite(scene.containers, targets, scene.access, scene.report_progress),
    "drain-host": lambda scene, _plan, targets: DrainHost(scene.containers, targets, scene.access),
    "hang": lambda scene, _plan, targets: Hang(scene.containers, targets),
    "stop": lambda scene, _plan, targets: Stop(scene.containers, targets),
    "remove": lambda scene, _plan, targets: RemoveNode(scene.containers, targets, scene.access),
    "rolling-restart": lambda scene, _plan, targets: RollingRestart(
        scene.containers, targets, scene.access, scene.report_progress
    ),
    "partition": _partition,
    "flapping": lambda scene, plan, targets: FlappingLink(scene.containers, targets, _other_side(scene, targets), plan.times),
    "loss": lambda scene, plan, targets: PacketLoss(scene.containers, targets, plan.share),
    "slow-link": lambda scene, plan, targets: SlowLink(scene.containers, targets, scene.access, plan.kilobits),
    "slow-consumer": _slow_consumer,
    "power-loss": lambda scene, _plan, targets: PowerLoss(scene.containers, targets),
    "fill-disk": lambda scene, _plan, targets: FillDisk(scene.containers, targets, scene.access),
    "lose-data": lambda scene, _plan, targets: LoseData(scene.containers, targets, scene.access),
    "corrupt-backup": lambda scene, _plan, targets: CorruptBackup(scene.containers, targets, scene.access),
    "flush": lambda scene, _plan, targets: Flush(scene.containers, targets, scene.access),
    "switchover": lambda scene, _plan, targets: Switchover(scene.containers, targets, scene.access),
    "rotate-passwords": partial(_rotate, RotatePasswords),
    "rotate-certificates": partial(_rotate, RotateCertificates),
    "rotate-ca": partial(_rotate, RotateAuthority),
    "enable-tls": lambda scene, _plan, targets: EnableTls(
        scene.containers, targets, scene.access, scene.renew_logins, scene.report_progress
    ),
    "reshard": lambda scene, _plan, targets: Reshard(scene.containers, targets, scene.access, scene.report_progress),
}
"""Fault constructors by the name that drill files use in `fault.do`."""
