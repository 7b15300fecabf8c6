"""The installed package on a laptop, where Docker runs in a virtual machine."""

import shlex
import tempfile
from pathlib import Path

import pytest
import redis

from tests.live.compose.project import follow_the_page, running_shop
from tests.live.following import advised_line
from tests.live.harness import build_image, engine, fresh_name
from tests.live.laptop import NOT_SHARED, laptop_engine
from tests.live.new_user import follow_tutorial, give_to_user, new_user, wheel_of
from topologies.docker.engine.location import is_in_container
from topologies.remedies import Remedy

pytestmark = pytest.mark.full
IMAGES = {"redis-8.8": "node:redis-8.8", "client": "client:1", "endpoint": "endpoint:1", "forwarder": "forwarder:1"}


@pytest.fixture(scope="module")
def user(installation):
    for name in IMAGES:
        build_image(name)
    machine = engine()
    with laptop_engine() as laptop:
        user = new_user(installation, wheel_of(installation))
        assert "not checked yet" in user.run("redis-topologies", "doctor")
        for image in IMAGES.values():
            list(laptop.api.load_image(machine.api.get_image(f"redis-topologies/{image}")))
        yield user


@pytest.fixture(autouse=True)
def without_earlier_specs(user):
    for spec in user.folder.glob("*.yaml"):
        spec.unlink()


def command(user, *words):
    return user.run("redis-topologies", *words)


def test_the_tutorial(user):
    follow_tutorial(user)
    assert "sysctl" not in command(user, "doctor")


def test_a_cluster_that_a_stock_client_cannot_use_says_so_and_the_advice_is_what_init_writes(user):
    stack = fresh_name("old")
    command(user, "init", stack, "--topology", "cluster")
    spec = user.folder / f"{stack}.yaml"
    assert "announce: localhost" in spec.read_text()
    spec.write_text("topology: cluster\nreplicas: 0\n")
    printed = command(user, "up", spec.name)
    assert "cannot connect" in user.attempt("redis-topologies", "connection", "--url").stderr
    assert "cannot connect" in " ".join(command(user, "verify").split())
    command(user, "cli", "SET", "kept", "yes")
    for remedy in (Remedy.DOWN, Remedy.UP):
        assert "cannot connect" not in user.run(*shlex.split(advised_line(remedy, printed)))
    with redis.RedisCluster.from_url(command(user, "connection", "--url").strip()) as client:
        assert all(client.set(f"key:{number}", 1) for number in range(30))
        assert client.get("kept") == b"yes"
    command(user, "down", "--data", "delete")


def test_a_folder_that_the_virtual_machine_does_not_see_is_refused(user):
    stack = fresh_name("folder")
    command(user, "init", stack)
    with tempfile.TemporaryDirectory(dir=NOT_SHARED) as hidden:
        give_to_user(Path(hidden))
        cause = "runs in a container" if is_in_container() else "virtual machine"  # the tests themselves may run in one
        for folder, words in ((hidden, "virtual machine"), (NOT_SHARED, cause)):
            refusal = user.attempt("redis-topologies", "up", f"{stack}.yaml", "--dry-run", "--set", f"data.folder={folder}")
            assert refusal.returncode == 65 and words in refusal.stderr
        command(user, "up", f"{stack}.yaml", "--set", f"backup.repository={hidden}", "--set", "backup.schedule=never")
        assert "does not see it" in user.attempt("redis-topologies", "backup", "create", "--stack", stack).stderr
    command(user, "up", "--stack", stack, "--set", f"backup.repository={user.folder}/backups")
    command(user, "backup", "create", "--stack", stack)
    assert any((user.folder / "backups" / "snapshots").iterdir())
    command(user, "down", "--stack", stack, "--data", "delete")


def test_a_compose_project_that_publishes_no_port(user):
    with running_shop(user, "", 6379) as shop:
        follow_the_page(shop)
