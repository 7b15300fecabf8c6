"""`compose --switch` when something goes wrong, and the life of a forwarder after it."""

import shlex
import signal
import subprocess

import pytest

from tests.live.compose.project import HANG_SECONDS, running_shop
from tests.live.following import advised_line
from tests.live.harness import engine
from tests.live.neighbour import neighbour
from tests.live.new_user import new_user, wheel_of
from topologies.compose.override_file import Replacement, override_text
from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.endpoint.container import IMAGE
from topologies.errors import ExitCode
from topologies.migration.relay import TO_STACK, relay_containers
from topologies.plan.nodes import FORWARDER_LABEL
from topologies.remedies import Remedy

SWITCH = "redis-topologies compose --stack shop --switch"


@pytest.fixture(scope="module")
def user(installation):
    return new_user(installation, wheel_of(installation))


def follow(remedy, printed, shop):
    return shop.user.run(*shlex.split(advised_line(remedy, printed)))


def interrupt_switch(shop, how):
    """Send a signal while the clients stop."""
    user = shop.user
    options = {"cwd": user.folder, "env": user.env, "stdout": subprocess.PIPE, "text": True, **user.process}
    with subprocess.Popen(shop.words(SWITCH), **options) as process:
        assert any(line.startswith("stopping") for line in process.stdout)
        process.send_signal(how)
        process.communicate(timeout=HANG_SECONDS)
    return process.returncode


def address_in_stack(shop, container):
    return container.attrs["NetworkSettings"]["Networks"][f"redis-{shop.stack}"]["IPAddress"]


@pytest.mark.separate(seconds=180)
def test_a_switch_is_refused_interrupted_and_finished(user):
    with running_shop(user, "", 6379) as shop:
        variables = shop.user.folder / ".env"
        own_variables = variables.read_text() + "CLEANUP_SECONDS=2\n"
        variables.write_text(own_variables + "COMPOSE_FILE=compose.yaml\n")
        shop.type(
            "docker compose up --detach",
            "redis-topologies init shop --from compose.yaml --topology standalone",
            "redis-topologies up shop.yaml",
            "redis-topologies migrate run --stack shop --from compose:redis",
        )
        started = {name: shop.started_at(name) for name in ("redis", "web", "database")}

        unread = shop.attempt(SWITCH)
        assert unread.returncode == ExitCode.USAGE, unread.stderr
        variables.write_text(own_variables + unread.stderr.splitlines()[-1] + "\n")

        node = engine().containers.get(f"redis-{shop.stack}-node-1")
        node.pause()
        try:
            assert shop.attempt(SWITCH).returncode == ExitCode.MISSED, "no node answers through the forwarder"
        finally:
            node.unpause()
        assert started == {name: shop.started_at(name) for name in started}

        assert interrupt_switch(shop, signal.SIGINT) == ExitCode.INTERRUPTED
        shop.await_work(is_complete=True)
        shop.await_scheduler()
        assert shop.started_at("redis") == started["redis"]

        interrupt_switch(shop, signal.SIGKILL)
        shop.type(SWITCH)
        shop.await_work(is_complete=True)
        shop.await_scheduler()
        assert shop.started_at("database") == started["database"]
        assert not list(shop.user.folder.glob(".redis-topologies*"))

        started = {name: shop.started_at(name) for name in started}
        shop.type(SWITCH, "docker compose up --detach")
        assert started == {name: shop.started_at(name) for name in started}

        in_use = shop.attempt("redis-topologies down --stack shop --data delete")
        assert in_use.returncode == ExitCode.USAGE, in_use.stderr
        shop.type("docker compose down --volumes", "docker volume inspect shop_data")
        assert shop.type("redis-topologies cli --stack shop EXISTS rq:queues") == "1\n"
        shop.type("docker compose up --detach redis")
        follow(Remedy.DOCKER, in_use.stderr, shop)
        shop.type("redis-topologies down --stack shop --data delete")
        assert not relay_containers(shop.stack, TO_STACK)
        shop.type("redis-topologies compose --stack shop --undo", "docker compose config --quiet")


@pytest.mark.full
@pytest.mark.separate(seconds=90)
def test_a_client_that_keeps_running_reaches_the_stack_without_a_restart(user):
    with running_shop(user, "", 6379) as shop:
        shop.type(
            "redis-topologies init shop --from compose.yaml --topology standalone",
            "redis-topologies up shop.yaml",
            "redis-topologies migrate run --stack shop --from compose:redis",
        )
        started = shop.started_at("web")
        shop.type(f"{SWITCH} --keep-running web")
        assert shop.started_at("web") == started
        shop.await_work()
        shop.await_scheduler()


def write_forwarder_of_0_7(shop):
    network = f"redis-{shop.stack}"
    node = address_in_stack(shop, engine().containers.get(f"{network}-node-1"))
    configuration = f"global\nmaxconn 100\nlisten redis\nbind :6379\nserver stack {node}:6379\n"
    service = Replacement(
        image=IMAGE,
        entrypoint=["sh", "-c", f"echo '{configuration}' > /tmp/haproxy.cfg; exec haproxy -db -f /tmp/haproxy.cfg"],
        labels={FORWARDER_LABEL: shop.stack},
        networks={"back": None, network: {"ipv4_address": f"{node.rpartition('.')[0]}.21"}},
        healthcheck={"test": ["CMD", "bash", "-c", ": < /dev/tcp/127.0.0.1/6379"], "interval": "1s"},
        ports=["127.0.0.1::6379"],
        init=True,
    )
    content = {"services": {"redis": service}, "networks": {network: {"external": True, "name": network}}}
    file = shop.user.folder / "compose.override.yaml"
    file.write_text(override_text(content))
    file.chmod(0o644)


@pytest.mark.separate(seconds=120)
def test_a_login_without_a_password_is_never_open_through_a_forwarder(user):
    """Docker 28 and later let no other machine in, so `up` has nothing to refuse there."""
    with running_shop(user, "a-password-of-the-shop", 6379) as shop, neighbour() as other:
        own_file = shop.user.folder / "compose.yaml"
        # A host that drops forwarded packets still accepts those for a published port.
        own_file.write_text(own_file.read_text().replace("    env_file:", '    ports: ["6379"]\n    env_file:'))
        shop.type("redis-topologies init shop --from compose.yaml --topology standalone", "redis-topologies up shop.yaml")
        write_forwarder_of_0_7(shop)
        shop.type("docker compose up --wait --no-deps redis")
        is_exposed = forwards_from_neighbours(engine().info())
        assert other.reaches(address_in_stack(shop, shop.container("redis"))) == is_exposed

        open_login = "redis-topologies up shop.yaml --set password_only_login=false --set passwordless_login=true"
        if is_exposed:
            refusal = shop.attempt(open_login)
            assert refusal.returncode == ExitCode.INVALID, refusal.stdout + refusal.stderr
            follow(Remedy.COMPOSE, refusal.stdout + refusal.stderr, shop)
        shop.type(open_login, "redis-topologies verify --stack shop")
        assert not other.reaches(address_in_stack(shop, shop.container("redis")))

        write_forwarder_of_0_7(shop)
        shop.type("docker compose up --wait --no-deps redis")
        verified = shop.attempt("redis-topologies verify --stack shop")
        assert verified.returncode == (ExitCode.MISSED if is_exposed else ExitCode.OK), verified.stdout
        assert ("--switch" in verified.stdout) == is_exposed, verified.stdout
