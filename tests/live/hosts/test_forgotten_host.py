"""A host loses its link but not its power, is forgotten, and comes back. From the installed package."""

import dataclasses
import itertools
import json
import re
import shlex
import subprocess
import sys
import time
from functools import partial

import pytest
import redis
import yaml
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.live.docker_hosts import ENVIRONMENT, HOSTS
from tests.live.harness import build_image, fresh_name
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.waiting import wait_until

HANG_SECONDS, STOP_SECONDS = 120, 10
SETTLE_SECONDS = 30
"""Until the old nodes stop, they take traffic from their replacements. A sentinel reviews its peers every 15 s."""
LOST, LINK, SPACE = "a", f"rt{ENVIRONMENT}-vh1", f"/run/netns/rt{ENVIRONMENT}-h1"
WRITE = "import json, redis, sys; redis.Redis(**json.load(sys.stdin)).set(sys.argv[1], 'x')"


class Operator:
    def __init__(self, machines, installation) -> None:
        build_image("redis-8.8")
        user, self.stack = new_user(installation, wheel_of(installation)), fresh_name("shop")
        certificates = user.folder / "certs"
        subprocess.run(["cp", "-r", machines.environment["DOCKER_CERT_PATH"], certificates], check=True)
        own = {"DOCKER_CERT_PATH": str(certificates), "REQUESTS_CA_BUNDLE": str(certificates / "ca.pem")}
        self.user = dataclasses.replace(user, env={**user.env, **machines.environment, **own})
        spec = {"topology": "sentinel", "replicas": 1, "tls": "required", "hosts": HOSTS, "memory": {"maxmemory": "64mb"}}
        (user.folder / f"{self.stack}.yaml").write_text(yaml.safe_dump(spec))
        give_to_user(user.folder)

    def attempt(self, *words: str) -> subprocess.CompletedProcess:
        return self.user.attempt("redis-topologies", *words, "--stack", self.stack)

    def run(self, *words: str) -> str:
        return self.user.run("redis-topologies", *words, "--stack", self.stack)

    def logins(self) -> list[dict]:
        """For each node on the host that will be lost, the primary first."""
        connection = json.loads(self.run("connection", "--json"))
        login = {"username": connection["username"], "password": connection["password"], "socket_timeout": 1}
        places = (place.split(":") for place in connection["host"]["address_remap"].values())
        return [
            {"host": host, "port": int(port), "ssl": True, "ssl_ca_data": connection["ca"], **login}
            for host, port in places
            if host == HOSTS[LOST]["address"]
        ]

    def problems(self) -> str:
        status = self.attempt("status")
        return status.stdout + status.stderr if status.returncode else ""

    def greet_as_predecessor(self, sentinel: str) -> None:
        """Send the hello that the old sentinel only sometimes gets through to its replacement."""
        send = partial(self.run, "cli", "--node", sentinel)
        address, port = (send("SENTINEL", "CONFIG", "GET", name).split()[1] for name in ("announce-ip", "announce-port"))
        assert send("PUBLISH", "__sentinel__:hello", f"{address},{port},{'a' * 40},0,main,127.0.0.1,1,0") == "1\n"

    def warning(self) -> str:
        return "".join(text for text in json.loads(self.run("status", "--json"))["warnings"] if f"host {LOST} is back" in text)


def write_until_all_stop(logins: list[dict]) -> set[str]:
    """Keep offering writes to the old primary. Returns the keys that it has acknowledged."""
    clients, numbers, written = [redis.Redis(**login, retry=Retry(NoBackoff(), 0)) for login in logins], itertools.count(), set()

    def serves(client: redis.Redis) -> bool:
        try:
            if client is clients[0]:
                client.set(key := f"returned:{next(numbers)}", "x")
                written.add(key)
            return client.ping()
        except redis.RedisError as error:
            return not isinstance(error, redis.ConnectionError)

    wait_until("the old nodes to stop", lambda: "some serve" if any(map(serves, clients)) else "", HANG_SECONDS, 0.05)
    return written


@pytest.mark.timed
@pytest.mark.release
def test_its_nodes_stop_by_themselves_and_the_advice_brings_their_writes_back(machines, installation):
    operator = Operator(machines, installation)
    operator.run("hosts", "join")
    operator.run("up")
    try:
        logins, written = operator.logins(), {"before"}
        operator.run("cli", "SET", *written, "x")
        subprocess.run(["ip", "link", "set", LINK, "down"], check=True)
        try:
            written.add(key := "cut-off")
            on_that_host = ["nsenter", f"--net={SPACE}", sys.executable, "-c", WRITE, key]
            subprocess.run(on_that_host, input=json.dumps(logins[0]), text=True, check=True)
            operator.run("hosts", "forget", LOST)
        finally:
            subprocess.run(["ip", "link", "set", LINK, "up"], check=True)
        returned = time.monotonic()
        written |= write_until_all_stop(logins)
        print(f"the old nodes have stopped after {time.monotonic() - returned:.1f} s, with {len(written)} keys")
        assert time.monotonic() - returned < STOP_SECONDS
        operator.greet_as_predecessor("sentinel-1")
        wait_until("the stack to be healthy without a command", operator.problems, SETTLE_SECONDS, 1)

        print(advice := operator.warning())
        assert "may still write" not in advice
        assert "of writes that the stack lacks" in advice and "kept merge" in advice
        for command in re.findall(r"`([^`]+)`", advice):
            print(operator.user.run(*shlex.split(command)))
        assert operator.run("cli", "EXISTS", *written) == f"{len(written)}\n"
        assert operator.warning() == ""
        assert f"hosts resume {LOST}" in advice
        assert operator.logins(), "no node has moved back"
    finally:
        operator.attempt("down", "--data", "delete")
