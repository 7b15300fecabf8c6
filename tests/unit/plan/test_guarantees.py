"""What a spec promises, by policy and topology."""

from typing import Any

import pytest

from topologies.plan.guarantees import Guarantees, guarantees
from topologies.spec.fields.stack import Spec


def promised(topology: str, **fields: Any) -> Guarantees:
    return guarantees(Spec.model_validate({"topology": topology, **fields}))


@pytest.mark.parametrize(
    ("topology", "policy", "sentence"),
    [
        ("standalone", "aof", "nothing is lost (on a slow disk up to 2 s of writes)"),
        ("standalone", "rdb", "all writes since the last save point are lost"),
        ("standalone", "none", "everything is lost"),
        ("replication", "rdb", "the primary stays down, its replicas keep what they received; switching over is up to you"),
        ("cluster", "aof", "writes that had not reached the new primary are lost (milliseconds)"),
        ("cluster", "none", "writes that had not reached the new primary are lost (milliseconds)"),
    ],
)  # fmt: skip
def test_what_a_killed_server_costs(topology: str, policy: str, sentence: str) -> None:
    assert promised(topology, persistence={"policy": policy}).server_killed == sentence


@pytest.mark.parametrize("fsync", ["always", "no"])
def test_a_killed_server_that_lets_nothing_wait_loses_nothing(fsync: str) -> None:
    assert promised("standalone", persistence={"aof": {"fsync": fsync}}).server_killed == "nothing is lost"


@pytest.mark.parametrize(
    ("policy", "fsync", "sentence"),
    [
        ("aof", "always", "nothing is lost"),
        ("both", "everysec", "up to 2 s of writes are lost"),
        ("aof", "no", "writes that the kernel had not flushed are lost, usually up to 30 s"),
        ("rdb", "always", "all writes since the last save point are lost"),
        ("none", "always", "everything is lost"),
    ],
)
def test_what_a_power_cut_costs(policy: str, fsync: str, sentence: str) -> None:
    made = promised("standalone", persistence={"policy": policy, "aof": {"fsync": fsync}})
    assert made.machine_loses_power == sentence


def test_syncing_every_write_does_not_save_what_a_failover_loses() -> None:
    made = promised("cluster", persistence={"aof": {"fsync": "always"}})
    assert made.machine_loses_power.startswith("writes that had not reached the new primary")


@pytest.mark.parametrize(
    ("topology", "fields", "sentence"),
    [
        ("standalone", {}, "it continues alone, there are no replicas"),
        ("replication", {}, "it stays the only primary, nothing is lost"),
        ("replication", {"replication": {"min_replicas_to_write": 1}}, "it refuses writes after 7 s, nothing is lost"),
        ("sentinel", {}, "it refuses writes after 7 s, what it acknowledged until then can be lost"),
        ("sentinel", {"replicas": 1}, "it continues, and every write that it acknowledges until it is connected again is lost"),
        ("cluster", {}, "it refuses writes after 8 s, what it acknowledged until then can be lost"),
        ("cluster", {"replicas": 0}, "it refuses writes after 8 s, nothing is lost"),
        (
            "cluster",
            {"replicas": 2, "replication": {"min_replicas_to_write": 1, "max_lag_seconds": 2}},
            "it refuses writes after 4 s, what it acknowledged until then can be lost",
        ),
    ],
)
def test_what_a_primary_that_is_cut_off_costs(topology: str, fields: dict[str, Any], sentence: str) -> None:
    assert promised(topology, **fields).primary_cut_off == sentence


@pytest.mark.parametrize(
    ("topology", "fields", "sentence"),
    [
        ("standalone", {}, "reads and writes stop until the node is back"),
        ("replication", {}, "writes stop until the primary is back or you switch over"),
        ("sentinel", {}, "writes stop for at most 8.03 s when a primary is killed"),
        ("cluster", {}, "writes to one shard stop for at most 12.43 s when a primary is killed"),
        ("cluster", {"cluster": {"full_coverage": True}}, "writes stop for at most 12.43 s when a primary is killed"),
        ("cluster", {"replicas": 0}, "reads and writes stop until the node is back"),
    ],
)
def test_for_how_long_writes_stop(topology: str, fields: dict[str, Any], sentence: str) -> None:
    assert promised(topology, **fields).writes_stop == sentence


@pytest.mark.parametrize("fields", [{"replication": {"min_replicas_to_write": 1}}, {"objectives": {"writes": "wait-all"}}])
def test_no_time_is_promised_where_the_successor_needs_the_dead_primary(fields: dict[str, Any]) -> None:
    assert promised("cluster", replicas=1, **fields).writes_stop.startswith("writes to one shard stop until a killed primary")
