"""Creates the fault that the definition of a drill asks for. A new fault needs one entry here."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from topologies.drills.faults.accidental_flush import Flush
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.data_loss import CorruptBackup, LoseData
from topologies.drills.faults.disk import FillDisk, PowerLoss
from topologies.drills.faults.encryption import EnableTls
from topologies.drills.faults.endpoints import KillEndpoint, endpoints_as_nodes
from topologies.drills.faults.fault import Fault
from topologies.drills.faults.host_drain import DrainHost
from topologies.drills.faults.host_loss import LoseHost, PowerSwitch
from topologies.drills.faults.host_restart import RestartHost, ShutDownHost
from topologies.drills.faults.network import FlappingLink, PacketLoss, Partition, SlowLink
from topologies.drills.faults.node_loss import RemoveNode
from topologies.drills.faults.plan import FaultPlan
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


def create_fault(plan: FaultPlan, scene: Scene, targets: Targets, *, is_taken_over: bool) -> Fault:
    """The fault of a drill on these nodes. `is_taken_over`: a replica is promoted by hand before the heal."""
    maker = FAULTS[plan.do]
    if maker.kind is Hang and is_taken_over:
        return HangUntilRestart(scene.containers, targets)
    if plan.hits_machines and maker.kind.traits.hits_endpoints:
        targets = [*targets, *endpoints_as_nodes(scene.containers, {node.docker_host for node in targets})]
    return maker.create(maker.kind, scene, plan, targets)


def _other_side(scene: Scene, targets: Targets) -> list[str]:
    """Addresses on the other side of a partition. Clients on this machine appear under the gateway of the stack's network."""
    inventory = scene.access.inventory
    names = {node.name for node in targets}
    network = inventory.network.subnet.rpartition(".")[0]
    clients = [f"{network}.{MAIN_OCTET}"] if scene.clients_in_network else []
    gateway = [f"{network}.1"] if scene.has_host_clients or not scene.clients_in_network else []
    servers = [*inventory.nodes, *endpoints_as_nodes(scene.containers)]
    return [*(node.address for node in servers if node.name not in names), *clients, *gateway]


def _plain(kind: type[Fault], scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets)


def _with_access(kind: Callable[..., Fault], scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets, scene.access)


def _with_progress(kind: Callable[..., Fault], scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets, scene.access, scene.report_progress)


def _endpoint(kind: type[KillEndpoint], scene: Scene, _plan: FaultPlan, _targets: Targets) -> Fault:
    return kind(scene.containers)


def _partition(kind: type[Partition], scene: Scene, plan: FaultPlan, targets: Targets) -> Fault:
    clients = [as_node(cut_off_container(scene.access.inventory), targets[0])] if plan.clients_inside else []
    return kind(scene.containers, [*targets, *clients], _other_side(scene, targets), plan.direction)


def _flapping(kind: type[FlappingLink], scene: Scene, plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets, _other_side(scene, targets), plan.times)


def _packet_loss(kind: type[PacketLoss], scene: Scene, plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets, plan.share)


def _slow_link(kind: type[SlowLink], scene: Scene, plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets, scene.access, plan.kilobits)


def _slow_consumer(kind: type[SlowConsumer], scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    inside = scene.clients_in_network
    addresses = {node.name: inside_endpoint(node) if inside else endpoint(node) for node in targets}
    container = slow_consumer_container(scene.access.inventory) if inside else None
    key = scene.probe_keys(targets[0].shard)
    return kind(scene.containers, targets, scene.access, place=container, address=addresses, key=key)


def _lose_host(kind: type[LoseHost], scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets, scene.power)


def _restart_host(kind: type[RestartHost], scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets, scene.power, access=scene.access, report=scene.report_progress)


def _rotate(kind: type[Rotate], scene: Scene, plan: FaultPlan, targets: Targets) -> Fault:
    return kind(
        scene.containers,
        targets,
        scene.access,
        grace_seconds=plan.grace_seconds,
        renew_logins=scene.renew_logins,
        report_progress=scene.report_progress,
    )


def _enable_tls(kind: type[EnableTls], scene: Scene, _plan: FaultPlan, targets: Targets) -> Fault:
    return kind(scene.containers, targets, scene.access, renew_logins=scene.renew_logins, report_progress=scene.report_progress)


@dataclass(frozen=True)
class Maker:
    """The class of a fault, and the function that gives it its arguments."""

    kind: type[Fault]
    create: Callable[[Any, Scene, FaultPlan, Targets], Fault] = _plain


FAULTS: dict[str, Maker] = {
    "kill": Maker(Kill),
    "kill-process": Maker(CrashProcess, _with_access),
    "kill-endpoint": Maker(KillEndpoint, _endpoint),
    "kill-held": Maker(KillAndKeepDown),
    "lose-host": Maker(LoseHost, _lose_host),
    "restart-host": Maker(RestartHost, _restart_host),
    "shut-down-host": Maker(ShutDownHost, _restart_host),
    "lose-site": Maker(LoseSite, _with_progress),
    "drain-host": Maker(DrainHost, _with_access),
    "hang": Maker(Hang),
    "stop": Maker(Stop),
    "remove": Maker(RemoveNode, _with_access),
    "rolling-restart": Maker(RollingRestart, _with_progress),
    "partition": Maker(Partition, _partition),
    "flapping": Maker(FlappingLink, _flapping),
    "loss": Maker(PacketLoss, _packet_loss),
    "slow-link": Maker(SlowLink, _slow_link),
    "slow-consumer": Maker(SlowConsumer, _slow_consumer),
    "power-loss": Maker(PowerLoss),
    "fill-disk": Maker(FillDisk, _with_access),
    "lose-data": Maker(LoseData, _with_access),
    "corrupt-backup": Maker(CorruptBackup, _with_access),
    "flush": Maker(Flush, _with_access),
    "switchover": Maker(Switchover, _with_access),
    "rotate-passwords": Maker(RotatePasswords, _rotate),
    "rotate-certificates": Maker(RotateCertificates, _rotate),
    "rotate-ca": Maker(RotateAuthority, _rotate),
    "enable-tls": Maker(EnableTls, _enable_tls),
    "reshard": Maker(Reshard, _with_progress),
}
"""The faults by their name in `FaultPlan.do`."""
