"""A drill script and the restore of a lost shard on three hosts, from the installed package and over SSH."""

import dataclasses
import json
import shlex
import shutil

import pytest
import yaml

from tests.live.docker_hosts import HOSTS
from tests.live.following import advised_line
from tests.live.harness import ROOT, build_image, fresh_name
from tests.live.new_user import give_to_user, new_user, up_on_hosts, wheel_of, with_ssh
from tests.live.ssh_servers import SSH_HOSTS
from topologies import PROGRAM, ExitCode
from topologies.remedies import Remedy

pytestmark = pytest.mark.full

SPEC = {
    "topology": "cluster",
    "tls": "required",
    "hosts": SSH_HOSTS,
    "engine": {"version": "8.0"},
    "cluster": {"node_timeout_seconds": 2},
    "healing": {"spread": False},
}
KEY_OF_SHARD = {1: "b", 2: "c", 3: "a"}


@pytest.fixture(scope="module")
def user(machines, installation):
    build_image("redis-8.0")
    user = with_ssh(new_user(installation, wheel_of(installation)), machines)
    user = dataclasses.replace(user, env={**user.env, "PATH": f"{user.env['HOME']}/venv/bin:{user.env['PATH']}"})
    stack = fresh_name("shop")
    shutil.copytree(ROOT / "scripts" / "drills", user.folder, dirs_exist_ok=True)
    (user.folder / f"{stack}.yaml").write_text(yaml.safe_dump(SPEC))
    give_to_user(user.folder)
    with up_on_hosts(user, stack):
        yield user


def write_to_every_shard(user, value):
    for key in KEY_OF_SHARD.values():
        assert user.run(PROGRAM, "cli", "SET", key, value) == "OK\n"


def test_status_leads_to_the_restore_of_a_lost_shard(user, machines):
    write_to_every_shard(user, "backed-up")
    user.run(PROGRAM, "backup", "create")
    write_to_every_shard(user, "later")
    for host in HOSTS:
        for kind, remove in (("container", ("rm", "--force")), ("volume", ("volume", "rm"))):
            for name in machines.names(host, kind, "--filter", "name=node-2-"):
                machines.docker(host, *remove, name)

    status = user.attempt(PROGRAM, "status")
    assert status.returncode == ExitCode.MISSED
    user.run(*shlex.split(advised_line(Remedy.REBUILD, status.stdout, having="--shard 2")))

    values = {shard: user.run(PROGRAM, "cli", "GET", key).strip() for shard, key in KEY_OF_SHARD.items()}
    assert values == {1: "later", 2: "backed-up", 3: "later"}
    user.run(PROGRAM, "status")


@pytest.mark.timed
def test_a_script_passes_and_leaves_a_healthy_stack(user):
    stack = json.loads(user.run(PROGRAM, "status", "--json"))["stack"]
    print(user.run("python", "restore.py", stack))
    user.run(PROGRAM, "status")
