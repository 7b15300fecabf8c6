"""What a node of a standby sends to its server in one round, and which data it keeps (standby.sh), run in real shells."""

import subprocess

import pytest

from tests.unit.node.test_standby_choice import DOWN, NEW, primary, replica, restarted
from topologies.paths import NODE_SCRIPTS

STUBS = """
say() { :; }; sleep() { :; }; now_ms() { echo 5; }
field() { sed -n "s/^$1://p"; }
date() { if [ "$1" = +%s ]; then echo 1000; else echo TIME; fi; }
mv() { command mv "$@" && if [ "$2" = "$SITE/state" ]; then exit; fi; } # one round
next_reply() { cat "$1"; [ ! -e "$1.next" ] || command mv "$1.next" "$1"; }
ask_other_site() { next_reply "$1"; }
ask() {
    case $4 in
        ROLE) printf '\\n\\n\\n%s\\n' "$(head -n 1 states)"; sed -i 1d states ;;
        *) if [ -e linked ]; then cat linked; else cat self; fi ;;
    esac
}
me() {
    case $* in
        'REPLICAOF 127.0.0.1 1') echo park ;;
        REPLICAOF*) echo "follow-$2:$3"; [ ! -e after-link ] || cp after-link linked ;;
        *'masteruser backup'*) echo login; cat > /dev/null ;;
        *'masteruser nobody'*) echo logout ;;
        BGSAVE) echo save; echo data > dump.rdb ;;
    esac >> sent
    case $* in
        BGSAVE) echo started ;;
        INFO*) printf 'rdb_bgsave_in_progress:0\\nrdb_last_bgsave_status:%s\\n' "$SAVE_STATUS" ;;
        *replica-priority*) echo "$4" > priority ;;
        *) echo OK ;;
    esac
}
"""
HIDDEN, WITH_LOG = {"replica_announced": 0}, {"aof_enabled": 1}
CONNECTS, FAILS = "park login follow-site:1 logout", "park login follow-site:1 logout park"


def as_info(fields):
    return "".join(f"{name}:{value}\r\n" for name, value in fields.items())


def run_round(folder, own, source, state="wait - one 500 970 970", files=None, save_status="ok"):
    """Returns what the node has sent after its first logout. `files` replace or add replies and files of the volume."""
    (folder / "site").mkdir()
    (folder / "answers").mkdir()
    defaults = {"self": as_info(own | HIDDEN), "site:1": as_info(source), "states": "sync\n", "site/state": f"{state}\n"}
    defaults |= {"site/link": "SOURCE_NODES=site:1 SOURCE_PASSWORD=secret", "declared.conf": ""}
    for name, text in (defaults | (files or {})).items():
        (folder / name).write_text(text)
    functions = (NODE_SCRIPTS / "standby.sh").read_text().partition("umask 077")[2].partition("\ncase $")[0]
    script = f"""DATA=. shared=. PORT=0 STACK=shop SAVE_STATUS={save_status}; . "$0/standby_choice.sh"
        {functions}{STUBS}ANSWERS=answers; follow"""
    done = subprocess.run(
        ["sh", "-uc", script, NODE_SCRIPTS], cwd=folder, capture_output=True, text=True, check=False, timeout=60
    )
    assert done.stderr == ""
    first, *sent = (folder / "sent").read_text().split()
    assert first == "logout", "an earlier run may have ended with the login"
    return " ".join(sent)


def saved_state(folder):
    return (folder / "site/state").read_text().split()


def data_files(folder):
    return {str(path.relative_to(folder)) for pattern in ("**/*.rdb", "kept/*/verdict") for path in folder.glob(pattern)}


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"states": "connecting\nhandshake\nsync\n"}, CONNECTS),
        ({"states": "connect\nsync\n"}, FAILS),
        ({"states": "handshake\nconnecting\nsync\n"}, FAILS),
        ({"states": "connect\n", "site:1.next": as_info(primary(run_id="restarted"))}, "park login logout park"),
        ({"states": "connect\n", "site:1.next": ""}, "park login logout park"),
    ],
    ids=["connected", "refused", "a second attempt", "the target has restarted", "the target has died"],
)
def test_a_node_has_the_login_for_one_attempt_at_the_server_that_was_checked(tmp_path, files, expected):
    assert run_round(tmp_path, DOWN | WITH_LOG, primary(), files=files) == expected


KEPT, HELD = "kept/TIME/dump.rdb", "site/held.rdb"
ROUNDS = {
    # name: this node, the source, further files, then what it sends, "DECISION JUDGED", and its data files
    "in sync": (replica(1), primary(), {}, "", "stay -", set()),
    "the source is silent": (DOWN, {}, {}, "park", "wait -", set()),
    "it follows nobody already": (DOWN | {"master_host": "127.0.0.1", "master_port": 1}, {}, {}, "", "wait -", set()),
    "a newer engine": (DOWN, primary(redis_version="9.0.0"), {}, "park", "newer -", set()),
    "older data": (DOWN, primary(keys=1, **NEW), {}, "park", "older older", set()),
    "older data is accepted": (DOWN, primary(keys=1, **NEW), {"site/accept": ""}, "park save", "keep kept:process", {KEPT}),
    "another history": (DOWN, primary(**NEW), {}, "park save", "keep kept:process", {KEPT}),
    "another history after a clean stop": (
        DOWN,
        primary(**restarted("clean-100-4969")),
        {},
        "park save",
        "keep kept:process",
        {KEPT, "kept/TIME/verdict"},
    ),
    "a node with save points keeps its snapshot": (
        DOWN,
        primary(**NEW),
        {"declared.conf": "save 60 1\n"},
        "park save",
        "keep kept:process",
        {KEPT, "dump.rdb"},
    ),
    "a log needs no snapshot": (DOWN | WITH_LOG, primary(), {}, CONNECTS, "connect -", set()),
    "no keys need no snapshot": (replica(link="down", keys=0), primary(), {}, CONNECTS, "connect -", set()),
    "the link is not up yet": (DOWN, primary(), {}, f"park save {CONNECTS}", "connect -", {HELD}),
    "the link brings the history that was checked": (
        DOWN,
        primary(),
        {"after-link": as_info(replica(1) | HIDDEN)},
        f"park save {CONNECTS}",
        "connect -",
        set(),
    ),
    "the link brings another history": (
        DOWN,
        primary(),
        {"after-link": as_info(replica(1, **NEW) | HIDDEN)},
        f"park save {CONNECTS}",
        "connect -",
        {KEPT},
    ),
    "an earlier run has ended during an attempt": (replica(1), primary(), {HELD: "data"}, "", "stay -", {KEPT}),
}


@pytest.mark.parametrize("case", ROUNDS)
def test_one_round(tmp_path, case):
    own, source, files, sent, decision, expected_files = ROUNDS[case]
    assert run_round(tmp_path, own, source, files=files) == sent
    assert saved_state(tmp_path)[:2] == decision.split()
    assert data_files(tmp_path) == expected_files
    assert (tmp_path / "histories/one.covered").exists() == decision.startswith("keep")


@pytest.mark.parametrize("source", [primary(), primary(**NEW)], ids=["the same history", "another history"])
def test_a_node_that_cannot_save_its_data_does_not_connect(tmp_path, source):
    assert run_round(tmp_path, DOWN, source, save_status="err") == "park save"
    assert saved_state(tmp_path)[:2] == ["unsaved", "-"]


@pytest.mark.parametrize(
    ("own", "before", "after", "priority"),
    [
        (replica(1), "stay older one 400 970 970", "stay - one 500 1000 1000", "1"),
        (replica(1, offset=450, master_last_io_seconds_ago=2), "stay - one 400 970 970", "stay - one 450 970 998", "31"),
        (replica(1, offset=450, slave_priority=7), "torn", "stay - one 450 0 1000", "0"),
    ],
    ids=["in sync", "behind", "never in sync"],
)
def test_the_priority_is_the_lag_plus_one(tmp_path, own, before, after, priority):
    run_round(tmp_path, own, primary(), files={"site/state": before if before == "torn" else f"{before}\n"})
    assert saved_state(tmp_path) == after.split()
    assert (tmp_path / "priority").read_text().strip() == priority
