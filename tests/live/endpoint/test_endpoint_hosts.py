"""On three Docker hosts, each has an endpoint, and all have one name."""

import pytest

from tests.drills.drilling import answers, journal_of, run_drill
from tests.live.docker_hosts import HOSTS, SPEC, stack_on
from tests.live.endpoint.plain_clients import primary_of
from topologies.health.observing.endpoint_routes import node_behind

pytestmark = [pytest.mark.full, pytest.mark.timed]

COMMON = {name: value for name, value in SPEC.items() if name != "cluster"}
SENTINEL = {**COMMON, "topology": "sentinel", "endpoint": {}, "sentinel": {"down_after_seconds": 2}}


def test_clients_of_the_shared_name_survive_the_loss_of_a_host(machines, tmp_path, pytestconfig):
    with stack_on(machines, "endpoint", tmp_path, pytestconfig, SENTINEL) as stack:
        stack.script("hosts", "join").ok()
        stack.script("up").ok()
        access = stack.access()
        endpoints = access.inventory.endpoints
        assert stack.outputs()["connection"]["host"]["endpoints"].keys() == HOSTS.keys()
        assert {node_behind(access, entry) for entry in endpoints} == {primary_of(access)}
        stack.script("drift").ok()
        result = run_drill(stack, "lose-host", tmp_path / "report", "--no-up", "--clients", "4", "--rate", "100")
        print(answers(journal_of(result, tmp_path / "report")))
        result.ok()
