"""When a primary that came back accepts writes (topologies/node/confirm.sh), run in a real shell."""

import os
import subprocess
from pathlib import Path

import pytest

from topologies.paths import NODE_SCRIPTS

CONFIRM = NODE_SCRIPTS / "confirm.sh"
SENTINELS = "10.0.0.21 10.0.0.22 10.0.0.23"
PEERS = "10.0.0.12 10.0.0.13"
BOUND_SECONDS = 9
PRELUDE = """
scripts=${0%/*} data=${DATA:-}
command() { echo client; } # nothing is looked for on this machine
. "$scripts/common.sh"; . "$scripts/role.sh"; . "$scripts/promotion.sh"; . "$0"
DATA=$data
"""


def shell(script: str, *arguments: str, **environment: str) -> str:
    env = {**os.environ, "SENTINELS": SENTINELS, "PEERS": PEERS, "FAILOVER_BOUND_SECONDS": str(BOUND_SECONDS), **environment}
    command = ["sh", "-uc", PRELUDE + script, str(CONFIRM), *arguments]
    return subprocess.run(command, env=env, capture_output=True, text=True, check=True).stdout.strip()


def verdict_of(function: str, views: str, waited_seconds: int) -> str:
    verdict, _, reason = shell(f'{function} "$@"', views.replace(" ", "\n"), str(waited_seconds)).partition(": ")
    assert reason
    return verdict


@pytest.mark.parametrize(
    ("views", "waited_seconds", "decision"),
    [
        ("seen seen seen", 0, "accept"),
        ("seen seen", 0, "accept"),  # the third is silent
        ("seen", 0, "wait"),
        ("seen", BOUND_SECONDS, "accept alone"),
        ("", 0, "wait"),
        ("", BOUND_SECONDS - 1, "wait"),
        ("", BOUND_SECONDS, "accept alone"),  # nobody is there who could replace it
        ("seen seen unseen", 0, "wait"),  # with a quorum of 1 the third could begin a failover by itself
        ("seen unseen unseen", BOUND_SECONDS, "accept"),
        ("seen seen busy", 0, "wait"),
        ("seen seen busy", 10 * BOUND_SECONDS, "wait"),
        ("seen seen 10.0.0.12", 0, "wait"),  # the one that led the failover, or one that slept for long
        ("seen seen 10.0.0.12", BOUND_SECONDS, "accept"),
        ("seen 10.0.0.12 10.0.0.12", 0, "follow 10.0.0.12"),
        ("10.0.0.12 10.0.0.12", 0, "follow 10.0.0.12"),
        ("10.0.0.12 10.0.0.12 busy", 0, "wait"),
        ("seen 10.0.0.12 10.0.0.13", 0, "wait"),
    ],
)
def test_a_primary_accepts_writes_when_all_sentinels_that_answer_have_seen_it_back(
    views: str, waited_seconds: int, decision: str
) -> None:
    assert verdict_of("decide_by_sentinels", views, waited_seconds) == decision


ME, OTHER = "10.0.0.11", "10.0.0.12"
AGE_MS = 700
VIEW = 'ask() { printf "%s" "$ANSWER"; }; ADDRESS=10.0.0.11 SENTINEL_PORT=26379 SERVICE=main sentinel_view 10.0.0.21 "$1"'


@pytest.mark.parametrize(
    ("ip", "flags", "unanswered_ms", "answered_ms", "view"),
    [
        (ME, "master", 0, 120, "seen"),
        (ME, "master", 0, AGE_MS, "unseen"),  # by the server that was there before
        (ME, "master", 30, 120, "unseen"),  # a sentinel that has just started counts from its own start
        (ME, "master,disconnected", 0, 120, "unseen"),
        (ME, "s_down,master", 0, 120, "unseen"),
        (ME, "s_down,o_down,master,disconnected", 2000, 4000, "unseen"),
        (ME, "s_down,o_down,master,failover_in_progress", 2000, 4000, "busy"),
        (ME, "master,failover_in_progress", 0, 120, "busy"),
        (OTHER, "master", 0, 120, OTHER),
    ],
)
def test_a_sentinel_is_asked_whether_it_has_seen_the_new_server(
    ip: str, flags: str, unanswered_ms: int, answered_ms: int, view: str
) -> None:
    fields = {
        "name": "main", "ip": ip, "port": "6379", "runid": "", "flags": flags, "link-pending-commands": "0",
        "last-ping-sent": str(unanswered_ms), "last-ok-ping-reply": str(answered_ms), "last-ping-reply": "5",
    }  # fmt: skip
    answer = "".join(f"{name}\n{value}\n" for name, value in fields.items())
    assert shell(VIEW, str(AGE_MS), ANSWER=answer) == view


@pytest.mark.parametrize("answer", ["", "ERR No such master with that name\n\n"])
def test_a_sentinel_that_does_not_answer_or_does_not_know_the_service_says_nothing(answer: str) -> None:
    assert shell(VIEW, str(AGE_MS), ANSWER=answer) == ""


@pytest.mark.parametrize(
    ("views", "waited_seconds", "decision"),
    [
        ("mine mine", 0, "accept"),
        ("mine", 0, "accept"),  # the other is silent
        ("blank blank", 0, "accept"),  # they have lost their volumes
        ("mine unsure", 0, "accept"),  # the other hears of it, and follows
        ("mine other", 0, "accept"),  # the other follows the one that follows this node
        ("", 0, "wait"),
        ("blank", 4, "wait"),
        ("", 5, "accept alone"),
        ("primary:10.0.0.12 other", 0, "follow 10.0.0.12"),
        ("primary:10.0.0.12", 0, "follow 10.0.0.12"),
        ("primary:10.0.0.12 unsure", 0, "follow 10.0.0.12"),
        ("primary:10.0.0.12 mine", 5, "wait"),  # which of the two primaries was promoted last?
        ("other", 5, "wait"),  # the one that was promoted is silent
        ("other unsure", 5, "wait"),  # the one that the other follows accepts writes, and then this one follows it
        ("unsure", 3600, "wait"),  # two primaries, and nobody to tell which of them was promoted last
    ],
)
def test_a_primary_in_plain_replication_accepts_writes_when_no_peer_knows_of_another(
    views: str, waited_seconds: int, decision: str
) -> None:
    assert verdict_of("decide_by_peers", views, waited_seconds) == decision


TITLE = "{title} {listen-addr} {server-mode} redis-topologies:shop/node-2"


@pytest.mark.parametrize(
    ("role", "minimum", "title", "view"),
    [
        (f"slave {ME} 6379 connected 14", "0", TITLE, "mine"),
        (f"slave {ME}1 6379 connected 14", "0", TITLE, "other"),
        ("slave 127.0.0.1 1 connect -1", "0", TITLE, "blank"),
        ("master 14", "0", TITLE, f"primary:{OTHER}"),
        ("master 14", "1000000", TITLE, "unsure"),
        ("master 14", "0", TITLE + " alone", "unsure"),
        ("master 14", "0", TITLE + " stopping", f"primary:{OTHER}"),
        ("master 14", "", "", ""),  # it stopped between two questions
        ("", "0", TITLE, ""),
    ],
)
def test_a_peer_is_asked_what_it_is(role: str, minimum: str, title: str, view: str) -> None:
    ask = """ask() { case $4 in ROLE) printf '%s\n' $ROLE ;; CONFIG) printf "$CONFIG" ;; esac; }; """
    config = f"min-replicas-to-write\n{minimum}\nproc-title-template\n{title}\n" if title else ""
    assert shell(f'{ask} PORT=6379 ADDRESS={ME} peer_view "$1"', OTHER, ROLE=role, CONFIG=config) == view


@pytest.mark.parametrize(
    ("views", "waited_seconds", "decision"),
    [
        ("seen", 2, "accept"),
        ("seen failed", 2, "wait"),
        ("", 2, "wait"),
        ("seen failed", 2 * BOUND_SECONDS - 1, "wait"),
        ("seen failed", 2 * BOUND_SECONDS, "accept"),  # nobody votes for a replica any more
    ],
)
def test_a_primary_in_a_cluster_accepts_writes_when_nobody_takes_it_for_failed(
    views: str, waited_seconds: int, decision: str
) -> None:
    assert verdict_of("decide_by_members", views, waited_seconds) == decision


MY_ID, REPLICA_ID, PRIMARY_ID = "a1" * 20, "b2" * 20, "c3" * 20
AWAY = "- 0 0 1 connected"
OWN_NODES = f"""{MY_ID} {ME}:6379@16379 myself,master {AWAY} 0-5460
{REPLICA_ID} {OTHER}:6379@16379,replica.local slave {MY_ID} 0 0 1 connected
{PRIMARY_ID} 10.0.0.13:6379@16379 master {AWAY} 5461-16383
{"d4" * 20} 10.0.0.14:6379@16379 slave {PRIMARY_ID} 0 0 1 connected"""


@pytest.mark.parametrize(
    ("mine", "view"),
    [
        (f"master {AWAY} 0-5460", "seen"),
        (f"master,nofailover {AWAY} 0-5460", "seen"),
        (f"master,fail? {AWAY} 0-5460", "failed"),
        (f"master,fail {AWAY} 0-5460", "failed"),
        (f"master {AWAY}", "failed"),  # another node has its slots
        ("", ""),
    ],
)
def test_replicas_and_other_primaries_are_asked_whether_they_take_a_primary_for_failed(mine: str, view: str) -> None:
    theirs = f"{REPLICA_ID} {OTHER}:6379@16379 myself,slave {MY_ID} 0 0 1 connected\n" + (
        f"{MY_ID} {ME}:6379@16379 {mine}" if mine else ""
    )

    def views(own: str, peers: str = f"{PEERS} 10.0.0.14") -> list[str]:
        nodes = 'me() { echo "$OWN"; }; ask() { [ "$2" = 10.0.0.14 ] || echo "$THEIRS"; }; PORT=6379'
        return shell(f"{nodes}; member_views", OWN=own, THEIRS=theirs, PEERS=peers).split()

    assert views(OWN_NODES) == [view] * 2 * bool(view)
    assert views(OWN_NODES.replace("slave", "slave,fail?")) == [view] * bool(view)
    assert views(OWN_NODES, "10.9.0.12 10.9.0.13") == []  # the stack has another subnet now
    assert views("") == []


SYNC = """
alive() { [ -s "$ANSWERS" ]; }
sleep() { sed -i 1d "$ANSWERS"; }
field() { sed -n "s/^$1://p"; }
peer_view() { me INFO | field view; }
me() {
    case $1 in
        INFO) head -n 1 "$ANSWERS" | tr ' ' '\\n' ;;
        CONFIG) [ "$2" = GET ] && echo 0 || { echo "$4" >> "$SENT"; echo OK; } ;;
    esac
}
allow_promotion_when_synced
"""
STUBS = "yield_to_newer_copy() { :; }; withholding_lines() { :; }; write_ban_rules() { :; }; users_at_start() { echo $1; }; "
STUBS += 'in_present_subnet() { cat "$1"; }; say() { :; }; own_lines() { :; }; replace() { printf \'%s\\n\' "$2" > "$1"; }'
LINK = f"role:slave master_host:{OTHER} master_link_status"
NEVER, LOST = (f"{LINK}:down master_link_down_since_seconds:{seconds}" for seconds in (-1, 0))
CONFIRMED = f"view:primary:{OTHER}"


@pytest.mark.parametrize(
    ("polls", "is_allowed"),
    [
        ([NEVER, f"{NEVER} {CONFIRMED}"], False),
        ([NEVER, f"{LINK}:up {CONFIRMED}"], True),
        ([f"{NEVER} {CONFIRMED}", LOST], True),
        ([f"{NEVER} view:unsure", f"{LINK}:up view:unsure", f"{LOST} {CONFIRMED}"], False),
        (["role:master view:unsure", NEVER], False),
        (["role:master view:primary:127.0.0.1"], True),
    ],
)
def test_a_node_gets_its_declared_priority_once_it_is_in_sync_with_a_confirmed_primary(
    polls: list[str], is_allowed: bool, tmp_path: Path
) -> None:
    answers, sent = tmp_path / "answers", tmp_path / "sent"
    sent.touch()
    answers.write_text("\n".join(polls) + "\n")
    (tmp_path / "declared.conf").write_text("replica-priority 7\n")
    shell(SYNC, ANSWERS=str(answers), SENT=str(sent), TOPOLOGY="sentinel", shared=str(tmp_path), DATA=str(tmp_path))
    assert sent.read_text().split() == ["7"] * is_allowed


@pytest.mark.parametrize(("view", "followed"), [("", OTHER), ("unsure", OTHER), ("mine", "")])
def test_the_node_that_sentinels_name_is_not_followed_when_it_follows_this_one(view: str, followed: str) -> None:
    script = f"ask() {{ echo {OTHER}; }}; peer_view() {{ echo {view}; }}; majority_of_sentinels"
    assert shell(script, ADDRESS=ME, SENTINEL_PORT="26379", SERVICE="main") == followed


@pytest.mark.parametrize(
    ("topology", "has_data", "held"), [("sentinel", False, True), ("sentinel", True, True), ("replication", False, False)]
)
def test_under_sentinel_a_replica_starts_as_one_that_is_never_promoted(
    topology: str, has_data: bool, held: bool, tmp_path: Path
) -> None:
    (tmp_path / "declared.conf").write_text("appendonly yes\n")
    (tmp_path / "server.conf").write_text("replicaof 10.0.0.11 6379\nappendonly yes\n")
    if has_data:
        (tmp_path / "appendonlydir").mkdir()
        for name in ("appendonly.aof.1.incr.aof", "appendonly.aof.manifest"):
            (tmp_path / "appendonlydir" / name).write_text("x")
    values = {"DATA": str(tmp_path), "shared": str(tmp_path), "TOPOLOGY": topology, "RESTART": "at-once", "LINK_PORT": "6379"}
    shell(f"{STUBS}; settle_role", **values)
    assert ("replica-priority 0" in (tmp_path / "server.conf").read_text()) == held


@pytest.mark.parametrize(
    ("line", "restored", "held"),
    [
        ("myself,master - 0 0 1 connected 0-5460", False, True),
        ("myself,master - 0 0 1 connected 0-5460", True, False),  # all others were stopped, and start with it
        ("myself,master - 0 0 1 connected", False, False),
        (f"myself,slave {MY_ID} 0 0 1 connected", False, False),
        ("", False, False),
    ],
)
def test_in_a_cluster_a_primary_with_slots_starts_with_its_writes_refused(
    line: str, restored: bool, held: bool, tmp_path: Path
) -> None:
    (tmp_path / "declared.conf").write_text("appendonly yes\n")
    if line:
        (tmp_path / "nodes.conf").write_text(f"{MY_ID} {ME}:6379@16379 {line}\n")
    if restored:
        (tmp_path / "restored").touch()
    values = {"DATA": str(tmp_path), "shared": str(tmp_path), "TOPOLOGY": "cluster", "RESTART": "at-once", "LINK_PORT": "6379"}
    shell(f"{STUBS}; settle_role", ENGINE="redis", **values)
    assert ("min-replicas-to-write 1000000" in (tmp_path / "server.conf").read_text()) == held
