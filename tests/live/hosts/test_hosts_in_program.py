"""The commands for Docker hosts work on a stack that a user's own Pulumi program declares."""

import json
import secrets
import sys

import pytest

from tests.live.docker_hosts import HOSTS, SPEC
from tests.live.programs import Program, own_backend
from topologies.errors import ExitCode

pytestmark = pytest.mark.full


def test_hosts_are_joined_emptied_and_given_up(machines, tmp_path):
    fields = {name: value for name, value in SPEC.items() if name not in ("topology", "cluster")} | {"replicas": 1}
    runtime = {"name": "python", "options": {"virtualenv": sys.prefix}}
    (tmp_path / "Pulumi.yaml").write_text(json.dumps({"name": f"t{secrets.token_hex(2)}", "runtime": runtime}))
    (tmp_path / "__main__.py").write_text(f"from topologies import Replication\nReplication('cache', **{fields!r})\n")
    variables = {"REDIS_TOPOLOGIES_PROJECT": str(tmp_path), "XDG_STATE_HOME": str(tmp_path), **machines.environment}
    program = Program(tmp_path, "dev", own_backend(tmp_path) | variables)

    def command(line: str) -> str:
        return program.run("redis-topologies", *line.split())

    def hosts_with_nodes() -> set[str]:
        return {host for host in present if any("-node-" in name for name in machines.names(host, "container"))}

    present = set(HOSTS)
    program.init()
    command("hosts join")
    command("up --skip-preview")
    command("cli SET kept yes")
    _, second = sorted(hosts_with_nodes())

    command(f"hosts drain {second}")
    assert hosts_with_nodes() == present - {second}
    command(f"hosts resume {second}")

    nodes = json.loads(command("status --json"))["nodes"]
    replica = next(node["node"] for node in nodes if node["role"] == "replica")
    lost = next(host for host in present if any(name.endswith(replica) for name in machines.names(host, "container")))
    machines.tell("lose", str(sorted(HOSTS).index(lost) + 1))
    present.remove(lost)
    without = program.attempt("redis-topologies", "up", "--skip-preview")
    assert without.returncode == ExitCode.MISSED, without.stdout + without.stderr
    command(f"hosts forget {lost}")
    assert hosts_with_nodes() == present
    assert json.loads(command("status --json"))["state"] == "ok"
    assert command("cli GET kept").strip() == "yes"
