"""Faults of the network, made in a helper container inside the node's own network namespace.

The node needs no privilege, the host's firewall is not touched, and a remote Docker host is as good as a local one. The
rules belong to the namespace: they outlive the helper, and `heal` finds them there.
"""

import contextlib
from collections.abc import Iterable, Sequence
from ipaddress import ip_network

from docker.errors import APIError

from topologies.docker.containers.container import TEMPORARY, remove_container, start_container
from topologies.docker.containers.node_containers import TRIES, run_script
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.endpoints import endpoints_as_nodes
from topologies.drills.faults.fault import Declaration, Fault, Scene, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.plan import Direction, FaultPlan
from topologies.drills.load.client_containers import MAIN_OCTET, as_node, cut_off_container
from topologies.servers.node_connections import Fleet
from topologies.servers.timeouts import Timeouts
from topologies.stack.inventory import NodeEntry

CHAIN_IN, CHAIN_OUT = "REDIS-DRILL-IN", "REDIS-DRILL-OUT"
DEVICE = "eth0"
FLAP_DOWN_SECONDS, FLAP_UP_SECONDS = 1.0, 1.5
LARGE_REQUEST = ("ECHO", "x" * 8192)
"""Its reply exceeds the burst size of a slow link."""
PROBE_TIMEOUTS = Timeouts(connect_seconds=0.1, command_seconds=0.1)
PROBE_PACKETS = 20
GATEWAY_OCTET = 1

CLEAN = f"""
for hook in INPUT:{CHAIN_IN} OUTPUT:{CHAIN_OUT}; do
    while iptables -w -D ${{hook%:*}} -j ${{hook#*:}} 2>/dev/null; do :; done
    iptables -w -F ${{hook#*:}} 2>/dev/null; iptables -w -X ${{hook#*:}} 2>/dev/null
done
tc qdisc del dev {DEVICE} root 2>/dev/null
left=$(iptables-save | grep -c REDIS-DRILL; tc qdisc show dev {DEVICE} | grep -c tbf)
[ "$(echo $left)" = "0 0" ]
"""
"""Removes every rule that a drill may have left; fails if one remains."""
HAS_RULES = f"iptables-save | grep -q REDIS-DRILL || tc qdisc show dev {DEVICE} | grep -q tbf"
"""Succeeds if a drill left something."""
WHILE_CONNECTED = f"for _ in $(seq 720); do sleep 5; grep -q {DEVICE}: /proc/net/dev || break; done"
"""A helper whose owner was killed ends with its node, or after an hour."""
COUNT_DROPPED = (
    f"for c in {CHAIN_IN} {CHAIN_OUT}; do iptables -w -nvxL $c; done | awk '$3 == \"DROP\" {{n += $1}} END {{print n + 0}}'"
)


class NetworkHelper:
    """A container in the network namespace of a node."""

    def __init__(self, containers: StackContainers, node: NodeEntry) -> None:
        self._node = node
        helper = containers.helper(
            "network", ["sh", "-c", WHILE_CONNECTED], capabilities=["NET_ADMIN", "NET_RAW"], memory_mib=64, auto_remove=True,
            network=f"container:{node.container}", environment={"XTABLES_LOCKFILE": f"{TEMPORARY}/xtables.lock"},
        )  # fmt: skip
        try:
            self._container = start_container(containers.engines.of(node), helper)
        except APIError as error:
            raise FaultFailed(f"no helper can be started beside {node.container}: {error.explanation or error}") from None

    def read(self, script: str) -> str:
        """The output of a script that changes nothing; raises FaultFailed if it fails."""
        return self.run(script, tries=TRIES)[1]

    def run(self, script: str, check: bool = True, tries: int = 1) -> tuple[int, str]:
        """Status and output of a shell script; raises FaultFailed if it fails and `check` is set."""
        try:
            code, text = run_script(self._container, script, tries)
        except APIError as error:
            raise FaultFailed(f"the helper beside {self._node.name} is gone: {error.explanation or error}") from None
        if check and code != 0:
            raise FaultFailed(f"a step in the network of {self._node.name} failed: {text or f'status {code}'}")
        return code, text

    def close(self) -> None:
        remove_container(self._container)


def remove_rules(containers: StackContainers, node: NodeEntry) -> bool:
    """Remove what drills left in the network of a node; returns whether there was anything.

    A stopped node has no network, and one that has started since then a new one.
    """
    before = containers.state(node)
    if not before["Running"]:
        return False
    try:
        helper = NetworkHelper(containers, node)
        try:
            had_rules = helper.run(HAS_RULES, check=False)[0] == 0
            helper.run(CLEAN)
        finally:
            helper.close()
    except FaultFailed:
        now = containers.state(node)
        if now["Running"] and now["StartedAt"] == before["StartedAt"]:
            raise
        return False
    return had_rules


def drop_rules(addresses: Iterable[str], direction: Direction, share: float | None = None) -> str:
    """Input of iptables-restore that drops traffic with `addresses` (all if empty), or a random `share` of it."""
    chance = "" if share is None else f" -m statistic --mode random --probability {share:.4f}"
    peers = list(addresses)
    lines = ["*filter", f":{CHAIN_IN} - [0:0]", f":{CHAIN_OUT} - [0:0]"]
    if direction in ("both", "in"):
        lines += [f"-A {CHAIN_IN} -s {peer}{chance} -j DROP" for peer in peers] or [f"-A {CHAIN_IN}{chance} -j DROP"]
    if direction in ("both", "out"):
        lines += [f"-A {CHAIN_OUT} -d {peer}{chance} -j DROP" for peer in peers] or [f"-A {CHAIN_OUT}{chance} -j DROP"]
    return "\n".join([*lines, f"-I INPUT -j {CHAIN_IN}", f"-I OUTPUT -j {CHAIN_OUT}", "COMMIT"])


def apply_script(rules: str) -> str:
    return f"iptables-restore -w --noflush <<'RULES'\n{rules}\nRULES"


def probe_script(address: str) -> str:
    """Shell script that sends a few packets to an address, or to the last one of a subnet.

    A fault must show its effect however little the node sends. A packet that is dropped makes the sender fail, which is ignored.
    """
    *_, host = ip_network(address).hosts()
    return f"bash -c 'for _ in {{1..{PROBE_PACKETS}}}; do echo > /dev/udp/{host}/9; done' 2>/dev/null || true"


def flap_script(others: Sequence[str], times: int, down: float = FLAP_DOWN_SECONDS, up: float = FLAP_UP_SECONDS) -> str:
    """Shell script that cuts the link `times` times. It ends with the link up and the counters still there."""
    cut = f"iptables -w -I INPUT -j {CHAIN_IN}; iptables -w -I OUTPUT -j {CHAIN_OUT}"
    restore = f"iptables -w -D INPUT -j {CHAIN_IN}; iptables -w -D OUTPUT -j {CHAIN_OUT}"
    return (
        f"set -e\n{apply_script(drop_rules(others, 'both'))}\n{probe_script(others[0])}\nsleep {down:g}; {restore}\n"
        f"for turn in $(seq 2 {times}); do sleep {up:g}; {cut}; sleep {down:g}; {restore}; done"
    )


class NetworkFault(Fault):
    """Keeps one helper per target, so that rules take effect at once and on all targets at the same time."""

    def __init__(self, scene: Scene, targets: Sequence[NodeEntry], plan: FaultPlan | None = None) -> None:
        super().__init__(scene, targets, plan)
        self._helpers: dict[str, NetworkHelper] = {}

    def prepare(self) -> None:
        self.containers.each(self.targets, self.helper)

    def helper(self, node: NodeEntry) -> NetworkHelper:
        if node.name not in self._helpers:
            self._helpers[node.name] = NetworkHelper(self.containers, node)
        return self._helpers[node.name]

    def run_everywhere(self, script: str) -> None:
        self.containers.each(self.targets, lambda node: self.helper(node).run(script))

    def heal(self) -> str:
        def clean(node: NodeEntry) -> None:
            if helper := self._helpers.pop(node.name, None):
                with contextlib.closing(helper), contextlib.suppress(FaultFailed):  # a new helper tries again, and reports
                    helper.run(CLEAN)
                    return
            remove_rules(self.containers, node)

        self.containers.each(self.targets, clean)
        return f"the network of {', '.join(self.names)} is as it was"


class _DroppedPackets(NetworkFault):
    """The evidence are dropped packets. Every node must show some; clients that are cut off may have nothing to send."""

    def _probe(self, node: NodeEntry) -> None:
        """Make the node send packets that the rules can drop."""

    def evidence(self) -> str:
        nodes = {node.name for node in self.containers.inventory.nodes}

        def dropped(node: NodeEntry) -> str | None:
            count = int(self.helper(node).read(COUNT_DROPPED) or 0)
            if count or node.name not in nodes:
                return f"{node.name} dropped {count} packets"
            self._probe(node)
            return None

        return self.for_each_target("a dropped packet", dropped)


class _CutLink(_DroppedPackets):
    """The targets are cut off from the other side, but not from each other."""

    _others: Sequence[str] = ()

    def prepare(self) -> None:
        self._others = self.scene.other_side or self._everybody_else()
        super().prepare()

    def _everybody_else(self) -> list[str]:
        """Clients on this machine appear under the gateway of the stack's network."""
        inventory = self.access.inventory
        servers = [*inventory.nodes, *endpoints_as_nodes(self.containers)]
        addresses = [node.address for node in servers if node.name not in self.names]
        if self.scene.clients_in_network:
            addresses.append(inventory.network.address(MAIN_OCTET))
        if self.scene.has_host_clients or not self.scene.clients_in_network:
            addresses.append(inventory.network.address(GATEWAY_OCTET))
        return addresses


class Isolate(_CutLink):
    """A partition. With `direction: in`, the targets receive nothing but can send; with `out`, they receive but cannot send."""

    declaration = Declaration(
        "isolate",
        kind="partition",
        summary="all packets between the target and everybody else are dropped",
        options=("direction",),
    )
    traits = Traits(hits_endpoints=True)

    def aim(self, chosen: Sequence[NodeEntry]) -> Sequence[NodeEntry]:
        if self.plan.clients_inside:
            return [*chosen, as_node(cut_off_container(self.access.inventory), chosen[0])]
        return chosen

    def inject(self) -> str:
        self.run_everywhere(apply_script(drop_rules(self._others, self.plan.direction)))
        what = {"both": "cut off from", "in": "receive nothing from", "out": "can send nothing to"}[self.plan.direction]
        return f"{', '.join(self.names)} {what} {len(self._others)} addresses"

    def _probe(self, node: NodeEntry) -> None:
        self.helper(node).run(probe_script(self._others[0]))


class FlappingLink(_CutLink):
    """The link goes down and up several times: too short to be sure of anything, long enough to hurt."""

    declaration = Declaration(
        "flapping", kind="partition", summary="the link goes down for a second, again and again", options=("times",)
    )

    def inject(self) -> str:
        self.run_everywhere(flap_script(self._others, self.plan.times))
        return f"the link of {', '.join(self.names)} was down {self.plan.times} times for {FLAP_DOWN_SECONDS:g} s"


class PacketLoss(_DroppedPackets):
    """A share of all packets of the targets is lost, in both directions."""

    declaration = Declaration("packet-loss", kind="slow", summary="some packets are dropped", options=("share",))

    def inject(self) -> str:
        self.run_everywhere(apply_script(drop_rules((), "both", self.plan.share)))
        return f"{self.plan.share:.0%} of all packets of {', '.join(self.names)} are lost"

    def _probe(self, node: NodeEntry) -> None:
        self.helper(node).run(probe_script(node.address))


class SlowLink(NetworkFault):
    """What the targets send is limited to `kilobits` per second."""

    declaration = Declaration("slow-link", kind="slow", summary="the target may send only so much", options=("kilobits",))

    def inject(self) -> str:
        self.run_everywhere(f"tc qdisc replace dev {DEVICE} root tbf rate {self.plan.kilobits}kbit burst 32kbit latency 400ms")
        return f"{', '.join(self.names)} may send {self.plan.kilobits} kbit/s"

    def evidence(self) -> str:
        def limited(node: NodeEntry) -> str | None:
            words = self.helper(node).read(f"tc -s qdisc show dev {DEVICE}").split()
            if "tbf" not in words or "overlimits" not in words:
                return None
            count = int(words[words.index("overlimits") + 1])
            if count:
                return f"{node.name} was slowed down {count} times"
            self._request_large_reply(node)
            return None

        return self.for_each_target("a delayed packet", limited)

    def _request_large_reply(self, node: NodeEntry) -> None:
        """A light load stays below the limit. The request is expected to time out."""
        with Fleet(self.access, [node], timeouts=PROBE_TIMEOUTS) as fleet:
            fleet.each(lambda link: link.ask(*LARGE_REQUEST))
