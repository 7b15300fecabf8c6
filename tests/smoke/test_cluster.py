"""A cluster with TLS is verified, backed up, restored and resharded."""

import json

import pytest

from tests.live.contents import contents, fill_all_types
from tests.live.ledger import Load, lost, wait_until_durable
from tests.live.movers import assert_whole
from tests.smoke.checks import HANG_SECONDS, assert_verified
from topologies.servers.application_client import application_client

TOPOLOGY = "cluster"
SETTINGS = {"tls": "required"}
KEYS_PER_TYPE = 50


def test_it_verifies(stack):
    assert_verified(stack)


def test_a_restore_brings_back_exactly_what_was_backed_up(stack):
    access = stack.access()
    with application_client(access) as client:
        fill_all_types(client, "kept", KEYS_PER_TYPE)
        wait_until_durable(access)
        before = contents(access)
        backup = json.loads(stack.script("backup", "create", "--json").ok().output)
        assert sum(shard["keys"] for shard in backup["shards"]) == len(before) >= 6 * KEYS_PER_TYPE
        fill_all_types(client, "later", KEYS_PER_TYPE)
        client.delete(*list(before)[::2])
    stack.script("restore").failed(64).says("which a restore would replace")
    stack.script("restore", "--backup", backup["id"], "--accept-loss").ok()
    assert contents(access) == before
    stack.wait_healthy(access, HANG_SECONDS)


def test_a_new_shard_gets_its_slots_under_load_and_no_key_is_lost(stack):
    with application_client(stack.access()) as client:
        fill_all_types(client, "moving", KEYS_PER_TYPE)
    before = contents(stack.access())
    stack.configure(shards="4")
    with Load(stack.access(), "resharding", writers=2, pause=0.05) as load:
        load.wait_for(20, HANG_SECONDS)
        stack.up().ok()
    access = stack.access()
    cluster = assert_whole(access)
    assert [len(cluster.slots_of(primary)) for primary in cluster.primaries] == [4096] * 4
    assert lost(access, load.ledger) == []
    after = contents(access)
    for key, (kind, value, expiry) in before.items():  # MIGRATE sends the time that is left, so an expiry moves a little
        assert after.get(key) == (kind, value, pytest.approx(expiry, abs=HANG_SECONDS * 1000)), key
