"""The shipped drill scripts and `drill against`, run by a new user with the installed package."""

import dataclasses
import shutil

import pytest

from tests.drills.plain_servers import cluster_setup, plain_site, proxy_to, sentinel_setup
from tests.live.harness import ROOT, fresh_name
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.live.programs import remove_components
from topologies import ExitCode

SPEC = "topology: cluster\ncluster: {node_timeout_seconds: 2}\n"


@pytest.fixture(scope="module")
def user(installation):
    user = new_user(installation, wheel_of(installation))
    shutil.copytree(ROOT / "scripts" / "drills", user.folder, dirs_exist_ok=True)
    give_to_user(user.folder)
    return dataclasses.replace(user, env={**user.env, "PATH": f"{user.env['HOME']}/venv/bin:{user.env['PATH']}"})


@pytest.fixture(scope="module")
def stack(user):
    name = fresh_name("scripts")
    (user.folder / f"{name}.yaml").write_text(SPEC)
    give_to_user(user.folder)
    try:
        user.run("redis-topologies", "up", f"{name}.yaml")
        yield name
    finally:
        remove_components(name)


@pytest.mark.parametrize(
    "script", [pytest.param("two_faults.py", marks=pytest.mark.release), "reshard_during_failure.py", "restore.py"]
)
def test_the_script_passes_and_leaves_a_healthy_stack(user, stack, script):
    print(user.run("python", script, stack))
    user.run("redis-topologies", "status", "--stack", stack)


def against(user, url, inject, *options):
    """The drill's result. Its Docker engine does not exist; only the command has the real one."""
    lost_engine = dataclasses.replace(user, env={**user.env, "DOCKER_HOST": "unix:///nonexistent"})
    inject = f"export DOCKER_HOST={user.env.get('DOCKER_HOST', '')}; {inject}"
    done = lost_engine.attempt("redis-topologies", "drill", "against", url, "--inject", inject, "--rate", "100", *options)
    print(done.stderr, done.stdout)
    return done.returncode


def test_plain_servers_are_judged_without_docker(user):
    with plain_site() as site:
        _, _, sentinel = sentinel_setup(site)
        failover = sentinel.command("redis-cli -p 26379 sentinel failover main")
        assert against(user, f"redis://{sentinel.ip}:26379", failover, "--max-loss", "0") == ExitCode.MISSED

        cluster = cluster_setup(site)
        failover = cluster.command("redis-cli -p 7003 cluster failover")
        assert against(user, f"redis://{cluster.ip}:7000", failover, "--max-loss", "0") == ExitCode.OK

        server = site.machine()
        server.start_server(6379)
        restart = server.command("kill -9 $(cat /tmp/6379.pid); sleep 1; redis-server /tmp/6379.conf")
        assert against(user, f"redis://{proxy_to(site, server, 6379).ip}", restart, "--max-loss", "0") == ExitCode.MISSED
