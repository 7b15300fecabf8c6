"""The printed URL leads past docker-proxy, and the published port keeps working."""

import pytest
import redis

from tests.live.sandboxes import running_stack

pytestmark = pytest.mark.live

SPECS = {
    "standalone": {"topology": "standalone"},
    "endpoint": {"topology": "replication", "replicas": 1, "endpoint": {}, "tls": "required"},
    "cluster": {"topology": "cluster", "replicas": 0},
}


@pytest.mark.parametrize("kind", SPECS)
def test_both_urls_lead_to_the_same_data(kind, tmp_path):
    with running_stack("direct", SPECS[kind], tmp_path) as stack:
        inventory = stack.access().inventory
        fast, published = (stack.script("connection", "--url", *more).ok().output.strip() for more in ((), ("--published",)))
        assert f"@{inventory.network.address(0)[:-1]}" in fast and "@127.0.0.1:" in published
        client = redis.RedisCluster if kind == "cluster" else redis.Redis
        tls = {"ssl_ca_data": inventory.ca, "ssl_check_hostname": True} if inventory.tls else {}
        with client.from_url(fast, **tls) as writer, client.from_url(published, **tls) as reader:
            assert all(writer.set(key, key) and reader.get(key) == key for key in (b"a", b"b", b"c"))
