"""`up` and `down` guard and repair the stacks of a user's own program as they do those of spec files."""

import json
import secrets
import sys

import pytest

from tests.live.docker_hosts import FOUR_HOSTS, HOSTS, SPEC, three_hosts
from tests.live.harness import engine
from tests.live.programs import Program, own_backend, removed_at_the_end
from topologies.errors import ExitCode

pytestmark = pytest.mark.full


def new_program(folder, variables):
    runtime = {"name": "python", "options": {"virtualenv": sys.prefix}}
    name = f"t{secrets.token_hex(2)}"
    (folder / "Pulumi.yaml").write_text(json.dumps({"name": name, "runtime": runtime}))
    own = {"REDIS_TOPOLOGIES_PROJECT": str(folder), "XDG_STATE_HOME": str(folder)}
    program = Program(folder, "dev", own_backend(folder) | own | variables)
    program.init()
    return program, f"{name}-dev-cache"


def declare(program, **fields):
    (program.folder / "__main__.py").write_text(f"from topologies import Replication\nReplication('cache', **{fields!r})\n")


def test_the_name_of_a_host_is_not_given_to_another_machine(tmp_path):
    fields = {name: value for name, value in SPEC.items() if name not in ("topology", "cluster")} | {"replicas": 2}
    with three_hosts(len(FOUR_HOSTS)) as machines:
        program, _ = new_program(tmp_path, machines.environment)
        declare(program, **fields)
        program.run("redis-topologies", "hosts", "join")
        program.run("redis-topologies", "up", "--skip-preview")
        before = machines.docker("b", "ps", "--quiet")

        declare(program, **fields | {"hosts": HOSTS | {"b": FOUR_HOSTS["d"]}})
        program.run("redis-topologies", "hosts", "join")
        for options in (["--skip-preview"], ["--dry-run"]):
            refused = program.attempt("redis-topologies", "up", *options)
            told = refused.stdout + refused.stderr
            assert machines.names("d", "container", "--all") == [], told
            assert refused.returncode == ExitCode.MISSED, told
            assert "host b is another machine now" in refused.stderr, told
        plain = program.attempt("pulumi", "up", "--yes", "--skip-preview", "--non-interactive")
        assert "host b is another machine now" in plain.stdout + plain.stderr
        assert machines.names("d", "container", "--all") == []
        assert machines.docker("b", "ps", "--quiet") == before

        declare(program, **fields)
        program.run("redis-topologies", "up", "--skip-preview")
        assert machines.docker("b", "ps", "--quiet") == before
        program.run("redis-topologies", "down", "--data", "delete", "--skip-preview")
        assert [machines.names(host, "volume") for host in HOSTS] == [[], [], []]


def test_a_stack_whose_state_and_passphrase_are_lost_is_adopted_with_its_data(tmp_path):
    program, stack = new_program(tmp_path, {})
    declare(program, replicas=1, memory={"maxmemory": "64mb"})
    with removed_at_the_end([program], stack):
        program.run("redis-topologies", "up", "--skip-preview")
        program.run("redis-topologies", "cli", "SET", "kept", "yes")
        foreign = program.attempt("redis-topologies", "up", "--set", "owner=3f9c01d2ab47")
        assert foreign.returncode == ExitCode.INVALID, "only a spec file can adopt the stack of another backend"

        program.run("pulumi", "stack", "rm", "--force", "--yes")
        program.env["PULUMI_CONFIG_PASSPHRASE"] = secrets.token_hex(16)
        program.init()
        adopted = program.attempt("redis-topologies", "up", "--skip-preview")
        assert adopted.returncode == ExitCode.OK, adopted.stdout + adopted.stderr
        assert "all its nodes stop at once" in adopted.stderr
        assert program.run("redis-topologies", "cli", "GET", "kept").strip() == "yes"

        program.run("redis-topologies", "down", "--data", "delete", "--skip-preview")
        assert engine().volumes.list(filters={"label": f"redis-topologies.stack={stack}"}) == []
