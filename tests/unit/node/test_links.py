"""When a primary gives way to a successor, and when a node takes its host for forgotten (links.sh, forgotten.sh)."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

PRELUDE = """
scripts=$0 config=. PATH=$PATH:$PWD
. "$0/load.sh"
DATA=. EVENTS=events INCIDENT=incident RUN=. REDIALLING=redialling FORGOTTEN=forgotten LAST_VERDICT=verdict
NODE=node-1 STACK=shop KIND=sentinel TOPOLOGY=sentinel ADDRESS=me PORT=1 LINK_PORT=1 SENTINELS='s1 s2 s3' FAILOVER_BOUND_SECONDS=9
HOST=a HOSTS=a,b,c OTHERS='peer@b:1 @c:1' history=ours primary_seconds=100 link_primary=peer server=$$
sleep() { [ "$1" != 0.1 ] || exit; }
kill() { echo stopped; }
say() { :; }
await() { :; }
sentinel_views() { printf '%s\\n' $VIEWS; }
set_role() { $2 "$1" && echo "follow $3" && echo slave > 127.0.0.1_ROLE && rm 127.0.0.1_INFO; }
ask() { # replies are in files named after the node and the command
    case "$4 ${5:-}" in 'CLIENT '* | 'CONFIG SET') shift 3 && echo "$*" >&3 && echo OK ;; *) cat "$2_$4" 2>/dev/null ;; esac
}
exec 3>&1
"""
PRIMARY = {"complete_start": "finished", "127.0.0.1_INFO": "role:master master_replid:ours", "peer_ROLE": "master"}
SUCCESSOR = {"peer_INFO": "role:master master_replid:new master_replid2:ours"}
RIVAL = {"peer_INFO": "role:master master_replid:new master_replid2:other", "peer_CONFIG": "min-replicas-to-write\n0"}
PAUSE, FOLLOW = "CLIENT PAUSE 4000 WRITE", "follow peer 1"


@pytest.fixture
def shell(tmp_path):
    (tmp_path / "redis-cli").touch(mode=0o755)

    def run(script: str, files: dict[str, str]) -> list[str]:
        for name, text in files.items():
            (tmp_path / name).write_text(text + "\n")
        command = ["sh", "-uc", PRELUDE + script, NODE_SCRIPTS]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.stderr == ""
        return list(dict.fromkeys(done.stdout.splitlines()))

    return run


YIELDS = {
    "replaced": ("VIEWS='peer peer peer'", SUCCESSOR, [PAUSE, FOLLOW, "CLIENT UNPAUSE"]),
    "one sentinel is silent": ("VIEWS='peer peer'", SUCCESSOR, [PAUSE, FOLLOW, "CLIENT UNPAUSE"]),
    "promoted, but not announced": ("VIEWS='seen busy seen'", SUCCESSOR, [PAUSE]),
    "announced to one": ("VIEWS='seen peer seen'", SUCCESSOR, [PAUSE]),
    "promoted by hand": ("VIEWS='seen seen seen'", SUCCESSOR, []),
    "no sentinel answers": ("VIEWS=''", SUCCESSOR, []),
    "an election without a promotion": ("VIEWS='busy busy busy'", {"peer_INFO": "role:slave master_replid2:ours"}, []),
    "the successor is silent": ("VIEWS='peer peer peer'", {}, []),
    "replaced twice": ("VIEWS='peer peer seen'", RIVAL, [PAUSE, FOLLOW, "CLIENT UNPAUSE"]),
    "one sentinel is outdated": ("VIEWS='peer seen seen'", RIVAL, []),
    "just promoted itself": ("VIEWS='peer peer peer' primary_seconds=2", RIVAL, []),
    "the rival is unconfirmed": ("VIEWS='peer peer peer'", {**RIVAL, "peer_CONFIG": "min-replicas-to-write\n1000000"}, []),
    "it has a new history since the sample": ("VIEWS='peer peer peer' history=older", RIVAL, []),
    "the successor has stepped down": ("VIEWS='peer peer peer'", {**RIVAL, "peer_ROLE": "slave\nme"}, []),
    "it is stopping": ("VIEWS='peer peer peer'", {**SUCCESSOR, "watcher": "finished"}, [PAUSE]),
    "it is being restored": ("VIEWS='peer peer peer'", {**SUCCESSOR, "fenced": "backup"}, []),
}


@pytest.mark.parametrize("case", YIELDS)
def test_a_primary_gives_way_only_to_a_node_that_the_sentinels_have_promoted(shell, case):
    variables, files, expected = YIELDS[case]
    assert shell(f"{variables}; yield_to peer $history $primary_seconds", PRIMARY | files) == expected


DIALLING = {"127.0.0.1_ROLE": "slave\npeer\n1\nconnecting", "127.0.0.1_CONFIG": "repl-timeout\n90"}


@pytest.mark.parametrize(
    ("files", "timeouts"),
    [
        ({**DIALLING, "peer_ROLE": "master"}, ["1", "90"]),
        (DIALLING, []),
        ({**DIALLING, "peer_ROLE": "master", "127.0.0.1_ROLE": "slave\npeer\n1\nsync"}, []),
        ({"redialling": "60"}, ["60"]),
    ],
    ids=["the primary is back", "it is still away", "a full sync runs", "the job was killed"],
)
def test_the_timeout_is_lowered_only_for_a_moment(shell, tmp_path, files, timeouts):
    assert shell("redial_primary", files) == [f"CONFIG SET repl-timeout {seconds}" for seconds in timeouts]
    assert not (tmp_path / "redialling").exists()


def title(hosts: str, stack: str = "shop") -> str:
    return f"{{title}} redis-topologies:{stack}/node-2 hosts:{hosts} continues:id"


@pytest.mark.parametrize(
    ("variables", "files", "stops"),
    [
        ("", {"b:1_CONFIG": title("b,c")}, True),
        ("", {"c:1_CONFIG": title("b,c,d,aa")}, True),
        ("", {}, False),
        ("", {"b:1_CONFIG": title("a,b,c")}, False),
        ("", {"b:1_CONFIG": title("b,c"), "c:1_CONFIG": title("a,b,c")}, False),
        ("", {"b:1_CONFIG": title("b,c"), "peer_PING": "PONG"}, False),
        ("", {"b:1_CONFIG": title("b,c"), "peer_PING": "PONG", "c:1_PING": "PONG"}, True),
        ("HOSTS=b,c;", {"b:1_CONFIG": title("b,c")}, False),
        ("", {"b:1_CONFIG": title("b,c", "shop-2")}, False),
        ("", {"b:1_CONFIG": "{title} redis-topologies:shop/node-2"}, False),
    ],
    ids=[
        "forgotten", "its replacement says so", "still cut off", "only the stack's network is broken", "the others disagree",
        "a new host that the others do not know yet", "some packets get through",
        "being drained", "another stack", "an earlier release",
    ],
)  # fmt: skip
def test_a_node_stops_only_if_the_others_no_longer_count_its_host(shell, tmp_path, variables, files, stops):
    assert shell(f"{variables} stop_if_forgotten", files) == ["stopped"] * stops
    assert (tmp_path / "forgotten").exists() == stops


def test_a_forgotten_sentinel_stops_although_its_quorum_has_come_back(shell):
    link_returns = f"sleep() {{ [ $1 = 1 ] || exit; echo OK > 127.0.0.1_SENTINEL; echo '{title('b,c')}' > b:1_CONFIG; }};"
    files = {"node.env": "SERVICE=main", "127.0.0.1_SENTINEL": "NOQUORUM"}
    assert shell(link_returns + "alive() { :; }; watch_quorum", files) == ["stopped"]


def test_a_forgotten_node_starts_again_only_with_a_new_configuration(shell, tmp_path):
    start = "sleep() { echo waits && exit; }; stay_down_if_forgotten; echo starts"
    assert shell(start, {"node.env": "", "forgotten": "", "verdict": "covered"}) == ["waits"]
    later = "stat() { case $3 in */node.env) echo 2 ;; *) echo 1 ;; esac; };"
    assert shell(later + start, {}) == ["starts"]
    assert not any((tmp_path / name).exists() for name in ("forgotten", "verdict"))


def test_the_title_follows_the_hosts_and_keeps_other_marks(shell):
    files = {"127.0.0.1_CONFIG": f"{title('a,b,c')} stopping"}
    assert shell("review_hosts; HOSTS=b,c; review_hosts", files) == [f"CONFIG SET proc-title-template {title('b,c')} stopping"]


FORGOTTEN_DATA_NODE = """KIND=data; last_append_only() { echo $AOF; }; declared_persistence() { echo $PERSISTENT; }
learn_reach() { echo "asks" $2 "for $1" >&3; }; verdict_on() { echo "lacking 5"; }
"""
STOPS_WRITES, JUDGES = ["CLIENT PAUSE 86400000 WRITE", "CONFIG SET shutdown-timeout 0"], ["asks b:1 c:1 for ours"]


@pytest.mark.parametrize(
    ("variables", "saved", "steps", "verdict"),
    [
        ("AOF=yes PERSISTENT=yes", "ERR", JUDGES, "lacking 5\n"),
        ("AOF=no PERSISTENT=no", "ERR", JUDGES, "lacking 5\n"),
        ("AOF=no PERSISTENT=yes", "OK", JUDGES, "lacking 5\n"),
        ("AOF=no PERSISTENT=yes", "ERR", [], ""),
    ],
    ids=["a log", "a cache", "a snapshot", "the snapshot fails"],
)
def test_a_forgotten_data_node_pauses_writes_and_judges_its_files(shell, tmp_path, variables, saved, steps, verdict):
    files = {"b:1_CONFIG": title("b,c"), "127.0.0.1_INFO": "master_replid:ours", "127.0.0.1_SAVE": saved}
    assert shell(f"{FORGOTTEN_DATA_NODE}{variables}; stop_if_forgotten", files) == [*STOPS_WRITES, *steps, "stopped"]
    assert (tmp_path / "verdict").read_text() == verdict


@pytest.mark.parametrize(("hosts", "shown", "seconds"), [("a,b,c", "a,b,c", "10"), ("b,c", "b,c", "10"), ("a,b,c", None, "1")])
def test_a_node_asks_again_soon_only_while_nobody_answers(shell, hosts, shown, seconds):
    files = {"b:1_CONFIG": title(shown)} if shown else {}
    assert shell(f"sleep() {{ echo $1; }}; HOSTS={hosts}; stop_if_forgotten", files) == [seconds]


def test_a_sentinel_drops_only_the_peer_at_its_own_address(shell):
    peers = {"127.0.0.1_SENTINEL": "ip\nother\nrunid\nreal\nip\nme\nrunid\nformer"}
    script = 'SERVICE=main; me() { [ $1 = SENTINEL ] || echo "$*" >&3; ask admin 127.0.0.1 1 "$@"; }; drop_predecessor'
    assert shell(script, peers) == ["PUBLISH __sentinel__:hello me,-1,former,0,main,127.0.0.1,1,0"]
