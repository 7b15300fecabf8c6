"""Whether a node starts, given its files and its replicas (topologies/node/newer_copy.sh and blank_member.sh)."""

import os
import subprocess
from pathlib import Path

import pytest

from topologies.docker.containers.node_containers import READ_WAITING
from topologies.health.observing.parameters import NEVER_SECONDS, SYNC_DELAY, differing
from topologies.paths import NODE_SCRIPTS

ME, SECOND, THIRD = "10.0.0.11", "10.0.0.12", "10.0.0.13"
LATEST, EARLIER, UNSEEN = "a" * 40, "b" * 40, "c" * 40
OFFSET, LOG_BYTES, BOUND_SECONDS = 50_000, 10_000, 3
STILL_WAITING = 9
PRELUDE = f"""
PATH=$PWD:$PATH scripts=$0
STACK=shop NODE=node-1 ADDRESS={ME} PORT=6379 LINK_PORT=6379 TLS_MODE=off PEERS='{SECOND} {THIRD}' SHARD_PEERS=$PEERS
TOPOLOGY=sentinel RESTART=immediate SENTINELS='' FAILOVER_BOUND_SECONDS={BOUND_SECONDS}
for script in common data_files role confirm promotion kept_files history replicas key_counts newer_copy blank_member
do . "$0/$script.sh"; done
DATA=$PWD/data shared=$PWD HISTORIES=$PWD/data/histories START_ANYWAY=$PWD/data/start-anyway WAITING=$PWD/waiting clock=0
ask() {{ cat "$2.$4${{5:+.$5}}" 2>/dev/null; }}
change() {{ $3 "$1" && echo "sent to $1: $4 ${{5:-}}"; }}
seconds() {{ echo "$clock"; }}
sleep() {{ [ $((clock += 1)) -lt 20 ] || exit {STILL_WAITING}; }}
alive() {{ :; }}
yield() {{ yield_to_newer_copy "$(last_role "$(saved_role_line)")"; }}
"""


class Node:
    """A volume of a primary with an append-only file, and the answers of its peers."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.write("redis-cli", "")
        (folder / "redis-cli").chmod(0o755)
        self.write("declared.conf", "appendonly yes\n")
        self.write("data/server.conf", "appendonly yes\n")
        self.write("data/appendonlydir/appendonly.aof.manifest", "file appendonly.aof.1.incr.aof seq 1 type i\n")
        self.log(LOG_BYTES)
        for history in (EARLIER, LATEST):
            self.write(f"data/histories/{history}", f"{LOG_BYTES} {OFFSET} {OFFSET} 0\n")
        os.utime(folder / "data/histories" / EARLIER, (1, 1))

    def write(self, name: str, text: str) -> None:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def log(self, size: int) -> None:
        self.write("data/appendonlydir/appendonly.aof.1.incr.aof", "x" * size)

    def replica(self, address=SECOND, offset=OFFSET, history=LATEST, down_seconds=1, keys=5, of=ME) -> None:
        lines = ["loading:0", "role:slave", f"master_host:{of}", f"slave_repl_offset:{offset}"]
        lines += [
            f"master_link_down_since_seconds:{down_seconds}",
            f"master_replid:{history}",
            *[f"db0:keys={keys}"] * bool(keys),
        ]
        self.write(f"{address}.INFO.persistence", "".join(f"{line}\r\n" for line in lines))
        self.write(f"{address}.ROLE", f"slave\n{of}\n")

    def restarted(self, claims: str, address=SECOND, received=0, loading=0) -> None:
        """A replica that has loaded its log, and so has made up its replication id."""
        self.replica(address, offset=1, history="d" * 40, down_seconds=-1)
        info = (self.folder / f"{address}.INFO.persistence").read_text().replace("loading:0", f"loading:{loading}")
        self.write(f"{address}.INFO.persistence", f"{info}aof_enabled:1\r\ntotal_net_repl_input_bytes:{received}\r\n")
        self.write(f"{address}.CONFIG.GET", f"proc-title-template\n{{title}} redis-topologies:shop/x continues:{claims}\n")

    def run(self, script: str) -> subprocess.CompletedProcess[str]:
        command = ["sh", "-uc", PRELUDE + script, str(NODE_SCRIPTS)]
        result = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False, timeout=60)
        assert result.stderr == ""
        return result

    def starts(self, before: str = ":") -> bool:
        result = self.run(f"{before}; yield; exit 0")
        assert result.returncode in (0, STILL_WAITING), result
        return result.returncode == 0


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


@pytest.mark.parametrize(
    ("log_bytes", "replica", "starts"),
    [
        pytest.param(LOG_BYTES, {}, True, id="killed while idle"),
        pytest.param(LOG_BYTES, {"offset": OFFSET + 14}, True, id="a ping after the last sample"),
        pytest.param(LOG_BYTES + 900, {"offset": OFFSET + 1500}, True, id="killed under writes with WAIT"),
        pytest.param(LOG_BYTES, {"offset": OFFSET - 900}, True, id="the replica lags"),
        pytest.param(100, {"history": EARLIER}, True, id="the replica is from before a restart and a rewrite"),
        pytest.param(LOG_BYTES, {"history": UNSEEN, "down_seconds": -1}, True, id="the replica has just started"),
        pytest.param(LOG_BYTES, {"history": UNSEEN, "of": THIRD}, True, id="it follows another node"),
        pytest.param(LOG_BYTES, {"offset": OFFSET + 900}, False, id="rolled back"),
        pytest.param(LOG_BYTES, {"offset": OFFSET + 900, "keys": 0}, False, id="rolled back to before a FLUSHALL"),
        pytest.param(LOG_BYTES, {"history": UNSEEN, "offset": 1}, False, id="rolled back to an earlier run"),
        pytest.param(LOG_BYTES - 900, {}, False, id="truncated"),
    ],
)
def test_a_primary_with_a_log_starts_unless_a_running_replica_is_newer(node, log_bytes: int, replica, starts: bool) -> None:
    node.log(log_bytes)
    node.write(f"data/histories/{LATEST}", f"{LOG_BYTES} {OFFSET} {OFFSET} 600\n")
    node.replica(**replica)
    assert node.starts() is starts


@pytest.mark.parametrize(
    ("claims", "received", "before", "starts"),
    [
        pytest.param(f"{OFFSET}@{LATEST}", 0, ":", True, id="the same data"),
        pytest.param(f"{OFFSET + 900}@{LATEST},7@{EARLIER}", 0, ":", False, id="rolled back"),
        pytest.param(f"7@{UNSEEN}", 0, ":", False, id="rolled back to an earlier run"),
        pytest.param(f"{OFFSET + 900}@{EARLIER}", 0, ":", True, id="the node has run again without it"),
        pytest.param(f"{OFFSET + 900}@{LATEST}", 0, f"continues={LATEST}", True, id="the node has stopped cleanly"),
        pytest.param(f"{OFFSET + 900}@{LATEST}", 50, ":", True, id="a sync has begun to replace its data"),
        pytest.param(EARLIER, 0, ":", True, id="a former primary"),
    ],
)
def test_a_primary_starts_unless_a_restarted_replica_may_be_newer(node, claims, received, before, starts) -> None:
    node.restarted(claims, received=received)
    assert node.starts(before) is starts


def test_a_replica_in_sync_ends_the_doubt_about_a_restarted_one(node) -> None:
    node.restarted(f"7@{UNSEEN}")
    node.replica(THIRD)
    assert node.starts()


@pytest.mark.parametrize(
    ("topology", "history", "loading", "first_sent"),
    [
        ("sentinel", LATEST, 0, f"sent to {THIRD}: CONFIG SET replica-priority 100"),
        ("cluster", LATEST, 0, f"sent to {THIRD}: CLUSTER FAILOVER FORCE"),
        ("replication", LATEST, 0, f"sent to {SECOND}: MULTI REPLICAOF {THIRD} 6379"),
        ("sentinel", LATEST, 1, None),
        ("sentinel", UNSEEN, 0, None),
        ("replication", UNSEEN, 0, None),
    ],
)
def test_the_best_restarted_replica_is_promoted_if_it_is_proven_to_be_newer(node, topology, history, loading, first_sent) -> None:
    node.write("data/nodes.conf", f"{'f' * 40} {ME}:6379@16379 myself,master - 0 0 1 connected 0-5460\n")
    node.restarted(f"{OFFSET + 900}@{history}", SECOND, loading=loading)
    node.restarted(f"{OFFSET + 1000}@{history}", THIRD, loading=loading)
    lines = node.run(f"TOPOLOGY={topology}; yield").stdout.splitlines()
    assert next((line.strip() for line in lines if line.startswith("sent")), None) == first_sent


def test_a_log_that_was_switched_off_by_hand_is_older_than_a_replica(node) -> None:
    node.write(f"data/histories/{LATEST}", f"0 {OFFSET} {OFFSET} 0\n")
    node.replica()
    assert not node.starts()


NAMED = """
SENTINELS='s1 s2 s3' SENTINEL_PORT=26379 SERVICE=main
is_standby() { false; }
write_server_conf() { echo "starts after $clock s"; }
now_ms() { echo $((clock * 1000)); }
"""


def name_as_primary(node: Node, address: str) -> None:
    for sentinel in ("s1", "s2"):
        node.write(f"{sentinel}.SENTINEL.get-master-addr-by-name", f"{address}\n6379\n")


@pytest.mark.parametrize("role_file", ["", f"replicaof {SECOND} 6379\n"], ids=["blank", "rolled back"])
def test_a_named_primary_that_would_start_as_a_replica_waits_for_its_successor(node, role_file: str) -> None:
    node.write("data/server.conf", role_file)
    node.replica()
    name_as_primary(node, ME)
    assert f"starts after {BOUND_SECONDS} s" in node.run(f"{NAMED}settle_role").stdout, "without a failover"
    assert "starts after 1 s" in node.run(f'{NAMED}is_replaced() {{ [ "$clock" -ge 1 ]; }}; settle_role').stdout


@pytest.mark.parametrize(("named", "down_seconds", "third"), [(THIRD, 1, ""), (ME, -1, ""), (ME, 1, "role:master\r\n")])
def test_a_blank_node_does_not_wait_for_a_failover_that_is_not_due(node, named: str, down_seconds: int, third: str) -> None:
    node.write("data/server.conf", "")
    node.replica(down_seconds=down_seconds)
    node.write(f"{THIRD}.INFO.persistence", third)
    name_as_primary(node, named)
    assert node.run(f"{NAMED}settle_role").stdout.endswith("starts after 0 s\n")


def test_files_of_unknown_age_are_served(node) -> None:
    node.replica(history=UNSEEN)
    assert node.starts("rm -r data/histories")


@pytest.mark.parametrize(
    ("damage", "third", "starts"),
    [
        ("rm -r data/appendonlydir", {"keys": 0}, True),
        ("rm -r data/appendonlydir", {"down_seconds": -1}, False),
        ("rm -r data/appendonlydir", {"of": "127.0.0.1"}, False),
        ("rm -r data/appendonlydir", None, False),
        ("rm -r data/appendonlydir; echo appendonly no | tee declared.conf > data/server.conf", None, True),
        ("rm data/appendonlydir/*.manifest", {"keys": 0}, False),
        ("rm -r data/appendonlydir; touch data/fenced", {}, True),
    ],
    ids=["no copy", "a restarted copy", "a copy without a role", "a silent copy", "a cache", "parts are left", "a restore"],
)
def test_a_primary_without_files_waits_while_a_copy_may_exist(node, damage: str, third, starts: bool) -> None:
    node.replica(keys=0)
    if third is not None:
        node.replica(THIRD, **third)
    assert node.starts(damage) is starts


def test_a_node_that_waits_names_the_ways_out_and_obeys_a_person(node) -> None:
    node.replica(history=UNSEEN)
    last = node.run("yield").stdout.splitlines()[-1].replace(str(node.folder), "")
    assert "`redis-topologies switchover --stack shop --accept-loss`" in last
    assert last.endswith("create /data/start-anyway to give that data up")
    read_waiting = READ_WAITING.replace("/tmp/node/", "")  # noqa: S108 - in the container
    assert node.run(read_waiting).stdout == "waiting yes\n"
    assert node.starts("touch data/start-anyway")
    assert node.run(read_waiting).stdout == "waiting no\n"
    assert not node.starts(), "the consent is for one start"


@pytest.mark.parametrize(("offset", "is_promoted"), [(OFFSET, True), (OFFSET - 1, False)])
def test_plain_replication_promotes_a_replica_only_if_it_has_all_that_the_snapshot_can_have(node, offset, is_promoted) -> None:
    node.write("data/server.conf", "appendonly no\n")
    node.write("data/dump.rdb", "x")
    node.replica(SECOND, offset - 5)
    node.replica(THIRD, offset)
    result = node.run("TOPOLOGY=replication RESTART=never; yield")
    sent = list(dict.fromkeys(line for line in result.stdout.splitlines() if line.startswith("sent")))
    assert sent == [f"sent to {SECOND}: MULTI REPLICAOF {THIRD} 6379", f"sent to {THIRD}: MULTI REPLICAOF NO ONE"] * is_promoted


FORMER, BLANK = "f" * 40, "0" * 40
BLANK_LINE = f"{BLANK} {ME}:6379@16379 myself,master - 0 0 0 connected"
OTHER_LINE = f"{'3' * 40} {THIRD}:6379@16379 master - 0 0 2 connected 5461-16383\n"


def blank_node_sends(node, own: str, assigned: int = 0) -> list[str]:
    node.write("127.0.0.1.CONFIG.GET", f"{SYNC_DELAY}\n{NEVER_SECONDS}\n")
    node.write("127.0.0.1.CLUSTER.NODES", own)
    node.write("127.0.0.1.CLUSTER.INFO", f"cluster_slots_assigned:{assigned}\r\n")
    result = node.run("TOPOLOGY=cluster; allow_copies() { echo sent copies; }; withhold_copies")
    return list(dict.fromkeys(line.strip() for line in result.stdout.splitlines() if line.startswith("sent")))


@pytest.mark.parametrize(
    ("own", "assigned", "serves"),
    [
        (f"{BLANK_LINE}\n", 0, False),
        (f"{BLANK_LINE} 0-16383\n", 16384, False),  # claimed for keys that it found
        (f"{BLANK_LINE}\n{OTHER_LINE}", 10923, False),
        (f"{BLANK_LINE}\n{OTHER_LINE}", 16384, True),
        (f"{BLANK_LINE} 0-5460\n{OTHER_LINE}", 0, True),
        (f"{BLANK_LINE.replace('master', 'slave')}\n{OTHER_LINE}", 0, True),
    ],
)
def test_a_blank_cluster_node_serves_copies_once_it_has_a_place(node, own: str, assigned: int, serves: bool) -> None:
    assert blank_node_sends(node, own, assigned) == ["sent copies"] * serves


@pytest.mark.parametrize(
    ("down_seconds", "is_sibling_silent", "ways"), [(1, False, ["FORCE", "TAKEOVER"]), (1, True, ["FORCE"]), (-1, False, [])]
)
def test_a_blank_cluster_node_has_the_best_replica_of_its_predecessor_promoted(
    node, down_seconds, is_sibling_silent, ways
) -> None:
    node.write("127.0.0.1.INFO.replication", f"slave0:ip={SECOND},port=6379,state=wait_bgsave\r\n")
    node.write(
        f"{SECOND}.CLUSTER.NODES",
        f"{FORMER} :0@0 master,noaddr - 0 0 1 disconnected 0-5460\n"
        f"{'2' * 40} {SECOND}:6379@16379 myself,slave {FORMER} 0 0 1 connected\n"
        f"{'3' * 40} {THIRD}:6379@16379,name.local slave {FORMER} 0 0 1 connected\n",
    )
    node.replica(SECOND, down_seconds=down_seconds)
    if not is_sibling_silent:
        node.replica(THIRD, OFFSET - 1, down_seconds=down_seconds)
    sent = blank_node_sends(node, f"{BLANK_LINE}\n{OTHER_LINE}", 16384)
    assert sent == [f"sent to {SECOND}: CLUSTER FAILOVER {way}" for way in ways]


def test_the_delay_of_a_blank_node_is_no_drift_that_an_update_would_remove() -> None:
    assert differing({SYNC_DELAY: "0"}, {SYNC_DELAY: NEVER_SECONDS}) == {}
    assert differing({SYNC_DELAY: "0"}, {SYNC_DELAY: "5"}) == {SYNC_DELAY: "0"}


@pytest.mark.parametrize(("assigned", "starts"), [(0, False), (10923, False), (16384, True)])
def test_only_a_peer_that_knows_all_slots_can_tell_that_this_node_has_none(node, assigned, starts) -> None:
    node.write("data/nodes.conf", f"{FORMER} {ME}:6379@16379 myself,master - 0 0 1 connected 0-5460\n")
    node.replica(SECOND, 2 * OFFSET)
    node.write(f"{THIRD}.CLUSTER.NODES", f"{FORMER} {ME}:6379@16379 master - 0 0 0 disconnected\n")
    node.write(f"{THIRD}.CLUSTER.INFO", f"cluster_slots_assigned:{assigned}\r\n")
    assert node.starts("TOPOLOGY=cluster") == starts


@pytest.mark.parametrize(("assigned", "is_set_aside"), [(10923, False), (16384, True)])
def test_files_without_an_identity_are_set_aside_only_if_others_serve_all_slots(node, assigned, is_set_aside) -> None:
    owners = ((SECOND, "0-5460"), (THIRD, f"5461-{assigned - 1}"))
    node.write(
        f"{THIRD}.CLUSTER.NODES", "".join(f"id {ip}:6379@16379 master - 0 0 1 connected {slots}\n" for ip, slots in owners)
    )
    node.write(f"{THIRD}.CLUSTER.INFO", f"cluster_slots_assigned:{assigned}\r\n")
    node.run("is_pin_current() { :; }; keep_pinned_files() { :; }; keep_nameless_files")
    assert (node.folder / "data/appendonlydir").exists() != is_set_aside
