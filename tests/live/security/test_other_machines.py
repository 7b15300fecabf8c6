"""No other machine can connect to a stack on loopback, also on Docker before 28 and after release 0.9.0 has created it."""

import json
from urllib.parse import urlsplit

import pytest

from tests.live.following import follow
from tests.live.harness import build_image, engine, throw_away_stack
from tests.live.ledger import Load, fill, lost
from tests.live.monitored import SCRAPE_SECONDS, SMALL, command, missing_nodes, query
from tests.live.neighbour import neighbour
from tests.live.receivers import WebServer, bridge_address, serving
from tests.live.releases import check_out, replaces_open_containers, up_with
from tests.live.rest import rest_server
from tests.live.stack.test_release_upgrade import RELEASES
from tests.smoke.checks import HANG_SECONDS
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.monitoring import image
from topologies.monitoring.port_forwarder import port_forwarder
from topologies.remedies import Remedy
from topologies.spec.ports_and_subnets import AGENT_METRICS_PORT, AGENT_OCTET

OPEN = "lets other machines in its network segment connect to"
BACKUP_SECONDS = 240


@pytest.fixture
def release(tmp_path_factory):
    if not replaces_open_containers():
        pytest.skip("this Docker engine keeps other machines out itself")
    return check_out(RELEASES["0.9"], tmp_path_factory.mktemp("release"))


def listeners(stack):
    """Every port that a container of the stack listens on, by name."""
    inventory = stack.access().inventory
    found = {node.name: (node.address, node.port) for node in inventory.nodes}
    found |= {entry.name: (entry.address, entry.listeners[0].port) for entry in inventory.endpoints}
    if inventory.declared.backup.needs_agent:
        found["agent"] = (inventory.network.address(AGENT_OCTET), AGENT_METRICS_PORT)
    if inventory.declared.monitoring is not None:
        networks = engine().api.inspect_container(image.CONTAINER)["NetworkSettings"]["Networks"]
        found["monitoring"] = (networks["bridge"]["IPAddress"], image.PROMETHEUS_PORT)
    return found


def reached(other, stack):
    return {name for name, listener in listeners(stack).items() if other.reaches(*listener)}


def failed_checks(stack):
    checks = json.loads(stack.script("verify", "--json").output)["checks"]
    return {check["check"] for check in checks if not check["passed"]}


def test_a_sandbox_is_closed(start):
    stack = start({"topology": "sentinel", "replicas": 1, "endpoint": {}})
    with neighbour() as other:
        assert reached(other, stack) == set()
    assert lost(stack.access(), fill(stack.access(), "key", 10)) == []


@pytest.mark.full
@pytest.mark.may_skip
@pytest.mark.monitored
def test_up_closes_an_earlier_stack_whose_backups_and_alerts_still_leave(release, tmp_path, pytestconfig):
    build_image("monitoring")
    with neighbour() as other, rest_server(known_as=other.address) as repository:
        port = urlsplit(repository.place.removeprefix("rest:")).port
        spec = {**SMALL, "topology": "replication", "replicas": 1, "endpoint": {}}
        spec["backup"] = {**repository.settings, "schedule": "* * * * *"}
        with (
            serving(other.call(port_forwarder, (other.address, port), (bridge_address(), port))),
            serving(other.call(WebServer, other.address)) as receiver,
            throw_away_stack("closed", {**spec, "monitoring": {"webhook": receiver.url}}, tmp_path, pytestconfig) as stack,
        ):
            stack.build_image()
            up_with(release, stack)
            repository.tell(stack)
            # A host that drops forwarded packets still accepts those for published ports, and the agent has none.
            assert reached(other, stack) | {"agent"} == set(listeners(stack))
            stack.script("status").says(f"{OPEN} node-1, node-2, endpoint")
            assert failed_checks(stack) >= {
                "an engine that lets other machines in is reported",
                "no other machine can connect to an agent",
                "a node revokes old passwords without a command",
            }

            access = stack.access()
            with Load(access, "during", writers=1, pause=0.02) as load:
                load.wait_for(20)
                stack.up().ok()
                load.wait_for(len(load.ledger.acknowledged) + 20)
            assert lost(access, load.ledger) == []
            assert reached(other, stack) == set()
            stack.preview("--expect-no-changes").ok()

            agent = stack.container("backup-agent")
            wait_until("a backup", lambda: "" if b"created backup" in agent.logs() else agent.logs().decode(), BACKUP_SECONDS, 1)
            command(stack, "alerts", "test").ok().says("webhook: arrived")
            wait_until("the nodes' metrics", lambda: missing_nodes(stack), SCRAPE_SECONDS, 1)
            of_agent = f'redis_backup_problems{{stack="{stack.name}"}}'
            wait_until("the agent's metrics", lambda: "" if query(of_agent) else "none", HANG_SECONDS, 1)
            assert failed_checks(stack) == set()
            assert OPEN not in stack.script("status").text


@pytest.mark.full
@pytest.mark.may_skip
def test_a_node_with_the_only_copy_stays_until_its_data_is_saved(release, tmp_path, pytestconfig):
    spec = {"topology": "standalone", "persistence": {"policy": "none"}, "memory": {"maxmemory": "64mb"}}
    with neighbour() as other, throw_away_stack("only-copy", spec, tmp_path, pytestconfig) as stack:
        stack.build_image()
        up_with(release, stack)
        written = fill(stack.access(), "key", 100)
        before = stack.container("node-1").id

        stack.configure(passwordless_login="true")
        stack.up().failed().says("other machines can connect to", "set it back")
        stack.configure(passwordless_login="false")
        stack.up().ok().says("other machines can still connect to")
        status = stack.script("status").says(f"{OPEN} node-1")
        assert status.code == ExitCode.OK
        follow(Remedy.UP, status, stack.env, having="persistence.policy").ok()
        stack.script("rotate", "passwords", "--user", "monitor", "--grace", "0s").ok()
        assert stack.container("node-1").id == before, "only `up` replaces a node"
        assert reached(other, stack) == {"node-1"}

        stack.up().ok()
        assert reached(other, stack) == set()
        stack.configure(passwordless_login="true")
        stack.up().ok()
        assert reached(other, stack) == set()
        assert lost(stack.access(), written) == []
