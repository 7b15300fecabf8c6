"""When the files that a node has loaded prove its data, and when its digest has to be read."""

import subprocess
from dataclasses import replace

import pytest

from tests.unit.backup.test_restore_files import WANTED, fetch_all, run_exchange, targets  # noqa: F401
from topologies.backup.job.protocol import Exchange
from topologies.backup.restore.by_files import is_safe_without_replicas
from topologies.backup.restore.exchange_files import stamp_command
from topologies.backup.restore.loaded_files import LoadedNode, doubt
from topologies.data.digest import NEVER, Digest, Part

DIGEST = Digest((1,), {NEVER: Part(5, 1), "B": Part(3, 1)}, libraries=frozenset({"one"}))
RELEASE = ("redis", "8.0.2")
INFO = {
    "redis_version": "8.0.2", "aof_enabled": "1", "rdb_changes_since_last_save": "0", "rdb_saves": "0",
    "rdb_last_load_keys_loaded": "7", "rdb_last_load_keys_expired": "1", "number_of_libraries": "1",
    "db0": "keys=4,expires=1", "db3": "keys=2,expires=0",
}  # fmt: skip
NODE = LoadedNode(INFO, has_checked_file=True, is_aof=True)


def test_the_checked_file_in_the_same_release_is_proof_even_when_keys_have_expired():
    assert doubt(DIGEST, RELEASE, NODE) is None


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"redis_version": "8.0.3"}, "it runs redis 8.0.3"),
        ({"valkey_version": "8.0.2"}, "it runs valkey 8.0.2"),
        ({"aof_enabled": "0"}, "another file"),
        ({"rdb_changes_since_last_save": "1"}, "written to"),
        ({"rdb_saves": "1"}, "written to"),
        ({"rdb_last_load_keys_loaded": "6"}, "another number"),
        ({"db3": "keys=1,expires=0"}, "another number"),
        ({"db3": "keys=3,expires=0"}, "another number"),
        ({"number_of_libraries": "0"}, "another number"),
    ],
)
def test_a_node_that_differs_is_not_proven(fields, reason):
    assert reason in doubt(DIGEST, RELEASE, replace(NODE, info=INFO | fields))


def test_another_file_and_keys_of_modules_prove_nothing():
    assert "another file" in doubt(DIGEST, RELEASE, replace(NODE, has_checked_file=False))
    assert "modules" in doubt(replace(DIGEST, opaque=1), RELEASE, NODE)


@pytest.mark.parametrize("aof", [True, False])
def test_a_node_finds_the_stamp_of_its_checked_file_and_not_that_of_an_equal_one(targets, aof):  # noqa: F811
    stamps = run_exchange(Exchange("nightly", WANTED, [], aof), fetch_all, targets)
    seen = subprocess.run(["sh", "-c", stamp_command(str(targets / "node-1"), aof)], capture_output=True, text=True, check=True)
    assert stamps["node-1"] == seen.stdout.strip() != stamps["node-2"]


def test_a_primary_opens_before_its_replicas_only_where_no_write_depends_on_them():
    durable = {"appendonly": "yes", "min-replicas-to-write": "0"}
    assert is_safe_without_replicas(durable)
    for other in ({"appendonly": "no"}, {"min-replicas-to-write": "1"}, {"cluster-replica-validity-factor": "0"}):
        assert not is_safe_without_replicas(durable | other)
