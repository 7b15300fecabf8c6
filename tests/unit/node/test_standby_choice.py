"""Whom a node of a standby follows: `standby_choice.sh` on hand-written answers."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS


def info(keys=100, expires=0, **fields):
    return {
        "redis_version": "8.8.0",
        "run_id": "process",
        "server_time_usec": 5000_000_000,
        "uptime_in_seconds": 900,
        "loading": 0,
        "master_replid": "one",
        **fields,
        "db0": f"keys={keys},expires={expires},avg_ttl=0",
    }


def primary(*replicas, lag=0, **fields):
    lines = {f"slave{number}": f"ip=10.0.0.{number},port=6380,state=online,offset=9,lag={lag}" for number in replicas}
    return info(**{"role": "master", "master_repl_offset": 500, **lines, **fields})


def replica(of=9, link="up", offset=500, **fields):
    return info(role="slave", master_host="site", master_port=of, master_link_status=link, slave_repl_offset=offset, **fields)


def restarted(last_run):
    """By the source's clock, this node was last in sync at 4970. Release 0.4 names only the end of the last run."""
    return {**NEW, "uptime_in_seconds": 5, "config_file": f"/tmp/complete-until-{last_run}/server.conf"}  # noqa: S108


DOWN, NEW, STRICT = replica(link="down"), {"master_replid": "two"}, {"min_slaves_good_slaves": 1}
PROMOTED = {**NEW, "master_replid2": "one", "second_repl_offset": 501}
HANDED_BACK = {**PROMOTED, "master_replid2": "between", "uptime_in_seconds": 5, "total_net_repl_input_bytes": 900}
STALLED = replica(1, offset=400, master_last_io_seconds_ago=30)
SESSIONS = replica(link="down", expires=90)
CASES = {
    # name: this node, the nodes of the other site, the decision
    "a replica before the primary": (DOWN, [primary(2), replica()], "connect site:2"),
    "a standalone": (DOWN, [primary()], "connect site:1"),
    "the present replica": (replica(2), [primary(2, 3), replica(), replica()], "stay"),
    "never a primary that counts replicas": (replica(1), [primary(**STRICT), {}], "wait"),
    "no replica that is cut off": (replica(2), [primary(2, lag=9), replica(master_last_io_seconds_ago=9)], "connect site:1"),
    "no replica that is behind": (DOWN, [primary(2, **STRICT), replica(offset=400)], "wait"),
    "a failover": (DOWN, [{}, primary(3, **PROMOTED), replica(**NEW)], "connect site:3"),
    "a failover that lost writes": (replica(link="down", offset=600), [{}, primary(**PROMOTED)], "keep"),
    "a replaced primary still answers": (DOWN, [primary(), primary(3, **PROMOTED), replica(**NEW)], "connect site:3"),
    "only a replaced primary answers": (DOWN, [primary(**NEW), {}, {}], "wait"),
    "two equal primaries": (DOWN, [primary(), primary(**NEW)], "wait"),
    "the other site is a standby": (DOWN, [replica(replica_announced=0)], "wait"),
    "a cut link": (replica(1), [{}], "stay"),
    "a stalled link": (STALLED, [primary(repl_backlog_size=1000)], "connect site:1"),
    "a stalled link beyond the backlog": (STALLED, [primary(repl_backlog_size=50)], "stay"),
    "a saturated link": (replica(2), [primary(2), {}], "stay"),
    "a copy is under way": (replica(link="down", master_sync_in_progress=1), [primary(**NEW)], "stay"),
    "a source that restarted with all its writes": (DOWN, [primary(**restarted(4969))], "keep"),
    "a source that restarted with every key of an old copy": (DOWN, [primary(keys=200, **restarted(4960))], "older"),
    "fewer keys after a clean stop": (DOWN, [primary(keys=10, **restarted("clean-100-4969"))], "keep"),
    "no keys after a crash": (DOWN, [primary(keys=0, **restarted("crash-100-4969"))], "keep"),
    "fewer keys after a restore": (DOWN, [primary(keys=10, **restarted("restore-100-4970"))], "keep"),
    "an old copy that was stopped cleanly": (DOWN, [primary(**restarted("clean-100-4960"))], "older"),
    "fewer keys after two restarts": (DOWN, [primary(keys=10, **restarted("clean-4980-4990"))], "older"),
    "a restore after the loss of the data": (DOWN, [primary(keys=10, **restarted("restore-4980-4990"))], "older"),
    "keys expired during two restarts": (SESSIONS, [primary(keys=10, **restarted("clean-4980-4990"))], "keep"),
    "keys expired at a source of release 0.4": (SESSIONS, [primary(keys=10, **restarted(4969))], "keep"),
    "keys expired during a failover": (SESSIONS, [primary(keys=10, **NEW)], "keep"),
    "new sessions in place of lasting keys": (DOWN, [primary(keys=500, expires=500, **NEW)], "older"),
    "an empty source of sessions": (replica(link="down", expires=100), [primary(keys=0, **NEW)], "older"),
    "a source that restarted with files of unknown age": (DOWN, [primary(**NEW, uptime_in_seconds=29)], "older"),
    "a source that restarted with its last snapshot": (DOWN, [primary(**PROMOTED, uptime_in_seconds=2)], "connect site:1"),
    "a source that restarted with an earlier snapshot": (
        replica(link="down", offset=600),
        [primary(**PROMOTED, uptime_in_seconds=2)],
        "older",
    ),
    "a blank source that copied its replica and took its role back": (DOWN, [primary(**HANDED_BACK)], "keep"),
    "a switchover after both nodes were rolled back": (DOWN, [primary(**{**HANDED_BACK, "second_repl_offset": 90})], "older"),
    "a loading source": (DOWN, [primary(loading=1, keys=5, **NEW)], "wait"),
    "an empty source": (DOWN, [primary(keys=0, **NEW)], "older"),
    "an older source": (DOWN, [primary(keys=89, **NEW)], "older"),
    "a source that was flushed": (DOWN, [primary(keys=0)], "connect site:1"),
    "a new node": (replica(link="down", offset=1, keys=0), [primary(**NEW)], "connect site:1"),
    "a restarted node": (replica(link="down", offset=1, master_replid="random"), [primary(keys=0)], "connect site:1"),
    "a newer engine": (DOWN, [primary(redis_version="8.10.0")], "newer"),
}


def decide(folder, own, others, judged="-"):
    for name, fields in {"self": own, **{f"site:{number}": node for number, node in enumerate(others, 1)}}.items():
        (folder / name).write_text("".join(f"{field}:{value}\r\n" for field, value in fields.items()))
    nodes = " ".join(f"site:{number}" for number in range(1, len(others) + 1))
    script = """. "$0"; ANSWERS=$1 SOURCE_NODES=$2 own_history=one own_position=500 source_offset=600 PROBE_SECONDS=3
        read_self; choose_step "$3" "$own_position" 970 1000; echo $step; [ $step != connect ] || echo $step_target"""
    command = ["sh", "-uc", script, NODE_SCRIPTS / "standby_choice.sh", folder, nodes, judged]
    return " ".join(subprocess.check_output(command, stderr=subprocess.STDOUT, text=True).split())


@pytest.mark.parametrize("name", CASES)
def test_decision(tmp_path, name):
    own, others, expected = CASES[name]
    assert decide(tmp_path, own, others) == expected


@pytest.mark.parametrize(
    ("judged", "keys", "expected"),
    [("older", 999, "older"), ("accepted", 0, "keep"), ("kept:process", 0, "connect site:1"), ("kept:other", 0, "older")],
)
def test_a_refusal_lasts_until_it_is_accepted_and_the_data_is_kept(tmp_path, judged, keys, expected):
    assert decide(tmp_path, DOWN, [primary(keys=keys, **NEW)], judged) == expected
