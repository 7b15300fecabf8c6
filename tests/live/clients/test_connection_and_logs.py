"""A spec as people type it comes up; `connection` and `logs` work on that stack."""

import redis

from tests.live.following import follow
from tests.live.harness import throw_away_stack
from topologies.errors import ExitCode
from topologies.remedies import Remedy

SPEC = {"topology": "Replication", "replicas": 1, "tls": "yes", "memory": {"maxmemory": "64Mi"}}


def test_the_printed_url_takes_writes_and_the_logs_show_every_node(tmp_path):
    with throw_away_stack("typed", SPEC, tmp_path, **{"limits.stop_timeout_seconds": "1m30s"}) as stack:
        stack.up().ok()
        ca = stack.access().inventory.ca
        assert stack.container("node-1").attrs["Config"]["StopTimeout"] == 90

        def client(*options):
            url = stack.script("connection", "--url", *options).ok().output.strip()
            return redis.Redis.from_url(url, ssl_ca_data=ca, decode_responses=True)

        assert client().set("visits", 1)
        follow(Remedy.SWITCHOVER, stack.script("promote").failed(ExitCode.USAGE), stack.env).ok().says("node-2 is primary")
        assert client().incr("visits") == 2
        settings = client("--user", "admin").config_get("repl-backlog-size")
        assert settings["repl-backlog-size"] == str(16 * 1024**2)

        stack.container("node-1").kill()
        refusal = stack.script("cli", "--node", "node-1", "PING").failed(ExitCode.UNREACHABLE)
        follow(Remedy.DOCKER_LOGS, refusal, stack.env).ok().says("Ready to accept connections")
        lines = stack.script("logs", "--tail", "500").ok().output.splitlines()
        assert {line.split()[0] for line in lines if "Ready to accept connections" in line} == {"node-1", "node-2"}
        assert len(stack.script("logs", "node-2", "--tail", "1").ok().output.splitlines()) == 1
        stack.script("logs", "node-9").failed(ExitCode.USAGE).says("it has node-1, node-2")
