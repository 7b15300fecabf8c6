"""What a node notes for `events` (events.sh, event_files.sh, relayed_events.sh), run in real shells."""

import subprocess
import time

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.servers.event_relay import connection_name
from topologies.util.event_record import Record, parse_records

PRELUDE = """
scripts=$0 DATA=$PWD RUN=$PWD ADDRESS=10.0.0.1 SHARD_PEERS=10.0.0.2 TOPOLOGY=sentinel PORT=1
RUNNING=running LAST_OFFSET=last-offset HISTORIES=histories PINNED=pinned MANIFEST=manifest
. "$0/events.sh"; . "$0/relayed_events.sh"
now_ms() { echo $(($(date +%s) * 1000)); }
ask() { cat answer 2>/dev/null; }; sleep() { :; }; field() { echo former-history; }; run_job() { "$@"; }
is_being_restored() { [ -e fenced ]; }
"""


@pytest.fixture
def run(tmp_path):
    def run(script: str, subject: str = "runs"):
        done = subprocess.run(
            ["sh", "-uc", PRELUDE + script, NODE_SCRIPTS], cwd=tmp_path, capture_output=True, text=True, check=False
        )
        assert (done.returncode, done.stderr) == (0, "")
        file = tmp_path / "events" / subject
        return list(parse_records("node-1", file.read_text())) if file.exists() else []

    return run


def test_only_a_run_without_an_end_counts_as_killed(run, tmp_path):
    records = run("note_missed_end; note_start; note_stop 0; note_missed_end; note_start")
    assert [record.kind for record in records] == ["started", "stopped", "started"]
    assert not (tmp_path / "events/incident").exists()

    killed = run("note_missed_end; note_missed_end")[3:]
    assert [record.kind for record in killed] == ["killed"]
    assert killed[0].number("seen_at") == pytest.approx(time.time(), abs=60)
    assert (tmp_path / "events/incident").exists()


@pytest.mark.parametrize(("files", "kind"), [("running pinned/note", "killed"), ("pinned/note", "stopped")])
def test_the_end_of_a_run_of_an_earlier_release_is_read_from_its_files(run, files, kind):
    assert [record.kind for record in run(f"mkdir events pinned; touch {files}; note_missed_end; note_missed_end")] == [kind]


def test_a_node_knows_that_a_restore_has_killed_it(run):
    assert run("note_start; touch fenced; note_missed_end")[-1].text("is_restore") == "yes"


def test_a_crash_loop_pushes_out_no_earlier_run(run, tmp_path):
    loop = 'EVENT_FILE_BYTES=1000; note_event runs 5 started; now=$(date +%s); for _ in $(seq 60); do note_crash "$now" 139; done'
    records = run(loop)
    assert (records[0].at, len(records)) == (5, 13)
    assert sum(file.stat().st_size for file in (tmp_path / "events").glob("runs.burst*")) < 2200


def test_a_volume_that_takes_nothing_disturbs_nobody(run, tmp_path):
    (tmp_path / "events").write_text("no folder")
    assert run("set -e; note_start; note_deposition 10.0.0.2; note_verdict id covered; mark_incident") == []


@pytest.mark.parametrize(("answer", "departure"), [("slave", "stepped_down"), ("", "failed"), ("BUSY", "failed")])
def test_a_promotion_is_noted_once_with_what_the_former_primary_says(run, tmp_path, answer, departure):
    samples = "for link_primary in '' 10.0.0.3 10.0.0.2 '' ''; do watch_role; done"
    (record,) = run(f"role_of() {{ echo {answer}; }}; {samples}", "roles")
    assert record.fields == {"former": "10.0.0.2", "history": "former-history", "departure": departure}
    assert (tmp_path / "events/incident").exists() == (departure == "failed")


def test_an_announced_handover_counts_for_one_promotion(run, tmp_path):
    (tmp_path / "answer").write_text("cmdstat_slowlog|help:calls=1,usec=5\r\n")
    records = run("role_of() { :; }; note_promotion 10.0.0.2; note_promotion 10.0.0.2", "roles")
    assert [record.text("departure") for record in records] == ["handed_over", "failed"]


@pytest.mark.parametrize("state", ["touch fenced", "TOPOLOGY=cluster; me() { echo id address myself,master - 0 0 0 connected; }"])
def test_a_restore_and_a_node_that_leaves_a_cluster_are_no_promotion(run, state):
    assert run(f"{state}; note_promotion 10.0.0.2", "roles") == []


@pytest.mark.parametrize(
    ("files", "verdict", "kind"),
    [("manifest", "covered", "covered"), ("dump.rdb", "covered", "unknown"), ("manifest", "", "unknown"),
     ("dump.rdb", "lacking 70 id 1 2", "lacking")],
)  # fmt: skip
def test_only_a_log_rules_out_lost_writes(run, files, verdict, kind):
    (record,) = run(f"mkdir pinned; touch pinned/{files}; note_verdict id '{verdict}'", "writes")
    assert (record.kind, record.number("bytes")) == (kind, 70 if kind == "lacking" else None)


RELAYED = [Record(5, "backup", "node-1", {"error": 'a b|c=d \\n "$(x)" \x1b[2J é user=monitor '}), Record(6, "backup", "node-1")]
TAKE = 'me() { echo "$*" >> asked; cat clients; }; take_relayed_events; take_relayed_events'


def offer(folder, user):
    (folder / "answer").write_text("cmdstat_client|trackinginfo:calls=3,usec=5\r\n")
    (folder / "clients").write_text(f"id=7 fd=9 name={connection_name('backups', RELAYED)} age=1 user={user} redir=-1\n")


def test_relayed_records_arrive_unchanged_and_clients_are_listed_once(run, tmp_path):
    offer(tmp_path, "backup")
    assert run(TAKE, "backups") == RELAYED
    assert (tmp_path / "asked").read_text().splitlines() == ["CLIENT LIST TYPE normal", "CLIENT KILL ID 7"]


def test_an_application_cannot_relay_records(run, tmp_path):
    offer(tmp_path, "app")
    assert run(TAKE, "backups") == []


def test_records_that_cannot_be_written_are_not_acknowledged(run, tmp_path):
    offer(tmp_path, "backup")
    (tmp_path / "events").write_text("no folder")
    run(TAKE, "backups")
    assert "KILL" not in (tmp_path / "asked").read_text()


def test_the_kill_of_a_restore_marks_no_incident(run, tmp_path):
    records = run("is_being_restored() { true; }; note_start; note_missed_end")
    assert [record.kind for record in records] == ["started", "killed"]
    assert not (tmp_path / "events/incident").exists()
