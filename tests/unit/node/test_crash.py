"""Who takes over after a crash, and when nobody does (topologies/node/crash.sh and its elections), run in a real shell."""

import os
import subprocess
import time

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.spec.default_objectives import objectives_of, policy_of
from topologies.spec.fields.stack import Spec

PRELUDE = """
TOPOLOGY=$1 scripts=$0
command() { echo client; } # nothing is looked for on this machine
. "$0/load.sh"
ADDRESS=me PEERS='a b c d' SENTINELS='s1 s2 s3' QUORUM=2 SERVICE=main PORT=1 LINK_PORT=1 SENTINEL_PORT=2 DATA=.
LAST_OFFSET=last-offset LAST_CRASH=last-crash last_history=ours last_offset=100
successor=a since_last_crash=999 primary_seconds=999
declared_value() { echo 5000; }
now_ms() { echo 1000000; }
change() { $3 "$1" && to=$1 && shift 3 && echo "$to $*" >> sent; }
ask() { # replies are in files named after the node and the command
    to=$2
    shift 3
    [ $# -gt 0 ] || set -- batch $(cat)
    echo "$to $*" >> sent
    case $* in *" 0 nobody "*) set -- look ;; *is-master-down*) set -- vote ;; *PUBLISH*) set -- announce ;; esac
    cat "${to}_$1_${2:-}" "${to}_$1" 2>/dev/null
}
"""


@pytest.fixture
def shell(tmp_path):
    def run(script: str, topology: str = "sentinel", **files: str) -> str:
        for name, text in {"nodes.conf": "m me:1 myself,master - 0 0 1 connected 0-9", **files}.items():
            (tmp_path / name).write_text(text + "\n")
        command = ["sh", "-uc", PRELUDE + script, str(NODE_SCRIPTS), topology]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.stderr == ""
        return done.stdout.strip()

    return run


def info(**changes) -> str:
    fields = {
        "uptime_in_seconds": 50, "loading": 0, "role": "slave", "master_host": "me", "master_link_status": "down",
        "slave_repl_offset": 100, "slave_priority": 100, "master_replid": "ours",
    }  # fmt: skip
    return "".join(f"{name}:{value}\r\n" for name, value in (fields | changes).items())


CHOOSE = 'find_successor && echo "$successor" || echo "$obstacle"'


@pytest.mark.parametrize(
    "better", [{"slave_repl_offset": 1000, "slave_priority": 200}, {"slave_priority": 9}, {"uptime_in_seconds": 100}]
)
def test_offset_counts_before_priority_and_uptime(shell, better):
    assert shell(CHOOSE, a_INFO=info(), b_INFO=info(**better), c_INFO=info(), d_INFO=info(loading=1)) == "b"


@pytest.mark.parametrize(
    "flaw",
    [
        {"slave_repl_offset": 99}, {"slave_priority": 0}, {"master_replid": "older"}, {"loading": 1}, {"master_host": "b"},
        {"master_sync_in_progress": 1}, {"master_link_down_since_seconds": -1},
    ],
)  # fmt: skip
def test_a_replica_that_is_not_in_sync_is_no_successor(shell, flaw):
    assert "no replica is in sync" in shell(CHOOSE, a_INFO=info(**flaw))


def test_nobody_is_promoted_beside_a_primary(shell):
    assert "primary already" in shell(CHOOSE, a_INFO=info(), b_INFO="role:master")


@pytest.mark.parametrize(("later_seconds", "answer"), [(-60, "yes"), (1, "yes"), (2, "")])
def test_an_offset_that_is_older_than_the_log_proves_nothing(shell, tmp_path, later_seconds, answer):
    (tmp_path / "appendonlydir").mkdir()
    for name, moment in {"last-offset": 1000, "appendonlydir/a.1.incr.aof": 1000 + later_seconds}.items():
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (moment, moment))
    assert shell("is_offset_current && echo yes") == answer


def test_every_crash_prolongs_a_crash_loop(shell):
    earlier = {"last-crash": str(int(time.time()) - 60)}
    assert shell("is_first_crash && echo first; is_first_crash || echo loop", **earlier).split() == ["first", "loop"]


def sentinel(vote="its-own 5", configured=3, primary="me", flags="master,disconnected", replica="slave", silent_ms=900) -> str:
    timing = f"last-ok-ping-reply {silent_ms} down-after-milliseconds 5000"
    words = f"0 {vote} its-own ip {primary} port 1 flags {flags} {timing} config-epoch {configured} ip a port 1 flags {replica}"
    return f"{words} ip peer port 2 runid its-id flags sentinel PONG".replace(" ", "\n")


def lead(shell, **changes) -> str:
    """The requests of a failover. A sentinel's reply to the request for its vote is in NAME_vote, or else in NAME_look."""
    replies = {"a_ROLE": "master", "b_ROLE": "slave\nme", "a_INFO": info(), "b_INFO": info(slave_repl_offset=1)}
    for name in ("s1", "s2"):
        replies |= {f"{name}_look": sentinel("* 4"), f"{name}_vote": sentinel(), f"{name}_announce": "1\na\n1"}
    script = """say() { outcome=$*; }; find_successor && find_sentinels &&
        lead_failover "$successor" ours 100 "$voters" $replicas && echo led || echo "${outcome:-$obstacle}"; cat sent"""
    return shell(script, **(replies | changes))


def test_votes_come_before_the_promotion_and_that_before_its_announcement(shell):
    sent = lead(shell, s2_look=sentinel("* 0", configured=4))
    for last in ("peer,2,its-id,5,main,a,1,5", "b MULTI REPLICAOF a 1"):  # these two are sent at the same time
        steps = ["led", "me 1 5 its-own", "a MULTI REPLICAOF NO ONE", last]
        assert sorted(steps, key=sent.index) == steps


@pytest.mark.parametrize(
    "doubt",
    [
        {"s2_look": ""}, {"s2_look": "NOAUTH\n\nNOAUTH\n"}, {"s2_look": sentinel(replica="s_down,slave")},
        {"s2_vote": sentinel("rival 5")}, {"s2_vote": ""}, {"s2_vote": sentinel(flags="master,failover_in_progress")},
        {"s3_look": sentinel(primary="b")}, {"s3_look": sentinel(flags="s_down,master")},
        {"s3_look": sentinel(flags="master,failover_in_progress")}, {"s2_vote": sentinel(silent_ms=5300)},
    ],
)  # fmt: skip
def test_nobody_is_promoted_without_a_majority_or_beside_another_failover(shell, doubt):
    assert "REPLICAOF" not in lead(shell, **doubt)


def test_a_sentinel_whose_reply_timed_out_halfway_counts_as_silent(shell):
    half = sentinel().partition("ip\npeer")[0]
    assert lead(shell, s3_look=half).startswith("led")
    assert lead(shell, s2_look=half).startswith("too few sentinels")


def test_a_promotion_that_failed_is_not_announced(shell):
    assert "PUBLISH" not in lead(shell, a_ROLE="slave")


def test_an_announcement_counts_only_when_a_sentinel_names_the_successor(shell):
    assert "they ignored the announcement" in lead(shell, s1_announce="1\nme\n1", s2_announce="1\nme\n1")


def members(own_flags="master") -> str:
    lines = [f"m me:1 {own_flags}", "x b:1 master", "y c:1 master"]
    return "\n".join([*(f"{line} - 0 0 1 connected 7" for line in lines), "z d:1 master - 0 0 1 connected"])


@pytest.mark.parametrize(
    ("setting", "changes", "outcome"),
    [
        ("", {}, "can win"),
        ("", {"c_batch": "LOADING"}, "no majority"),
        ("crashed_ms=0", {"c_batch": "PONG"}, "no majority"),
        ("crashed_ms=$(now_ms); sleep() { cp b_batch c_batch; }", {"c_batch": "PONG"}, "can win"),
        ("", {"a_CLUSTER_NODES": members("master,fail")}, "ordinary failover"),
        ("", {"nodes.conf": "m me:1 myself,master - 0 0 1 connected 0-9 [9->-x]"}, "being moved"),
        ("since_last_crash=9", {}, "too recent"),
        ("primary_seconds=20", {"a_CLUSTER_INFO": "cluster_state:ok"}, "can win"),
        ("primary_seconds=20", {"a_CLUSTER_INFO": "cluster_state:ok\ncluster_stats_messages_auth-req_sent:5"}, "too recent"),
        ("primary_seconds=20", {}, "too recent"),
    ],
)
def test_a_replica_of_a_cluster_is_asked_only_when_it_can_win(shell, setting, changes, outcome):
    replies = {"a_CLUSTER_NODES": members(), **{f"{voter}_batch": "r a:1 slave m\nPONG" for voter in "bcd"}} | changes
    check = "can_win_election $successor ${crashed_ms:-0} $since_last_crash $primary_seconds"
    assert outcome in shell(f'{setting}\n{check} && echo can win || echo "$obstacle"', "cluster", **replies)


def test_a_replica_counts_before_gossip_has_spread_its_role(shell):
    lines = ["m me:1 myself,master -", "w a:1 slave m", "x b:1 master -", "y c:1 master -", "z stranger:1 slave m"]
    files = {"nodes.conf": "\n".join(f"{line} 0 0 1 connected" for line in lines), "b_ROLE": "slave\nme", "c_ROLE": "master"}
    assert shell("possible_successors", "cluster", **files).split() == ["a", "b"]


@pytest.mark.parametrize(
    ("fields", "is_on"),
    [
        ({}, True), ({"topology": "cluster"}, True), ({"persistence": {"policy": "none"}}, True),
        ({"topology": "replication"}, False), ({"replication": {"failover_on_crash": False}}, False),
        ({"persistence": {"aof": {"fsync": "always"}}}, False), ({"persistence": {"aof": {"fsync": "no"}}}, False),
    ],
)  # fmt: skip
def test_files_that_lose_nothing_win_over_a_fast_failover(fields, is_on):
    spec = Spec.model_validate({"topology": "sentinel", **fields})
    assert policy_of(spec).fails_over_at_once == is_on
    assert objectives_of(spec).unavailable["restart"] == ("bound" if is_on else "any")
