"""The two sides of `failover.py`: a stack of ours, and the same servers by plain `docker run`. Needs Docker on Linux."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from redis import RedisError

from bench.docker_run_cluster import docker, removed
from topologies.plan.addresses import addressing
from topologies.plan.config_files import DATA
from topologies.plan.nodes import Plan, make_plan
from topologies.servers.connect import open_client
from topologies.servers.timeouts import Timeouts
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import DATA_PORT, SENTINEL_PORT
from topologies.stack.inventory import Access
from topologies.throwaway.stack import throwaway_stack
from topologies.util.waiting import retry, wait_until

SERVICE = "main"
TAG = "{06S}"
"""Hashes to slot 0, so that all keys are in the first shard."""
ADDRESS_INDEX = {"sentinel": 61, "cluster": 62}
CONNECT_SECONDS = 0.25
START_SECONDS = 60


@dataclass(frozen=True)
class Target:
    """`containers` are those of the data nodes, by address. The `guide` names the primary: a sentinel, or another shard."""

    topology: str
    containers: Mapping[str, str]
    replicas: int
    guide: str
    password: str = ""
    endpoint: str | None = None
    access: Access | None = None
    """Only a stack of ours has one."""

    def connect(self, address: str, port: int = DATA_PORT, seconds: float = 1) -> Any:
        user, timeouts = "admin" if self.password else None, Timeouts(CONNECT_SECONDS, seconds)
        return open_client((address, port), user, self.password, timeouts, decode_responses=True, protocol=2)

    def primary(self) -> str:
        if self.topology == "sentinel":
            with self.connect(self.guide, SENTINEL_PORT) as sentinel:
                return str(sentinel.execute_command("SENTINEL", "get-master-addr-by-name", SERVICE)[0])
        with self.connect(self.guide) as member:
            return next(str(owner[0]) for first, _, owner, *_ in member.execute_command("CLUSTER", "SLOTS") if first == 0)


@contextmanager
def our_stack(spec: Mapping[str, Any]) -> Iterator[Target]:
    with throwaway_stack({**spec, "endpoint": {}} if spec["topology"] == "sentinel" else spec) as stack:
        inventory = stack.access.inventory
        yield Target(
            topology=inventory.topology,
            containers={node.address: node.container for node in inventory.data_nodes},
            replicas=inventory.replicas,
            guide=(inventory.sentinels or inventory.data_nodes)[-1].address,
            password=stack.access.credentials.password("admin"),
            endpoint=next((entry.address for entry in inventory.endpoints), None),
            access=stack.access,
        )


@contextmanager
def plain_servers(fields: Mapping[str, Any], *, name: str = "bench-plain", address_index: int | None = None) -> Iterator[Target]:
    """The same image, timeouts, persistence and restart policy; no lag limit, which would make them slower."""
    spec = Spec.model_validate(fields)
    plan = make_plan(spec, f"{name}-{spec.topology}", addressing(address_index or ADDRESS_INDEX[spec.topology]))
    containers = {node.announced_address: node.container for node in plan.data_nodes}
    first, second, *_ = containers  # redis-cli makes the first nodes primaries
    guide = plan.sentinels[0].announced_address if plan.sentinels else second
    target = Target(spec.topology, containers, spec.replica_count, guide)
    with removed(plan) as nodes:
        nodes.create_network()
        nodes.start_nodes(["--init", "--restart", "on-failure"], [_server(plan, address, first) for address in containers])
        retry("the servers", lambda: [target.connect(address).ping() for address in containers], START_SECONDS, on=RedisError)
        if plan.sentinels:
            _await_connected_replicas(target, first)
        for sentinel in plan.sentinels:
            place = ("--label", nodes.label, "--network", plan.network, "--ip", sentinel.announced_address)
            volume = f"type=volume,src={sentinel.volume},dst={DATA},volume-label={nodes.label}"
            docker("run", "-d", *place, "--user", plan.user, "--mount", volume, *_sentinel(plan, first))
        if spec.topology == "cluster":
            create = ("--cluster", "create", *nodes.addresses(), "--cluster-replicas", str(spec.replica_count), "--cluster-yes")
            docker("exec", containers[first], f"{spec.engine.name}-cli", *create)
        yield target


def _await_connected_replicas(target: Target, primary: str) -> None:
    """A sentinel looks for replicas at its start, and then every ten seconds. Its failover leaves an unknown one behind."""
    with target.connect(primary) as client:

        def missing() -> str | None:
            connected = client.info("replication")["connected_slaves"]
            return None if connected == target.replicas else f"{connected} of {target.replicas} are connected"

        wait_until("the replicas", missing, START_SECONDS)


def _server(plan: Plan, address: str, primary: str) -> list[str]:
    lines = [f"dir {DATA}", "protected-mode no", "appendonly yes", 'save ""', "repl-diskless-sync-delay 0"]
    lines += [f"{name} {value}" for name, value in plan.spec.parameters.items()]
    if plan.spec.topology == "cluster":
        lines += ["cluster-enabled yes", f"cluster-node-timeout {plan.spec.cluster.node_timeout_seconds * 1000:.0f}"]
    elif address != primary:
        lines += [f"replicaof {primary} {DATA_PORT}"]
    return _command(plan, lines)


def _sentinel(plan: Plan, primary: str) -> list[str]:
    settings = plan.spec.sentinel
    lines = [
        f"sentinel monitor {SERVICE} {primary} {DATA_PORT} {settings.quorum}",
        f"sentinel down-after-milliseconds {SERVICE} {settings.down_after_seconds * 1000:.0f}",
        f"sentinel failover-timeout {SERVICE} {settings.failover_timeout_seconds * 1000}",
    ]
    return _command(plan, lines, "--sentinel")


def _command(plan: Plan, lines: list[str], option: str = "") -> list[str]:
    script = f'[ -e "$0" ] || echo "$1" > "$0"; exec {plan.spec.engine.name}-server "$0" {option}'
    return [plan.image, "sh", "-c", script, f"{DATA}/plain.conf", "\n".join(lines)]
