"""Containers that another tool has re-created on several Docker hosts are imported where they run."""

import pytest

from tests.live.docker_hosts import HOSTS, SPEC, stack_on
from tests.live.harness import engine
from tests.live.ledger import fill, lost
from tests.live.recreating import recreate
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ExitCode

pytestmark = pytest.mark.full

WITH_AGENTS = {**SPEC, "healing": {"spread": True}, "backup": {"schedule": "0 3 1 1 *", "point_in_time": True}}
HEALTHY_SECONDS = 90


def test_nodes_and_agents_are_imported_with_and_without_a_refresh(machines, tmp_path, pytestconfig, monkeypatch):
    def running():
        own = {"label": f"redis-topologies.stack={stack.name}"}
        return [(client, container) for client in clients for container in client.containers.list(filters=own)]

    local = engine()
    with stack_on(machines, "again", tmp_path, pytestconfig, WITH_AGENTS) as stack, monkeypatch.context() as patch:
        stack.script("hosts", "join").ok()
        stack.script("up").ok()
        access = stack.access()
        ledger = fill(access, "before", 100)
        for name, value in machines.environment.items():
            patch.setenv(name, value)
        clients = [local, *(docker_client(host["docker"]) for host in HOSTS.values())]

        for refreshes in (False, True):
            created = set()
            for client, container in running():
                created.add(recreate(container.name, client))
                stack.wait_healthy(access, HEALTHY_SECONDS)
            if refreshes:
                stack.pulumi("refresh", "--yes", "--skip-preview", "--stack", stack.name).ok()
            stack.script("drift", "--json").failed(ExitCode.MISSED).says("created outside Pulumi")
            stack.script("up").ok()
            assert {container.id for _, container in running()} == created
            stack.script("drift").ok()
            stack.preview("--expect-no-changes").ok()
        assert lost(access, ledger) == []
        stack.script("down", "--data", "delete").ok()
        assert running() == []
