"""What a backup holds, what a restore says of it, and what `status` says of backups that are missing or damaged."""

import json
import signal

import pytest

from tests.live.harness import engine
from tests.live.ledger import fill, lost
from tests.waiting import wait_until
from topologies.backup.docker_objects import repository_volume
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import node_client

pytestmark = [pytest.mark.live, pytest.mark.full]

SMALL = {"memory": {"maxmemory": "64mb"}}
STANDALONE = {"topology": "standalone", **SMALL}


def test_a_replica_that_is_behind_is_not_read(start):
    stack = start(
        {"topology": "replication", "replicas": 1, "replication": {"backlog": "8mb", "replica_buffer": "16mb"}, **SMALL}
    )
    access = stack.access()
    fill(access, "before", 100)
    (replica,) = (access.inventory.node(node.name) for node in observe_stack(access).nodes if not node.is_primary)
    with node_client(access, replica) as client:
        client.client_pause(120_000, all=False)  # it still receives the writes of its primary, but does not apply them
        ledger = fill(access, "acknowledged", 500)
        made = json.loads(stack.script("backup", "create", "--no-digest", "--json").ok().output)
        client.client_unpause()
    stack.script("restore", "--accept-loss").ok()
    assert lost(access, ledger) == []
    assert made["shards"][0]["source_role"] == "primary"


@pytest.mark.parametrize("policy", ["aof", "rdb"])
def test_a_restore_counts_expired_keys_apart_and_warns_first(start, policy):
    stack = start({**STANDALONE, "persistence": {"policy": policy}})
    access = stack.access()
    fill(access, "order", 100)
    with application_client(access, user="admin") as client:
        pipeline = client.pipeline(transaction=False)
        for number in range(1000):
            pipeline.set(f"session:{number}", "token", ex=30)
        pipeline.execute()
        assert json.loads(stack.script("backup", "create", "--no-digest", "--json").ok().output)["shards"][0]["keys"] == 1100
        wait_until("the sessions to expire", lambda: "they last" if client.exists("session:999") else "", 60)
    result = stack.script("restore", "--accept-loss").ok().says("100 keys (1,000 more had expired)")
    assert result.errors.index("have expired") < result.errors.index("exchanging the files")


def test_each_backup_has_its_own_verdict_also_without_an_agent(start):
    stack = start(STANDALONE)
    fill(stack.access(), "order", 100)
    older = json.loads(stack.script("backup", "create", "--no-digest", "--json").ok().output)["id"]
    in_repository(stack, "find /repository/data -type f > /repository/older")
    fill(stack.access(), "invoice", 100)
    newest = json.loads(stack.script("backup", "create", "--no-digest", "--json").ok().output)["id"]
    in_repository(stack, "rm $(ls -S $(find /repository/data -type f | grep -vFf /repository/older) | head -1)")
    stack.script("backup", "verify", "--no-digest").failed(ExitCode.MISSED).says("is damaged")
    stack.script("backup", "verify", older, "--no-digest").ok()
    stack.script("status").failed(ExitCode.MISSED).says(f"backup {newest} is damaged", "backup create", "backup prune")
    fill(stack.access(), "refund", 100)
    for step in ("create", "verify", "prune"):
        stack.script("backup", step).ok()
    stack.script("status").ok()


def in_repository(stack, script):
    volumes = {repository_volume(stack.name): {"bind": "/repository"}}
    engine().containers.run(CLIENT_IMAGE, ["sh", "-ec", script], user="0", volumes=volumes, remove=True, network_mode="none")


def test_an_agent_that_hangs_before_its_first_backup_is_a_problem(make):
    stack = make({**STANDALONE, "backup": {"schedule": "0 3 1 1 *"}})
    stack.script("status").ok()
    agent = stack.container("backup-agent")
    agent.kill(signal.SIGSTOP)
    agent.exec_run(["touch", "-d", "2 minutes ago", "/tmp/alive"])  # noqa: S108 - instead of waiting so long
    stack.script("status").failed(ExitCode.MISSED).says("the backup agent hangs", f"docker restart {agent.name}")
    agent.restart(timeout=1)
    stack.script("status").ok()
