"""The agent backs up through a slow proxy: no server gives up, and restic's files do not fill the container."""

import json
import os
from urllib.parse import urlsplit

import pytest

from tests.live.harness import deployed_stack
from tests.live.rest import rest_server
from tests.live.uplink import uplink
from tests.waiting import wait_until
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import node_client

pytestmark = [pytest.mark.live, pytest.mark.full]


@pytest.mark.parametrize(
    ("shards", "megabytes", "megabits", "repl_timeout"),
    [(6, 110, 120, 6), (6, 150, 12, 60), (1, 150, 3, 60)],
    ids=["ten-times-as-fast", "six-shards", "one-server"],
)
def test_a_scheduled_backup_gets_through(tmp_path, pytestconfig, shards, megabytes, megabits, repl_timeout):
    shape = {"topology": "cluster", "shards": shards, "replicas": 0} if shards > 1 else {"topology": "standalone"}
    with rest_server() as server, uplink(urlsplit(server.place.removeprefix("rest:")).netloc, megabits) as proxy:
        spec = {**shape, "memory": {"maxmemory": "320mb"}, "persistence": {"policy": "none"}, "backup": server.settings}
        with deployed_stack("uplink", spec, tmp_path, pytestconfig) as stack:
            access = stack.access()
            server.tell(stack)
            with application_client(access, user="admin") as client:
                for number in range(shards * megabytes * 10):
                    client.set(f"noise:{number}", os.urandom(100_000))
            stack.extra_env |= proxy.environment
            stack.configure(**{"backup.schedule": "* * * * *"})
            stack.up().ok()
            for node in access.inventory.data_nodes:
                with node_client(access, node) as client:
                    client.config_set("repl-timeout", repl_timeout)
            agent = stack.container("backup-agent")

            def missing():
                log = agent.logs().decode()
                assert "failed" not in log and "is repeated" not in log, log
                return "" if "created backup" in log else f"{proxy.uploaded_bytes:,} bytes are uploaded"

            wait_until("the backup", missing, 300 + 2 * shards * megabytes * 8 / megabits, poll_seconds=1)
            assert proxy.uploaded_bytes > shards * megabytes * 1e6
            made = json.loads(stack.script("backup", "list", "--json").ok().output)[0]
            assert (made["state"], made["keys"]) == ("complete", shards * megabytes * 10)
