"""A forwarder follows the primary itself, and has the clients of the former service."""

import os
import sys
from types import SimpleNamespace

import pytest
import redis

from tests.live.endpoint.plain_clients import SECONDS, Writers, primary_of
from tests.live.harness import build_image, engine, module_stack
from tests.live.programs import Program
from tests.live.sandboxes import running_stack
from tests.live.tools import conda_program
from topologies.operations.switchover import switchover

SPEC = {"topology": "sentinel", "endpoint": {}, "tls": "preferred", "sentinel": {"down_after_seconds": 2}}
PROJECT = """
services:
  redis:
    image: redis:7
    command: redis-server --port 6380
    environment: {REDISCLI_AUTH: the-former-password}
    ports: ["6380"]
"""
"""The endpoint has TLS on that port."""

stack = module_stack(running_stack, "forwarder", SPEC)


@pytest.fixture(scope="module")
def project(stack):
    build_image("forwarder")
    (stack.folder / "compose.yaml").write_text(PROJECT)
    path = f"{conda_program('docker-compose', 'docker-compose').parent}{os.pathsep}{os.environ['PATH']}"
    user = Program(stack.folder, "", {**stack.env, "PATH": path})
    try:
        user.run(sys.executable, "-m", "topologies.commands", "compose", "--stack", stack.name, "--switch", "--accept-loss")
        stack.container("endpoint").stop()
        yield user
    finally:
        print(user.attempt("docker-compose", "logs").stdout)
        user.attempt("docker-compose", "down")


def in_service(project, script):
    done = project.attempt("docker-compose", "exec", "-T", "redis", "sh", "-c", script)
    return done.stdout + done.stderr


def through_forwarder(stack, project):
    """What `Writers` needs of a stack."""
    address = project.run("docker-compose", "port", "redis", "6380").strip()
    url = f"redis://app:{stack.access().credentials.password('app')}@{address}"
    return SimpleNamespace(outputs=lambda: {"connection": {"host": {"url": url}}})


@pytest.mark.parametrize(
    ("script", "start"),
    [
        ("redis-cli -p 6380 ACL WHOAMI", "admin\n"),
        ("valkey-cli -h redis -p 6380 -a former -n 1 --raw ECHO -a", "-a\n"),
        ("echo ROLE | redis-cli -p 6380", "master\n"),
        ("redis-cli -p 6380 --rdb - 2> /dev/null | head -c 5", "REDIS"),
        ("redis-cli -p 6380 --user app ACL WHOAMI 2> /dev/null", "NOAUTH"),
        ("redis-cli -h 127.0.0.2 -p 6380 ACL WHOAMI 2> /dev/null", "NOAUTH"),
        ("redis-cli -p 6381 PING", "Could not connect"),
    ],
)
def test_its_clients_log_in_as_admin_unless_they_name_a_user_or_another_server(project, script, start):
    assert in_service(project, script).startswith(start)


def test_a_switchover_loses_nothing_and_nobody_is_told_readonly(stack, project):
    access = stack.access()
    stack.wait_healthy(access, SECONDS)
    with Writers(through_forwarder(stack, project)) as writers:
        writers.go_on()
        switchover(access)
        writers.go_on()
    assert set(writers.errors) <= {redis.ConnectionError.__name__}
    assert not writers.lost()


def test_it_leaves_a_hung_primary(stack, project):
    access = stack.access()
    stack.wait_healthy(access, SECONDS)
    old = engine().containers.get(access.inventory.node(primary_of(access)).container)
    with Writers(through_forwarder(stack, project)) as writers:
        writers.go_on()
        old.pause()
        try:
            writers.go_on()
        finally:
            old.unpause()
    assert set(writers.errors) == {redis.ConnectionError.__name__}
