"""On three Docker hosts, every topology changes its shape under load, and survives the loss of a host as it promises."""

import re
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from typing import Any

import pytest

from tests.live.docker_hosts import ENVIRONMENT, FAILOVER_SECONDS, HOSTS, MOST_LOST, SPEC, Machines, stack_on
from tests.live.following import follow
from tests.live.harness import Stack
from tests.live.ledger import Load, fill, lost
from tests.waiting import wait_until
from topologies.drills.faults.process import FIND_SERVER
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Remedy
from topologies.stack.inventory import Access, NodeEntry

BACK_SECONDS = 90
pytestmark = pytest.mark.full
COMMON = {name: value for name, value in SPEC.items() if name not in ("topology", "cluster")}
BringUp = Callable[[Mapping[str, Any]], AbstractContextManager[Stack]]


@pytest.fixture(scope="module")
def up(machines: Machines, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> BringUp:
    """Brings a stack up on the hosts; it is removed at the end of the context."""

    @contextmanager
    def made(spec: Mapping[str, Any]) -> Iterator[Stack]:
        with stack_on(machines, "shape", tmp_path_factory.mktemp("stack"), request.config, spec) as stack:
            stack.script("hosts", "join").ok()
            stack.script("up").ok()
            yield stack

    return made


def copies_share_no_host(access: Access) -> bool:
    nodes = access.inventory.data_nodes
    return len({(node.shard, node.docker_host) for node in nodes}) == len(nodes)


def change(stack: Stack, spec: Mapping[str, Any], prefix: str) -> None:
    """Bring a stack to another spec under load: no acknowledged write is lost, and copies share no host."""
    with Load(stack.access(), prefix) as load:
        load.wait_for(200)
        stack.write_spec(spec)
        stack.script("up").ok()
        access = stack.access()
        load.follow(access)
        load.wait_for(len(load.ledger.acknowledged) + 200)
    assert copies_share_no_host(access)
    assert lost(access, load.ledger) == []


def test_a_cluster_grows_moves_slots_shrinks_and_gets_other_containers_under_load(up: BringUp) -> None:
    with up(SPEC) as stack:
        change(stack, {**SPEC, "shards": 5}, "grow")
        stack.script("reshard", "--weights", "1=0").ok()
        change(stack, {**SPEC, "shards": 3, "limits": {"files": 12000}}, "shrink")
        stack.script("hosts", "spread").ok()  # every primary has handed over
        stack.script("status").ok().says("ok: 3 shards serve all 16384 slots")


def lose_primary(stack: Stack, machines: Machines) -> tuple[NodeEntry, str]:
    """Cut the power of the primary's host; returns the primary, and the number of its host."""
    access = stack.access()
    (name,) = [node.name for node in observe_stack(access).nodes if node.is_primary]
    primary = access.inventory.node(name)
    number = str(sorted(HOSTS).index(primary.docker_host) + 1)
    machines.tell("lose", number)
    return primary, number


def test_sentinels_replace_the_primary_of_a_lost_host(up: BringUp, machines: Machines) -> None:
    spec = {**COMMON, "topology": "sentinel", "replicas": 1, "sentinel": {"down_after_seconds": 2}}
    with up(spec) as stack:
        change(stack, {**spec, "replicas": 2}, "grow")
        access = stack.access()
        with Load(access, "lose-host") as load:
            load.wait_for(200)
            primary, number = lose_primary(stack, machines)
            stack.wait_promoted(access, primary.name, FAILOVER_SECONDS)
            load.wait_for(len(load.ledger.acknowledged) + 300)
            machines.tell("restart", number)
            stack.script("up").ok()  # Docker does not always start all containers of a host
            stack.wait_healthy(access, BACK_SECONDS)
        assert len(lost(access, load.ledger)) <= MOST_LOST


@pytest.mark.parametrize("topology", ["sentinel", "cluster"])
def test_a_replica_on_another_host_takes_over_from_a_crashed_process(up: BringUp, machines: Machines, topology: str) -> None:
    with up({**COMMON, "topology": topology}) as stack, Load(access := stack.access(), "crash") as load:
        load.wait_for(200)
        primary = access.inventory.node(next(node.name for node in observe_stack(access).nodes if node.is_primary))
        machines.docker(primary.docker_host, "exec", primary.container, "sh", "-c", f"kill -KILL $({FIND_SERVER})")
        stack.wait_promoted(access, primary.name, FAILOVER_SECONDS)
        stack.wait_healthy(access, BACK_SECONDS)
        said = machines.docker(primary.docker_host, "logs", primary.container)
        assert re.search(r"the server crashed: \S+ took over", said), said
        assert "leaving the failover" not in said
        load.wait_for(len(load.ledger.acknowledged) + 200)


def test_the_only_copy_on_a_forgotten_host_can_be_used_again(up: BringUp, machines: Machines) -> None:
    """Its node began anew elsewhere without a word, and when the host was back, `up` deleted its data."""
    with up({**COMMON, "topology": "standalone"}) as stack:
        before = fill(stack.access(), "before")
        primary, number = lose_primary(stack, machines)
        host = primary.docker_host
        refusal = stack.script("hosts", "forget", host).failed(ExitCode.MISSED)
        refusal.says(f"no other host that answers has the data of {primary.name}")
        follow(Remedy.FORGET_HOST_WITH_LOSS, refusal, stack.env).ok()
        machines.tell("restart", number)
        stack.script("up").ok().says(f"host {host} has data of {primary.name} from an earlier time, which stays")
        machines.docker(host, "swarm", "leave", "--force")
        stack.script("hosts", "join").ok()
        stack.script("hosts", "resume", host).failed(ExitCode.MISSED).says("which may be the only copy")
        newer = stack.access().inventory.node(primary.name)
        stack.script("down").ok()
        machines.docker(newer.docker_host, "volume", "rm", newer.volume)
        stack.script("up").ok()
        access = stack.access()
        assert access.inventory.node(primary.name).docker_host == host
        assert lost(access, before) == []


@contextmanager
def managers_cut_off() -> Iterator[None]:
    """A firewall on each host closes the port of the swarm's managers."""

    def rules(action: str) -> None:
        for number in range(1, len(HOSTS) + 1):
            rule = f"iptables {action} INPUT -p tcp --dport 2377 -j REJECT --reject-with tcp-reset"
            subprocess.run(["ip", "netns", "exec", f"rt{ENVIRONMENT}-h{number}", *rule.split()], check=True)

    rules("-I")
    try:
        yield
    finally:
        rules("-D")


def test_the_check_of_the_hosts_says_why_a_swarm_has_no_leader(machines: Machines, tmp_path, pytestconfig) -> None:
    def swarm_error() -> str:
        return machines.docker("a", "info", "--format", "{{.Swarm.Error}}").strip()

    with stack_on(machines, "leader", tmp_path, pytestconfig) as stack:
        stack.script("hosts", "join").ok()
        with managers_cut_off():
            wait_until("the loss of the leader", lambda: "" if swarm_error() else "it leads", BACK_SECONDS, 1)
            refusal = stack.script("up").failed().says("the swarm has no leader")
            follow(Remedy.CHECK_HOSTS, refusal, stack.env).failed(ExitCode.MISSED).says("open TCP 2377")
        wait_until("a leader", swarm_error, BACK_SECONDS, 1)


def test_without_sentinels_a_person_replaces_the_primary_of_a_lost_host(up: BringUp, machines: Machines) -> None:
    with up({**COMMON, "topology": "replication", "replicas": 1}) as stack:
        access = stack.access()
        before = fill(access, "before")
        _, number = lose_primary(stack, machines)
        stack.script("status").failed(ExitCode.MISSED).says("no node on host")
        stack.script("switchover", "--accept-loss").ok()
        after = fill(access, "after")
        machines.tell("restart", number)
        stack.script("up").ok()
        stack.wait_healthy(access, BACK_SECONDS)
        assert lost(access, before) + lost(access, after) == []
