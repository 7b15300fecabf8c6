"""The command of the guide on trouble brings deleted keys back: from the installed package, on three hosts, with TLS."""

import json
import re
import shlex
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import batched

import pytest
import yaml
from redis import RedisCluster
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.live.harness import ROOT, build_image, fresh_name
from tests.live.new_user import new_user, up_on_hosts, wheel_of, with_ssh
from tests.live.ssh_servers import SSH_HOSTS
from topologies import PROGRAM

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {
    "topology": "cluster",
    "tls": "required",
    "hosts": SSH_HOSTS,
    "network": {"announce_hosts": True},
    "engine": {"version": "8.0"},
    "memory": {"maxmemory": "128mb"},
    "replication": {"backlog": "16mb"},
    "healing": {"spread": False},
}
KEYS, DELETED = 1_000_000, 2500
ORDERS = {f"order:{number}": b"paid %d" % number for number in range(DELETED)}


@pytest.fixture
def shop(machines, installation):
    build_image("redis-8.0")
    user, stack = with_ssh(new_user(installation, wheel_of(installation)), machines), fresh_name("shop")
    (user.folder / f"{stack}.yaml").write_text(yaml.safe_dump(SPEC))
    (user.folder / f"{stack}.yaml").chmod(0o644)
    with up_on_hosts(user, stack):
        yield user, stack


def client_of(user):
    """It repeats no request."""
    url, ca = user.run(PROGRAM, "connection", "--url").strip(), json.loads(user.run(PROGRAM, "connection", "--json"))["ca"]
    return RedisCluster.from_url(url, ssl_ca_data=ca, socket_timeout=10, retry=Retry(NoBackoff(), 0))


@contextmanager
def under_load(client):
    """Raises the error of a request that has failed."""
    stop = threading.Event()

    def count():
        requests = 0
        while not stop.wait(0.005):
            requests += 1
            client.incr(f"visits:{requests % 50}")
        return requests

    with ThreadPoolExecutor(1) as pool:
        counting = pool.submit(count)
        try:
            yield
        finally:
            stop.set()
    assert 0 < counting.result() == sum(int(client.get(f"visits:{number}") or 0) for number in range(50))


def kill_while_writing(user, command):
    with subprocess.Popen(command, cwd=user.folder, env=user.env, stderr=subprocess.PIPE, text=True, **user.process) as process:
        assert any(line.startswith("writing") for line in process.stderr)
        process.kill()


@pytest.mark.separate(seconds=180)
def test_deleted_keys_of_a_million_are_back_with_one_command_also_after_a_kill(shop):
    user, stack = shop
    (line,) = re.findall(rf"^{PROGRAM} restore .*--merge$", (ROOT / "docs/guide/trouble.md").read_text(), re.MULTILINE)
    command = shlex.split(line.replace("shop", stack))
    with client_of(user) as client:
        for tag, numbers in enumerate(batched(range(KEYS - DELETED), 2000, strict=False)):
            client.mset({f"item:{{{tag}}}:{number}": number for number in numbers})
        client.mset_nonatomic(ORDERS)
        user.run(PROGRAM, "backup", "create", "--no-digest")

        with under_load(client):
            client.delete(*ORDERS)
            assert "2,500 missing keys added, 0 identical, 0 different" in " ".join(user.run(*command).split())
            assert client.mget_nonatomic(list(ORDERS)) == list(ORDERS.values())

            client.delete(*ORDERS)
            kill_while_writing(user, command)
            user.run(*command)
            assert client.mget_nonatomic(list(ORDERS)) == list(ORDERS.values())
