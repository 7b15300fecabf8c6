"""Clients that know only the URL with the endpoint's name come through the loss of each host: by DNS, and by a load balancer."""

import json
import re
import subprocess
import urllib.error
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.live.docker_hosts import ADDRESSES, HOSTS, SPEC, stack_on
from tests.live.harness import ROOT, engine
from tests.live.ledger import wait_until_durable
from tests.waiting import wait_until
from topologies.docker.containers import owned_objects
from topologies.endpoint.container import IMAGE
from topologies.plan.nodes import CLIENT_IMAGE

pytestmark = pytest.mark.full
NAME, HANG_SECONDS = "redis.example.com", 120
COMMON = {name: value for name, value in SPEC.items() if name != "cluster"}
SENTINEL = {"down_after_seconds": 2, "failover_timeout_seconds": 5}
NAMED = {**COMMON, "topology": "sentinel", "endpoint": {"name": NAME}, "sentinel": SENTINEL}
APPLICATION = Path(__file__).with_name("applications") / "one_url.py"


@contextmanager
def balancer(stack, port, check_port):
    """HAProxy with the configuration of the guide; yields its address."""
    (config,) = re.findall(r"```haproxy\n(.*?)```", (ROOT / "docs/guide/endpoint.md").read_text(), re.DOTALL)
    config = config.replace("13025", str(port)).replace("13057", str(check_port))
    config = config.replace("192.168.1.", ADDRESSES["a"].removesuffix("11"))
    start = ['printf %s "$0" > /tmp/haproxy.cfg && exec haproxy -db -f /tmp/haproxy.cfg', config]
    labels = owned_objects.labels("test", stack.name)
    container = engine().containers.run(IMAGE, start, entrypoint=["sh", "-c"], labels=labels, detach=True)
    try:
        container.reload()
        yield container.attrs["NetworkSettings"]["Networks"]["bridge"]["IPAddress"]
    finally:
        container.remove(force=True)


@contextmanager
def application(stack, key, addresses):
    """A container in which NAME has these addresses. Yields a function that adds to its set, and returns the set's size."""
    connection = stack.outputs()["connection"]
    options = [f"--add-host={NAME}:{address}" for address in addresses]
    options += [f"--label={name}={value}" for name, value in owned_objects.labels("test", stack.name).items()]
    command = ["docker", "run", "--rm", "-i", *options, CLIENT_IMAGE, "python3", "-c", APPLICATION.read_text(), key]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as process:
        print(json.dumps({"url": connection["host"]["url"], "ca": connection["ca"]}), file=process.stdin)

        def add(member):
            print(member, file=process.stdin)
            return int(process.stdout.readline())

        yield add


def check(entry, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        return opener.open(f"http://{entry.host}:{entry.check_port}{path}", timeout=HANG_SECONDS).status
    except urllib.error.HTTPError as error:
        return error.code


def test_one_url_survives_the_loss_of_each_host(machines, tmp_path, pytestconfig):
    with stack_on(machines, "name", tmp_path, pytestconfig, NAMED) as stack:
        stack.script("hosts", "join").ok()
        stack.script("up").ok()
        stack.script("drift").ok()
        access, url = stack.access(), urlsplit(stack.script("connection", "--url").ok().output.strip())
        first = access.inventory.endpoints[0]
        assert url.hostname == NAME
        assert [check(first, path) for path in ("/write", "/read", "/other")] == [200, 200, 404]
        with (
            balancer(stack, url.port, first.check_port) as balanced,
            application(stack, "by-dns", [ADDRESSES[host] for host in HOSTS]) as by_dns,
            application(stack, "by-balancer", [balanced]) as by_balancer,
        ):
            assert (by_dns("first"), by_balancer("first")) == (1, 1)
            for number, host in enumerate(HOSTS, start=1):
                wait_until_durable(access)
                machines.tell("lose", str(number))
                assert (by_dns(host), by_balancer(host)) == (number + 1, number + 1)
                machines.tell("restart", str(number))
                stack.wait_healthy(access, HANG_SECONDS)
        machines.tell("lose", "2")
        machines.tell("lose", "3")
        wait_until("the check to fail", lambda: "" if check(first, "/write") == 503 else "it passes", HANG_SECONDS, 0.5)
        for number in "23":
            machines.tell("restart", number)
