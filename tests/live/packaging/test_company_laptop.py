"""A stranger on a company laptop: not root, the newest dependencies, a proxy, and a context that leads to a hardened engine."""

import json
import select
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from tests.docker_config import configure
from tests.live.harness import build_image, engine, fresh_name
from tests.live.new_user import follow_tutorial, give_to_user, new_user, wheel_of
from tests.live.other_engine import company_engine
from topologies.docker.engine.docker_client import address_of
from topologies.docker.images.image_recipes import ENDPOINT_IMAGE
from topologies.plan.nodes import CLIENT_IMAGE

COMMAND = "redis-topologies"
OPTIONS = (
    "--log-opt=max-size=50m", "--log-opt=max-file=3", "--log-opt=compress=true", "--userns-remap=nobody:nogroup",
    "--default-ulimit=nofile=4096:8192", "--default-ulimit=core=0", "--no-new-privileges",
)  # fmt: skip


def requests_to(proxy):
    while select.select([proxy], [], [], 0)[0]:
        with proxy.accept()[0] as client:
            yield client.recv(200) if select.select([client], [], [], 0)[0] else b""


@pytest.fixture(scope="module")
def stranger(installation):
    """The path of the home folder has a space. The proxy never answers, and nothing may connect to it."""
    (homes := installation / "Domain Users").mkdir()
    for name in ("bin", "plugins"):
        (homes / name).symlink_to(installation / name)
    user = new_user(homes, wheel_of(installation))
    home = Path(user.env["HOME"])
    (home / "uv.lock").write_text("version = 1\n")
    for name in ("redis-8.0", "client", "endpoint"):
        build_image(name)
    images = ["redis-topologies/node:redis-8.0", CLIENT_IMAGE, ENDPOINT_IMAGE]
    with company_engine(OPTIONS, images), socket.create_server(("127.0.0.1", 0)) as proxy:
        url = f"http://127.0.0.1:{proxy.getsockname()[1]}"
        (home / ".docker").mkdir()
        configure(home / ".docker", proxies={"default": {"httpProxy": url, "httpsProxy": url}})
        give_to_user(home / ".docker")
        env = {name: value for name, value in user.env.items() if "DOCKER_" not in name and "_proxy" not in name.lower()}
        env |= {"http_proxy": url, "https_proxy": url, "HTTPS_PROXY": url, "no_proxy": "localhost"}
        user = replace(user, env=env | {"REDIS_TOPOLOGIES_DEFAULT_ENGINES": "redis-8.0"})
        user.run("docker", "context", "create", "company", "--docker", f"host={address_of()}")
        user.run("docker", "context", "use", "company")
        yield user
        assert list(requests_to(proxy)) == [], "something has connected to the proxy"


def test_doctor_names_what_cannot_work(stranger):
    checks = {check["name"]: check["text"] for check in json.loads(stranger.run(COMMAND, "doctor", "--json"))["checks"]}
    assert address_of() in checks["docker"]
    assert "userns-remap" in checks["docker options"] and "fill-disk" in checks["docker options"]
    assert "no_grpc_proxy" in checks["proxy"]


def test_the_tutorial_works(stranger):
    follow_tutorial(stranger)


def test_a_stack_stays_on_its_engine_and_is_replaced_only_for_a_real_change(stranger):
    def containers():
        return {container.id: container for container in engine().containers.list(all=True)}

    spec = stranger.folder / f"{fresh_name('stay')}.yaml"
    spec.write_text("topology: replication\nreplicas: 1\nendpoint: {}\n")
    give_to_user(spec)
    elsewhere = replace(stranger, env={**stranger.env, "DOCKER_CONTEXT": "default"})
    stranger.run(COMMAND, "up", spec.name)
    try:
        before = containers()
        again = elsewhere.attempt(COMMAND, "up", spec.name)
        assert "nothing had to be changed" in again.stdout, again
        assert f"is on the Docker engine at {address_of()}" in again.stderr
        assert before and containers() == before
        assert elsewhere.run(COMMAND, "cli", "--stack", spec.stem, "PING") == "PONG\n"
        verdicts = {row["stack"]: row["verdict"] for row in json.loads(elsewhere.run(COMMAND, "ls", "--json"))}
        assert verdicts[spec.stem].startswith("ok: node-1 is primary")

        stranger.run(COMMAND, "up", spec.name, "--set", "limits.files=15000", "--set", "change.accept_loss=true")
        limits = [container.exec_run(["sh", "-c", "ulimit -n"]).output for container in engine().containers.list()]
        assert sorted(limits) == [b"15000\n", b"15000\n", b"20000\n"], "the endpoint has two files for each client"
    finally:
        elsewhere.run(COMMAND, "down", spec.name, "--data", "delete")
    assert containers() == {}
