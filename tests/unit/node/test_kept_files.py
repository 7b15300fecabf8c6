"""Which replaced data files a node keeps, and its verdict on them (kept_files.sh, history.sh), run in real shells."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.servers.resp import packed

STUBS = """
. "$scripts/data_files.sh"; . "$scripts/kept_files.sh"; . "$scripts/events.sh"
say() { :; }; last_append_only() { echo "$AOF"; }; declared_persistence() { echo yes; }
own_title() { :; }; whole_lines() { cat "$1"; }
field() { sed -n "s/^$1://p"; }
ask() {
    case $2,${4:-} in
        127.0.0.1,INFO) printf '%s\\n' $INFO ;;
        127.0.0.1,CONFIG) printf '%s\\n' "$6" "${PARAMETER:-disabled}" ;;
        127.0.0.1,*) echo "$4 $5" | tee -a "$DATA/asked" ;;
        silent,*) ;;
        *) [ -z "$PRIMARY" ] || { printf '%s\\n' role:master $PRIMARY; echo "title $TITLE"; } ;;
    esac
}
me() { ask admin 127.0.0.1 1 "$@"; }
df() { echo "disk 1 1 $FREE_KB"; }
save() { echo "$1" > "$DATA/new" && mv "$DATA/new" "$DATA/dump.rdb"; }
sample() { # HISTORY OFFSET [NAME:VALUE]
    size=$(($(log_bytes "$DATA") - ${UNCOUNTED:-0}))
    for pair in loading:0 role:master rdb_saves:0 "aof_current_size:$size" ${3:-} "master_replid:$1" "master_repl_offset:$2"; do
        note_sample "${pair%:*}" "${pair#*:}"
    done
}
new_log() { # SEQUENCE
    rm -rf "$DATA/appendonlydir" && mkdir "$DATA/appendonlydir" && log=$DATA/appendonlydir/a.$1.incr.aof
    seq 18 > "$DATA/appendonlydir/a.$1.base.rdb" && true > "$log"
    printf 'file a.%s.base.rdb seq 1 type b\\nfile a.%s.incr.aof seq 1 type i\\n' "$1" "$1" > "$DATA/$MANIFEST"
}
write() { for _ in $(seq "$1"); do cat "$shared/${2:-set}"; done >> "$DATA/appendonlydir/a.1.incr.aof"; }
new_manifest() { cp "$DATA/$MANIFEST" "$DATA/new" && mv "$DATA/new" "$DATA/$MANIFEST"; }
"""
BEFORE = "role:master master_replid:old connected_slaves:1 total_net_repl_input_bytes:0 db0:keys=1"
AFTER = "role:slave master_host:peer master_replid:new db0:keys=1"
SET = packed(b"SET", b"key", b"x" * 21)
assert len(SET) == 50


@pytest.fixture
def run(tmp_path):
    """Runs a script on the volume `tmp_path`, and returns its output."""
    shared = tmp_path / "shared"
    shared.mkdir()
    (shared / "declared.conf").touch()
    (shared / "monitor.password").touch()
    (shared / "set").write_bytes(SET)
    (shared / "del").write_bytes(packed(b"DEL", b"expired"))

    def run(script: str, **variables: str) -> str:
        env = {
            "PATH": os.environ["PATH"], "DATA": str(tmp_path), "scripts": str(NODE_SCRIPTS), "shared": str(shared),
            "PORT": "1", "AOF": "no", "RUN": str(tmp_path), "NOBODY_HAS": "1000000",
            "PEERS": "peer", "SHARD_PEERS": "peer", "PRIMARY": "master_replid:new", "TITLE": "", "INFO": BEFORE,
            "FREE_KB": "9000", "handed_over": "",
        }  # fmt: skip
        done = subprocess.run(
            ["sh", "-uc", f"{STUBS}{script}; :"], env=env | variables, capture_output=True, text=True, check=True
        )
        assert done.stderr == ""
        return done.stdout.strip()

    return run


def kept(data: Path) -> list[str]:
    return [path.read_text().strip() for path in sorted(data.glob("kept/*/dump.rdb"))]


def verdicts(data: Path) -> list[str]:
    files = [folder / "verdict" for folder in sorted(data.glob("kept/*"))]
    return [file.read_text().strip() if file.exists() else "unknown" for file in files]


def branched_at(offset: int) -> str:
    return f"master_replid:new master_replid2:old second_repl_offset:{offset + 1}"


@pytest.mark.parametrize(
    ("info", "title", "is_kept"),
    [
        (AFTER, "", True),
        (AFTER, "continues:other", True),
        (AFTER, "continues:old", False),
        (AFTER, "continues:5@old", True),
        ("role:slave master_replid:old", "", False),
        ("role:slave master_replid:new master_replid2:old", "", False),
        ("role:master master_replid:new total_net_repl_input_bytes:0", "", False),
        ("role:master master_replid:new total_net_repl_input_bytes:99", "", True),  # promoted right after a full sync
    ],
)
def test_files_are_kept_unless_the_new_data_continues_them(run, info: str, title: str, is_kept: bool, tmp_path: Path) -> None:
    run("save before; review_pin; save after")
    for undecided in ("", "role:slave master_replid:old loading:1"):
        run("review_pin", INFO=undecided)
    run("review_pin; review_pin", INFO=info, TITLE=title)
    assert (kept(tmp_path), verdicts(tmp_path)) == (["before"] * is_kept, ["unknown"] * is_kept)
    assert (tmp_path / "pinned/dump.rdb").samefile(tmp_path / "dump.rdb")


@pytest.mark.parametrize(("meanwhile", "answer"), [(":", "same"), ("new_manifest", "changed")])
def test_files_that_change_during_a_review_get_another(run, meanwhile: str, answer: str) -> None:
    slow_server = f"ask() {{ {meanwhile}; sleep 0.05; printf '%s\\n' $INFO; }}"
    long_ago = 'new_log 1; review_pin; touch -d @1000 "$DATA/appendonlydir" "$HISTORIES"'
    script = f"{long_ago}; {slow_server}; review_pin; has_changed_files && echo changed || echo same"
    assert run(script, AOF="yes") == answer


@pytest.mark.parametrize(
    ("meanwhile", "is_kept"), [(":", False), ("save after", True), ('save restored; touch "$DATA/fenced"', False)]
)
def test_a_kill_before_the_review_loses_nothing(run, meanwhile: str, is_kept: bool, tmp_path: Path) -> None:
    run(f"save before; review_pin; {meanwhile}; pin_at_start")
    assert kept(tmp_path) == ["before"] * is_kept


@pytest.mark.parametrize(("meanwhile", "expected"), [("new_manifest", []), ("new_log 2", ["unknown"])])
def test_a_new_manifest_for_the_same_log_replaces_nothing(run, meanwhile: str, expected: list[str], tmp_path: Path) -> None:
    """Redis 8 renames one into place when it shuts down."""
    run(f"new_log 1; write 1; review_pin; {meanwhile}; pin_at_start", AOF="yes")
    assert verdicts(tmp_path) == expected


@pytest.mark.parametrize(
    ("meanwhile", "expected"),
    [
        ("sample old 1100", ["covered"]),
        ("sample new 1100", ["lacking 100"]),
        ("touch -d @1000 $HISTORIES/old; touch -d @900 $DATA/$MANIFEST", ["unknown"]),
    ],
    ids=["the same history", "another history", "an old copy was put there"],
)
def test_a_kill_between_a_full_sync_and_its_review_is_judged_by_the_samples(run, meanwhile, expected, tmp_path: Path) -> None:
    before = "new_log 1; write 3; review_pin; sample old 1000; echo 900 exact > $HISTORIES/old.reached"
    synced = "new_log 2; touch -d @1000 $HISTORIES/old $DATA/$MANIFEST"
    run(f"{before}; {synced}; {meanwhile}; pin_at_start", AOF="yes")
    assert verdicts(tmp_path) == expected


def test_a_replica_that_a_restore_opens_right_after_its_sync_keeps_nothing(run, tmp_path: Path) -> None:
    run('save restored; touch "$DATA/fenced"; pin_at_start; save synced; rm "$DATA/fenced"; review_pin', INFO=AFTER)
    assert kept(tmp_path) == []


def test_the_files_of_an_earlier_release_are_kept(run, tmp_path: Path) -> None:
    run("save before; pin_at_start; save after; review_pin", INFO=AFTER)
    assert kept(tmp_path) == ["before"]


CASES = {
    # The base has 45 bytes, and each write 50.
    "idle at the crash": ("write 2; sample old 1100", 1100, "covered"),
    "the server does not count its first base": ("write 2; UNCOUNTED=45 sample old 1100 aof_base_size:0", 1100, "covered"),
    "pings that nobody got": ("write 2; sample old 1100; sample old 1900", 1100, "covered"),
    "replicated after the last sample": ("write 2", 1100, "covered"),
    "one write after the last sample": ("write 3", 1050, "lacking 45 old 95 200"),
    "cut off for long": ("write 2; sample old 1100; sample old 1900", 1000, "lacking 100 old 95 95"),
    "the last of many writes": ("write 100", 5950, "unknown 5000 old 95 5095"),
    "rewritten while cut off": ("write 2; new_log 3; sample old 1100; review_pin", 1000, "lacking 100"),
    "a sample in the middle of the sync": (
        "write 2; sample old 1100; sample old 5 master_sync_in_progress:1",
        1000,
        "lacking 100 old 95 95",
    ),
}


def test_lost_deletes_count_even_if_they_have_left_no_key(run, tmp_path: Path) -> None:
    emptied = BEFORE.removesuffix(" db0:keys=1")
    run("new_log 1; write 1; review_pin; sample old 1000; write 9 del; review_pin; new_log 2", AOF="yes", INFO=emptied)
    run("review_pin", AOF="yes", INFO=AFTER, PRIMARY=branched_at(1000))
    assert verdicts(tmp_path) == ["lacking 234 old 95 95"]


@pytest.mark.parametrize("case", CASES)
def test_the_verdict_after_a_failover(run, case: str, tmp_path: Path) -> None:
    last_run, reached, expected = CASES[case]
    run(f"new_log 1; write 1; review_pin; sample old 1000; {last_run}; pin_at_start; new_log 2", AOF="yes")
    run("review_pin", AOF="yes", INFO=AFTER, PRIMARY=branched_at(reached))
    assert verdicts(tmp_path) == [expected]


@pytest.mark.parametrize(("primary", "expected"), [("master_replid:old master_repl_offset:1100", "covered"), ("", "unknown")])
def test_an_answer_from_before_later_writes_decides_nothing(run, primary: str, expected: str, tmp_path: Path) -> None:
    """The replica ends in another shard, whose primary does not know its history."""
    following = "role:slave master_host:peer master_replid:old db0:keys=1"
    run("new_log 1; write 1; review_pin; sample old 1000", AOF="yes", INFO=following)
    run("learn_reach_of_pin", PRIMARY="master_replid:old master_repl_offset:1000")
    run("review_pin; write 2; sample old 1100; new_log 2", AOF="yes", INFO=following)
    run("review_pin", AOF="yes", INFO=AFTER.replace("master_host:peer", "master_host:silent"), PRIMARY=primary)
    assert verdicts(tmp_path) == [expected]


@pytest.mark.parametrize(("meanwhile", "expected"), [(":", ["covered"]), ("review_files", ["covered", "covered"])])
def test_the_log_from_before_a_full_sync_is_not_judged_by_the_history_after_it(run, meanwhile, expected, tmp_path: Path) -> None:
    """A cluster moves a replica to another shard, and a restore moves it back."""
    synced = f"{AFTER} second_repl_offset:-1"
    run("new_log 1; write 9; review_pin; sample old 1000; new_manifest", AOF="yes")
    run("review_pin", AOF="yes", INFO=f"{synced} aof_rewrite_in_progress:1", PRIMARY=branched_at(1000))
    idle = "rewrite_log_with_hole() { :; }; back_up_cluster_state() { :; }; files_due_in=9"
    run(f"{idle}; new_log 2; sample new 0; {meanwhile}; new_log 3", AOF="yes", INFO=synced)
    run("review_pin", AOF="yes", INFO=synced.replace(":new", ":third"), PRIMARY="master_replid:new master_repl_offset:0")
    assert verdicts(tmp_path) == expected


def test_a_primary_that_returns_is_judged_by_the_history_from_before_its_crash(run, tmp_path: Path) -> None:
    alone = "total_net_repl_input_bytes:0 sync_full:0 sync_partial_ok:0 role:master connected_slaves:0 master_replid:random"
    alone += " db0:keys=1"
    run("new_log 1; write 1; review_pin; sample old 1000; pin_at_start", AOF="yes")
    run("review_pin; new_log 2", AOF="yes", INFO=alone)
    run("review_pin", AOF="yes", INFO=AFTER, PRIMARY=branched_at(1000))
    assert verdicts(tmp_path) == ["covered"]


@pytest.mark.parametrize(
    ("meanwhile", "primary", "expected"),
    [
        ("write 2", "master_replid:old master_repl_offset:9000", "lacking 100 old 145 145"),
        (":", "master_replid:old master_repl_offset:9000", "covered"),
        ("write 2", branched_at(1000), "lacking 150 old 95 95"),
        ("write 2", "continues:1000@old", "unknown"),
        ("touch -d @2000 $HISTORIES/own.parent; new_log 2; review_pin", branched_at(1050), "unknown"),
    ],
    ids=["the primary has gone on", "no write", "another replica was promoted", "an estimate", "a rewrite"],
)
def test_a_promotion_that_the_stack_does_not_know_is_judged_by_its_parent(run, meanwhile, primary, expected, tmp_path) -> None:
    promoted = f"{BEFORE.replace(':old', ':own')} master_replid2:old second_repl_offset:1051"
    run("new_log 1; write 1; review_pin; sample old 1000; write 1; sample old 1050", AOF="yes", INFO=REPLICA)
    run(f'touch -d @1000 "$DATA"/appendonlydir/*.rdb; review_pin; {meanwhile}; new_log 3', AOF="yes", INFO=promoted)
    run("review_pin", AOF="yes", INFO=AFTER, PRIMARY=primary)
    assert verdicts(tmp_path) == [expected]


@pytest.mark.parametrize("offset", [1050, 9000], ids=["an idle primary", "a busy primary"])
@pytest.mark.parametrize(("writes", "expected"), [(0, "covered"), (2, "lacking 100 old 145 145")])
@pytest.mark.parametrize("new_writes", [0, 9], ids=["a shorter log", "a longer log"])
def test_a_promoted_node_that_returns_to_its_primary_is_not_judged_by_samples_of_its_new_log(
    run, offset, writes, expected, new_writes, tmp_path
) -> None:
    promoted = f"{BEFORE.replace(':old', ':own')} master_replid2:old second_repl_offset:1051"
    run("new_log 1; write 1; review_pin; sample old 1000; write 1; sample old 1050", AOF="yes", INFO=REPLICA)
    run(f'touch -d @1000 "$DATA"/appendonlydir/*.rdb; review_pin; write {writes}', AOF="yes", INFO=promoted)
    primary = f"master_replid:old master_repl_offset:{offset}"
    run(f"new_log 1; write {new_writes}; sample old {offset}; review_pin", AOF="yes", INFO=REPLICA, PRIMARY=primary)
    assert verdicts(tmp_path) == [expected]
    assert list((tmp_path / "histories").glob("*.parent*")) == []


def test_a_promoted_replica_whose_only_follower_restarts_keeps_no_files(run, tmp_path: Path) -> None:
    """A rolling restart of an idle stack: the node has received no byte, and is primary only for some seconds."""
    promoted = "total_net_repl_input_bytes:0 sync_full:0 sync_partial_ok:1 role:master connected_slaves:0 db0:keys=1"
    run("save data; review_pin; pin_at_start")
    run("review_pin", INFO=f"{promoted} master_replid:second master_replid2:old")
    run("review_pin", INFO=f"{AFTER} master_replid2:second")
    assert kept(tmp_path) == []


TWICE_PROMOTED = f"{AFTER} master_replid2:second second_repl_offset:1001"
LOGGING = "aof_enabled:1 aof_rewrite_in_progress:0 aof_rewrite_scheduled:0 aof_last_bgrewrite_status:ok"


@pytest.mark.parametrize(
    ("meanwhile", "info", "expected"),
    [
        ("write 1", f"{LOGGING} {TWICE_PROMOTED}", []),
        ("new_log 2", f"{LOGGING} {TWICE_PROMOTED}", ["unknown"]),
        (":", f"{LOGGING} {AFTER} second_repl_offset:-1", ["unknown"]),
        (":", f"{LOGGING.replace('enabled:1', 'enabled:0')} {TWICE_PROMOTED}", ["unknown"]),
        (":", f"{LOGGING.replace('progress:0', 'progress:1')} {TWICE_PROMOTED}", ["unknown"]),
        (":", f"{LOGGING.replace('scheduled:0', 'scheduled:1')} {TWICE_PROMOTED}", ["unknown"]),
        (":", f"{LOGGING.replace(':ok', ':err')} {TWICE_PROMOTED}", ["unknown"]),
    ],
    ids=["same log", "new log", "not promoted", "log is off", "rewrite runs", "rewrite waits", "rewrite failed"],
)
def test_two_promotions_between_reviews_keep_a_log_only_if_a_full_sync_may_replace_it(run, meanwhile, info, expected, tmp_path):
    run(f"new_log 1; write 1; review_pin; {meanwhile}", AOF="yes")
    run("review_pin", AOF="yes", INFO=info)
    assert verdicts(tmp_path) == expected
    assert (tmp_path / "pinned/note").read_text().startswith("new ")


IMPORTED = "total_net_repl_input_bytes:99 role:master master_replid:new"
NO_FORMER_ID = f"{IMPORTED} second_repl_offset:-1"


@pytest.mark.parametrize(
    ("meanwhile", "info", "expected"),
    [
        ("write 1", f"{LOGGING} {NO_FORMER_ID} repl_backlog_active:1", []),
        ("new_log 2", f"{LOGGING} {NO_FORMER_ID} repl_backlog_active:0", []),
        ("new_log 2", f"{LOGGING} {NO_FORMER_ID} repl_backlog_active:1", ["unknown"]),
        (":", f"{LOGGING.replace('progress:0', 'progress:1')} {NO_FORMER_ID} repl_backlog_active:1", ["unknown"]),
        ("new_log 2", f"{LOGGING} {IMPORTED} second_repl_offset:1 repl_backlog_active:0", ["unknown"]),
        ("new_log 2; echo old keys replica > $PINNED/note", f"{LOGGING} {NO_FORMER_ID} repl_backlog_active:0", ["unknown"]),
    ],
    ids=["its first replica", "no replica", "new log", "rewrite runs", "promoted after a failed sync", "it was a replica"],
)
def test_a_primary_that_imports_slots_under_a_new_id_keeps_a_log_only_if_a_full_sync_may_have_run(
    run, meanwhile, info, expected, tmp_path
):
    run(f"new_log 1; write 1; review_pin; {meanwhile}", AOF="yes")
    run("review_pin", AOF="yes", INFO=info)
    assert verdicts(tmp_path) == expected


@pytest.mark.parametrize(
    ("meanwhile", "load", "expected"),
    [(":", "disabled", []), ("save after", "disabled", ["before"]), (":", "swapdb", ["before"])],
)
def test_two_promotions_between_reviews_keep_a_snapshot_only_if_a_full_sync_may_have_run(
    run, meanwhile, load, expected, tmp_path
):
    run(f"save before; review_pin; {meanwhile}")
    run("review_pin", INFO=TWICE_PROMOTED, PARAMETER=load)
    assert kept(tmp_path) == expected


def test_a_switchover_right_after_the_full_sync_does_not_hide_the_history(run, tmp_path: Path) -> None:
    run("new_log 1; write 1; review_pin; sample old 1000; pin_at_start", AOF="yes")
    run("review_files; new_log 2", AOF="yes", INFO="role:slave master_sync_in_progress:1", PRIMARY=branched_at(1000))
    run("review_pin", AOF="yes", INFO="role:master master_replid:third total_net_repl_input_bytes:99", PRIMARY="")
    assert verdicts(tmp_path) == ["covered"]


@pytest.mark.parametrize(("later_bytes", "expected"), [(50, "covered"), (0, "lacking 50 old 95 95")])
def test_pings_that_a_restarted_primary_has_not_counted_are_no_loss(run, later_bytes: int, expected: str, tmp_path: Path) -> None:
    run("new_log 1; write 1; review_pin; sample old 1000; write 1; sample old 1250; new_log 2", AOF="yes")
    title = f"log-tail:old/1000/{later_bytes}/ continues:{1000 + later_bytes}@old,7@parent"
    run("review_pin", AOF="yes", INFO=AFTER, TITLE=title)
    assert verdicts(tmp_path) == [expected]


@pytest.mark.parametrize(
    ("ending", "expected"),
    [("write 2", "old/1100/100/"), ('truncate -s 100 "$log"', "old/1000/50/"), ("pin_at_start; write 5", "old/1100/0/")],
    ids=["crash", "truncated", "written to after a restart"],
)
def test_a_starting_node_shows_its_last_sample_and_what_its_log_has_after_it(run, ending: str, expected: str) -> None:
    run(f"new_log 1; write 1; review_pin; sample old 1000; write 2; sample old 1100; {ending}", AOF="yes")
    assert run('pin_at_start; cat "$LOG_TAIL"', AOF="yes").startswith(f"{expected}3=")


def test_a_promoted_node_shows_where_its_log_has_left_the_former_history(run) -> None:
    run("new_log 1; write 1; review_pin; sample old 1000; write 2", AOF="yes", INFO=REPLICA)
    server = (
        'own_title() { echo "title redis-topologies:shop/node-2 log-tail:x continues:y"; }; me() { echo "$4" > "$DATA/title"; }'
    )
    title = run(f'{server}; review_pin; cat "$DATA/title"', AOF="yes", INFO=f"role:master {branched_at(1000)} db0:keys=1")
    assert re.fullmatch(r"title redis-topologies:shop/node-2 log-tail:old/1000/0/3=\S+ continues:y", title)


@pytest.mark.parametrize(
    ("ending", "expected"),
    [
        ("write 2", "1100@old,990@parent"),
        ('true > "$log"', "950@old,950@parent"),
        ("write 2; pin_at_start; write 5", "1100@old,990@parent"),
        ("review_pin; new_manifest; pin_at_stop", "old,990@parent"),
        ("new_log 2", ""),
    ],
    ids=["crash", "truncated", "written to after a restart", "clean stop", "replaced"],
)
def test_a_starting_node_vouches_only_for_what_its_files_hold(run, ending: str, expected: str) -> None:
    info = f"{BEFORE} master_replid2:parent second_repl_offset:991"
    run(f"new_log 1; write 1; review_pin; sample old 1000; {ending}", AOF="yes", INFO=info)
    assert run('pin_at_start; echo "${continues:-}"', AOF="yes") == expected


@pytest.mark.parametrize(
    ("meanwhile", "info", "expected"),
    [
        ("write 2", "", "old"),
        ("write 2; was_primary() { false; }", "", "1100@old"),
        ("write 2; INFO='role:slave master_replid:old' review_pin", "", "1100@old"),
        ('write 2; touch -d @900 "$HISTORIES/old"', "", "1100@old"),
        ("write 2", "role:master loading:1", "1100@old"),
        ("new_log 2", "", ""),
    ],
    ids=["unchanged", "demoted", "was a replica", "not sampled in this run", "loading", "other files"],
)
def test_a_primary_that_stops_without_answering_vouches_for_all_of_its_history(run, meanwhile, info, expected) -> None:
    began = 'new_log 1; write 1; review_pin; sample old 1000; touch -d @1000 "$RUNNING"; was_primary() { :; }'
    run(f"{began}; {meanwhile}; INFO='{info}'; review_pin_before_stop; pin_at_stop", AOF="yes")
    assert run('pin_at_start; echo "${continues:-}"', AOF="yes") == expected


@pytest.mark.parametrize(("ending", "expected"), [(":", "LATENCY HELP\n"), ("pin_at_stop", ""), ('touch "$DATA/restored"', "")])
def test_a_crash_is_signalled_once(run, ending: str, expected: str, tmp_path: Path) -> None:
    (tmp_path / "asked").touch()
    run(f"pin_at_start; {ending}; pin_at_start; signal_to_monitoring; signal_to_monitoring")
    assert (tmp_path / "asked").read_text() == expected


@pytest.mark.parametrize(
    ("before", "change", "is_log_on", "is_signalled"),
    [
        ("new_log 1", "new_log 2", 1, False),
        ("new_log 1", 'rm "$log"', 1, True),
        ("new_log 1", 'rm "$DATA/$MANIFEST"; save old', 1, True),
        ("new_log 1", 'rm -r "$DATA/appendonlydir"', 1, True),
        ("new_log 1", 'rm -r "$DATA/appendonlydir"; save new', 0, False),
        ("save first", "save second", 0, False),
        ("save first", 'rm "$DATA/dump.rdb"', 0, True),
        (":", ":", 0, False),
    ],
    ids=["a rewrite", "a part", "the manifest", "the folder", "log switched off", "a save", "the snapshot", "nothing saved yet"],
)
def test_files_that_are_gone_are_signalled(run, before, change, is_log_on, is_signalled, tmp_path):
    (tmp_path / "asked").touch()
    run(f"{before}; signal_to_monitoring; {change}; INFO=aof_enabled:{is_log_on}; signal_to_monitoring")
    assert (tmp_path / "asked").read_text() == "CLIENT HELP\n" * is_signalled


WRITING = "aof_enabled:1 aof_rewrite_in_progress:0 aof_rewrite_scheduled:0 aof_last_write_status:ok"


@pytest.mark.parametrize(
    ("info", "free_kb", "rewrites"),
    [
        (f"{WRITING} aof_current_size:95 aof_base_size:45", "9000", 1),
        (f"{WRITING} aof_current_size:50 aof_base_size:0", "9000", 1),
        (f"{WRITING} aof_current_size:145 aof_base_size:45", "9000", 0),
        (f"{WRITING} aof_current_size:100 aof_base_size:0", "9000", 0),
        (f"{WRITING} aof_current_size:95 aof_base_size:45", "0", 0),
        (f"{WRITING.replace(':ok', ':err')} aof_current_size:95 aof_base_size:45", "9000", 0),
        (f"{WRITING.replace('progress:0', 'progress:1')} aof_current_size:95 aof_base_size:45", "9000", 0),
    ],
    ids=["hole", "hole after the first base", "whole", "whole after the first base", "no room", "still full", "rewrite runs"],
)
def test_a_log_that_is_larger_than_the_server_says_is_rewritten_once(run, info: str, free_kb: str, rewrites: int) -> None:
    server = 'me() { echo "$1" >> "$DATA/asked"; echo Background; }; touch "$DATA/asked"; new_log 1; write 2'
    asked = run(f'{server}; rewrite_log_with_hole; rewrite_log_with_hole; cat "$DATA/asked"', INFO=info, FREE_KB=free_kb)
    assert asked.split() == ["BGREWRITEAOF"] * rewrites


def make_folders(data: Path, settled: str) -> None:
    (data / "dump.rdb").write_bytes(os.urandom(100_000))
    for name in "12345":
        (data / "kept" / name).mkdir(parents=True)
        (data / "kept" / name / "dump.rdb").write_bytes(os.urandom(50_000 if name == "1" else 10))
        if name in settled:
            (data / "kept" / name / "verdict").write_text("merged\n" if name == "5" else "covered\n")


@pytest.mark.parametrize(("settled", "expected"), [("12345", ""), ("1245", "COMMAND HELP\n"), ("", "COMMAND HELP\n")])
def test_only_undecided_files_are_signalled(run, settled: str, expected: str, tmp_path: Path) -> None:
    (tmp_path / "asked").touch()
    make_folders(tmp_path, settled)
    run("signal_to_monitoring")
    assert (tmp_path / "asked").read_text() == expected


@pytest.mark.parametrize(
    ("settled", "free_kb", "with_files"),
    [
        ("12345", "9000", "345"),
        ("345", "9000", "125"),
        ("", "9000", "12345"),
        ("", "unknown", "12345"),
        ("345", "250", "12"),
        ("5", "250", "1234"),
        ("", "0", "12345"),
    ],
)
def test_undecided_files_stay_even_on_a_full_disk(run, settled: str, free_kb: str, with_files: str, tmp_path: Path) -> None:
    make_folders(tmp_path, settled)
    run("prune_kept_files", FREE_KB=free_kb)
    assert sorted(path.parent.name for path in tmp_path.glob("kept/*/dump.rdb")) == list(with_files)


NEVER_SYNCED = "aof_enabled:1 total_net_repl_input_bytes:0 role:slave master_link_down_since_seconds:-1"


@pytest.mark.parametrize(
    ("info", "meanwhile", "expected"),
    [
        pytest.param(NEVER_SYNCED, ":", [], id="blank"),
        pytest.param(f"{NEVER_SYNCED} db0:keys=1", ":", ["unknown"], id="with keys"),
        pytest.param(f"loading:1 {NEVER_SYNCED}", ":", ["unknown"], id="still loading"),
        pytest.param(NEVER_SYNCED.replace("bytes:0", "bytes:90"), ":", ["unknown"], id="emptied by a failed sync"),
        pytest.param(NEVER_SYNCED.replace("enabled:1", "enabled:0"), ":", ["unknown"], id="has not loaded its log"),
        pytest.param(NEVER_SYNCED, "write 1", ["unknown"], id="written later"),
    ],
)
def test_a_blank_node_that_restarts_before_its_first_sync_keeps_nothing(run, info, meanwhile, expected, tmp_path):
    run(f"new_log 1; pin_at_start; review_pin; {meanwhile}", AOF="yes", INFO=info)
    run("new_log 2; review_pin", AOF="yes", INFO=AFTER)
    assert verdicts(tmp_path) == expected


UNFOLLOWED = "total_net_repl_input_bytes:0 sync_full:0 sync_partial_ok:0 role:master connected_slaves:0 master_replid:random"
REPLICA = "role:slave master_replid:old db0:keys=1"
HANDED_OVER = "handed_over=yes successor=peer"
NOTES = {
    # name: what follows the review of a primary in the history `old`, and the note after that
    "nothing": (":", "old keys 0 none"),
    "all keys are deleted": (f"INFO='{BEFORE.removesuffix(' db0:keys=1')}'; review_pin", "old empty:95 0 none"),
    "it becomes a replica": (f"INFO='{REPLICA}'; review_pin", "old keys replica none"),
    "its primary was promoted": (f"INFO='role:slave {branched_at(70)} db0:keys=1'; review_pin", "new keys replica 70@old"),
    "a new id that nobody has followed": (f"INFO='{UNFOLLOWED} db0:keys=1'; review_pin", "old keys 0 none"),
    "the same with other files": (f"new_log 2; INFO='{UNFOLLOWED} db0:keys=1'; review_pin", "random keys 0 none"),
    "the same while it takes no writes": (f"new_log 2; INFO='{UNFOLLOWED}' PARAMETER=1000000; review_pin", "old keys 0 none"),
    "the same without a note": (f"rm $PINNED/note; INFO='{UNFOLLOWED} db0:keys=1'; review_pin", "random keys 0 none"),
    "the server does not answer": ("INFO=''; review_pin", "old keys 0 none"),
    "a clean stop": ("pin_at_stop", "old keys final none"),
    "a clean stop of a replica": (f"INFO='{REPLICA}'; review_pin; pin_at_stop", "old keys replica none"),
    "a clean stop without a review": ("INFO=''; review_pin; pin_at_stop", "old keys 0 none"),
    "a handover": (f"{HANDED_OVER}; pin_at_stop", "new keys 0 none"),
    "a handover to a node that is silent by now": (f"{HANDED_OVER} PRIMARY=''; pin_at_stop", "old keys 0 none"),
    "a start": ("pin_at_stop; pin_at_start", "old keys 0 none"),
    "a start with a log that ends before its branch": (
        'sample old 1000; printf "old keys 0\\n990@parent\\n" > $PINNED/note; true > "$log"; pin_at_start',
        "old keys 0 950@parent",
    ),
    "a start with other files": ("new_log 2; pin_at_start", "unknown keys 0 none"),
    "a start after a restore": ('new_log 2; touch "$DATA/restored"; pin_at_start', "unknown restored 0 none"),
    "a note of release 0.4": ("echo old keys final > $PINNED/note; pin_at_start", "old keys 0 none"),
    "a note that is cut short": ("echo old keys > $PINNED/note; pin_at_start", "unknown keys 0 none"),
}


@pytest.mark.parametrize("case", NOTES)
def test_the_note_on_the_pinned_files(run, case: str) -> None:
    script, expected = NOTES[case]
    note = run(f'new_log 1; write 1; review_pin; {script}; cat "$PINNED/note"', AOF="yes")
    assert note.split() == expected.split()


@pytest.mark.parametrize(
    ("aof", "stop", "history", "expected"),
    [("yes", HANDED_OVER, "new", "95 0 0 0"), ("no", ":", "old", "0 1100 1100 0"), ("yes", ":", "old", "95 1000 1100 0")],
    ids=["the successor has everything", "the snapshot has everything", "a log needs no correction"],
)
def test_the_record_after_a_clean_stop(run, aof: str, stop: str, history: str, expected: str) -> None:
    last_run = "new_log 1; write 1; save data; review_pin; sample old 1000; sample old 1100"
    assert run(f'{last_run}; {stop}; pin_at_stop; cat "$HISTORIES/{history}"', AOF=aof) == expected


def test_a_start_keeps_the_newest_50_records(run, tmp_path: Path) -> None:
    (histories := tmp_path / "histories").mkdir()
    for number in range(60):
        (histories / str(number)).touch()
        os.utime(histories / str(number), (number, number))
    (histories / "59.reached").touch()
    run("pin_at_start")
    assert {path.name for path in histories.iterdir()} == {str(number) for number in range(10, 60)}
