"""Drills whose clients know only the endpoint, and a naive proxy that a drill must catch."""

import pytest
import yaml

from tests.drills.drilling import FAST, answers, journal_of, run_drill
from tests.live.endpoint.plain_clients import SECONDS
from tests.live.outages import Outages
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.docker.volumes.copy_to_volume import copy_to_volume
from topologies.drills.catalogue_files import CATALOGUE
from topologies.drills.definition import Drill
from topologies.drills.judge.verdict import Verdict
from topologies.drills.load.load_plan import Load
from topologies.drills.run_drills import run_drill as run_definition
from topologies.drills.runner import DrillRequest
from topologies.endpoint.container import IMAGE
from topologies.health.observing.endpoint_routes import misrouted_endpoints
from topologies.health.observing.observation import observe_stack

pytestmark = pytest.mark.full

SPEC = {"topology": "sentinel", "endpoint": {}}
LIGHT = ("--no-up", "--clients", "4", "--rate", "100")
NAIVE = """\
defaults
    mode tcp
    timeout connect 2s
    timeout client 1h
    timeout server 1h
listen write
    bind :6379
    option tcp-check
    tcp-check send "AUTH monitor {password}\\r\\nINFO replication\\r\\n"
    tcp-check expect string role:master
    default-server check inter 100ms fall 1 rise 1 on-marked-down shutdown-sessions
"""


@pytest.fixture(scope="module")
def stack(tmp_path_factory, pytestconfig):
    with running_stack("endpoint", SPEC, tmp_path_factory.mktemp("drills"), pytestconfig, **FAST["sentinel"]) as made:
        yield made


@pytest.mark.timed
@pytest.mark.parametrize("name", ["crash-primary", "isolate-primary"])
def test_the_drill_passes_through_the_endpoint(stack, name, tmp_path):
    stack.wait_healthy(stack.access(), SECONDS)
    result = run_drill(stack, name, tmp_path, *LIGHT)
    print(answers(journal_of(result, tmp_path)))
    result.ok()


def return_of_the_old_primary(access, folder):
    """A hung primary comes back and claims to be one, while clients keep opening connections."""
    hang = yaml.safe_load((CATALOGUE / "hang-primary.yaml").read_text())
    drill = Drill.model_validate({**hang, "name": "return", "load": {"reconnect_every": 1}})
    request = DrillRequest(drill, folder, Load(clients=4, rate=100), check_roles=False, patience_seconds=SECONDS)
    return answers(run_definition(access, request, print))


def keep_replaced_primaries_writable(stack):
    """A replaced primary pauses writes by itself, at times before a proxy sees it. Let that job seem to be running already."""
    outages = Outages(stack)
    jobs = " ".join(f"yield_to{node.address}" for node in outages.inventory.data_nodes)
    for name in outages.data_nodes:
        outages.run(name, f"sleep infinity > /dev/null 2>&1 & cd /tmp/node && echo $! | tee {jobs}")


@pytest.mark.timed
def test_a_proxy_that_checks_only_for_role_master_is_caught_and_the_endpoint_is_not(tmp_path, pytestconfig):
    """Nothing but the proxy keeps writes from the old primary."""
    spec = {**SPEC, "replication": {"min_replicas_to_write": 0}}
    with running_stack("naive", spec, tmp_path, pytestconfig, **FAST["sentinel"]) as stack:
        access = stack.access()
        keep_replaced_primaries_writable(stack)
        found = return_of_the_old_primary(access, tmp_path / "endpoint")
        assert found["lost"][0] is found["check split-brain"][0] is Verdict.TRUE, found

        servers = "".join(f"    server {node.name} {node.address}:{node.port}\n" for node in access.inventory.data_nodes)
        naive = NAIVE.format(password=access.credentials.password("monitor")) + servers
        copy_to_volume(stack.name, f"redis-{stack.name}-config", IMAGE, {"endpoint/haproxy.cfg": naive})
        stack.container("endpoint").restart(timeout=0)
        wait_until("the naive proxy", lambda: "".join(misrouted_endpoints(access, observe_stack(access)).values()), SECONDS)
        found = return_of_the_old_primary(access, tmp_path / "naive")
        assert found["lost"][0] is found["check lost"][0] is found["check split-brain"][0] is Verdict.FALSE, found
