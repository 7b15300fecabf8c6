"""A client that has read the slot map while a slot had no owner, as during the restore of a shard, recovers afterwards."""

import contextlib

import pytest
import redis
from redis.crc import key_slot

from tests.live.ledger import plain_client
from topologies.recipes.request import ReplicaWait, Script, run_script
from topologies.servers.node_connections import Fleet

pytestmark = pytest.mark.full

KEY = "b"
WRITE = Script("return redis.call('INCR', KEYS[1])")
REQUESTS = {
    "command": lambda client: client.incr(KEY),
    "recipe": lambda client: run_script(client, WRITE, [KEY], wait=ReplicaWait(1)),
}


def test_a_client_finds_the_new_owner(start):
    stack = start({"topology": "cluster", "replicas": 1})
    access = stack.access()
    slot = key_slot(KEY.encode())
    with Fleet(access) as fleet:
        for link in fleet.links.values():
            link.ask("CLUSTER", "DELSLOTS", slot)
        clients = {name: plain_client(access) for name in REQUESTS}
        for name, request in REQUESTS.items():
            with pytest.raises(redis.ConnectionError, match="not covered"):
                request(clients[name])
        fleet.links["node-1-1"].ask("CLUSTER", "ADDSLOTS", slot)
    stack.wait_healthy(access, 30)

    for name, request in REQUESTS.items():
        with contextlib.closing(clients[name]) as client:
            with contextlib.suppress(redis.ConnectionError):  # this request still meets the old map
                request(client)
            assert request(client), name
