"""No acknowledged MSETEX is lost when slots move, although the servers of the built images mishandle it."""

from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from redis.crc import key_slot
from redis.exceptions import ClusterError, NoPermissionError

from tests.live import movers
from tests.live.movers import assert_whole
from tests.live.reshard.test_refusing_target import ask
from tests.waiting import wait_until
from topologies.operations.reshard.move_slots import carry_out, resume
from topologies.operations.reshard.proposal import propose
from topologies.servers.application_client import application_client
from topologies.servers.declared_users import users_of
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import info_fields

pytestmark = pytest.mark.live

SOURCE, TARGET = "node-1-1", "node-2-1"
TAG = "b"
SLOT = key_slot(TAG.encode())


def slow_cluster(start, name, version):
    """A cluster in which the snapshot of SLOT takes four seconds."""
    access = start({"topology": "cluster", "shards": 3, "replicas": 0, "engine": {"name": name, "version": version}}).access()
    ask(access, SOURCE, "MSET", *(word for number in range(100) for word in (f"{{{TAG}}}old:{number}", number)))
    ask(access, SOURCE, "CONFIG", "SET", "rdb-key-save-delay", 40_000)
    return access


def await_snapshot(access):
    def missing():
        return "none yet" if info_fields(ask(access, SOURCE, "INFO", "persistence"))["rdb_bgsave_in_progress"] == "0" else ""

    wait_until("the snapshot", missing, 30, poll_seconds=0.01)


def msetex(client, key):
    """Whether it was acknowledged."""
    try:
        return client.execute_command("MSETEX", 1, key, "new", "EX", 9000) == 1
    except NoPermissionError:
        return False
    except ClusterError:
        return None


def changed_users(access):
    with Fleet(access) as fleet:
        return {name: problems for name, link in fleet.links.items() if (problems := users_of(link, access))}


def test_a_first_msetex_in_an_atomic_migration_of_redis_makes_the_slots_move_key_by_key(start):
    access = slow_cluster(start, "redis", "8.8")
    proposal = propose(access, placement={SLOT: TARGET})
    assert proposal.method == "redis"
    said, answers = [], {}
    users = ask(access, SOURCE, "ACL", "LIST")
    with application_client(access) as client, ThreadPoolExecutor() as pool:
        move = pool.submit(carry_out, access, proposal, report=said.append)
        await_snapshot(access)
        for number in count():
            key = f"{{{TAG}}}old:{number}"
            is_last = move.done()
            answers[key] = msetex(client, key)
            if is_last:
                break
        move.result()
        assert [key for key, is_acknowledged in answers.items() if is_acknowledged and client.get(key) != b"new"] == []
        assert answers[key]
    assert any("the other slots move key by key" in line for line in said), said
    assert assert_whole(access).owners[SLOT] == TARGET
    assert ask(access, SOURCE, "ACL", "LIST") == users
    assert propose(access, placement={SLOT: SOURCE}).method == "keys"


def test_msetex_stays_refused_while_the_servers_finish_the_migration_of_a_killed_mover(start):
    access = slow_cluster(start, "redis", "8.8")
    process = movers.start(access, {SOURCE: 0.0})
    await_snapshot(access)
    process.kill()
    process.join(5)
    with application_client(access) as client:
        assert msetex(client, f"{{{TAG}}}new") is False
        resume(access)
        assert msetex(client, f"{{{TAG}}}new")
    assert changed_users(access) == {}


def test_valkey_refuses_msetex_which_the_former_owner_of_a_slot_would_take(start):
    access = slow_cluster(start, "valkey", "9.1")
    ask(access, SOURCE, "CONFIG", "SET", "rdb-key-save-delay", 0)
    with application_client(access) as unaware:
        assert msetex(unaware, f"{{{TAG}}}before") is False
        for node in access.inventory.data_nodes:  # as an earlier release has set it up
            ask(access, node.name, "ACL", "SETUSER", "app", "+@string")
        assert msetex(unaware, f"{{{TAG}}}before")
        carry_out(access, propose(access, placement={SLOT: TARGET}))
        assert msetex(unaware, f"{{{TAG}}}after") is False
    assert changed_users(access) == {}
