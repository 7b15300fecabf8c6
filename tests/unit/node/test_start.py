"""The order of a supervisor's steps, and when it empties its volume. The real start.sh runs with stubs of the others."""

import shutil
import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

CHECKS = "restrict_data_folder note_missed_end stay_down_if_forgotten remove_leftovers set_aside_files_of_former_node"
PREPARES = (
    "restore_original_increments set_aside_unused_files repair_cluster_state fail_over_after_crash cut_zero_tail "
    "prune_kept_files pin_at_start settle_role correct_field_expiries write_identity note_declared_parameters"
)
OTHER_STEPS = (
    "write_sentinel_conf start_watcher stop_watcher note_modules hand_over rewrite_field_expiries review_pin_before_stop "
    "pin_at_stop linger record_heartbeat record_crash close_log_holes cut_empty_stream_nodes set_aside_damaged_files run_job "
    "note_start note_stop note_crash note_failed_start"
)
LOAD = f"""
DATA=$PWD/data RUN=$PWD/run LAST_OFFSET=$PWD/data/last-offset PINNED=pinned WAITING=waiting
for step in {CHECKS} {PREPARES} {OTHER_STEPS}; do
    eval "$step() {{ echo $step \\"\\$@\\" >> steps; }}"
done
say() {{ :; }}; die() {{ exit 78; }}; await() {{ :; }}; module_arguments() {{ :; }}; dated_server_conf() {{ echo server.conf; }}
has_left() {{ false; }}; may_load_modules() {{ false; }}; keeps_stale_votes() {{ false; }}
begin_sentinel_run() {{ echo sentinel.conf; }}; end_sentinel_run() {{ :; }}
server_binary() {{ echo "$PWD/server"; }}
event_time() {{ echo TIME; }}; remember() {{ :; }}; start_revocations() {{ :; }}
# The server ends only after the supervisor has begun to wait for it.
wait() {{ true > awaited; command wait "$@"; }}
"""
SERVER = """#!/usr/bin/env sh
trap 'exit $STATUS' TERM
until [ -e awaited ]; do sleep 0.02; done
[ "$ENDING" = stop ] || exit "$STATUS"
kill "$PPID"
while sleep 0.02; do :; done
"""
STARTS = f"{CHECKS} {PREPARES} note_start start_watcher"
HANDS_OVER = "stop_watcher hand_over rewrite_field_expiries review_pin_before_stop"
STOPPED = "note_stop 0 record_heartbeat clean pin_at_stop linger set_aside_unused_files"
ELECTS = "stop_watcher fail_over_after_crash record_crash"
CANNOT_LOAD = f"{STARTS} {ELECTS} 1 restore_original_increments"
REFUSED = "restrict_data_folder note_missed_end stay_down_if_forgotten note_failed_start"
LEFT, NO_HOLE = "has_left() { true; }", "close_log_holes() { false; }"
CASES = {
    # name: further definitions, how the server ends, its status, the steps, whether the volume keeps its data
    "a stop": ("", "stop", 0, f"{STARTS} {HANDS_OVER} {STOPPED}", True),
    "a stop that fails to save": ("", "stop", 1, f"{STARTS} {HANDS_OVER} note_stop 1 linger set_aside_unused_files", True),
    "a stop with modules": (
        "may_load_modules() { true; }",
        "stop",
        0,
        f"{STARTS} {HANDS_OVER.replace('hand_over', 'note_modules hand_over')} {STOPPED}",
        True,
    ),
    "a stop after it has left": (LEFT, "stop", 0, f"{STARTS} stop_watcher review_pin_before_stop {STOPPED}", False),
    "a crash after it has left": (LEFT, "exit", 139, f"{STARTS} {ELECTS} 139 note_crash TIME 139", True),
    "SHUTDOWN": ("", "exit", 0, f"{STARTS} record_heartbeat clean {ELECTS} 0 note_crash TIME 0", True),
    "a crash": (NO_HOLE, "exit", 137, f"{STARTS} {ELECTS} 137 note_crash TIME 137", True),
    "a hole in the log": ("", "exit", 1, f"{CANNOT_LOAD} close_log_holes note_crash TIME 1", True),
    "an empty node in a stream": (NO_HOLE, "exit", 1, f"{CANNOT_LOAD} cut_empty_stream_nodes note_crash TIME 1", True),
    "other damage": (
        f"{NO_HOLE}; cut_empty_stream_nodes() {{ false; }}",
        "exit",
        1,
        f"{CANNOT_LOAD} set_aside_damaged_files note_crash TIME 1",
        True,
    ),
    "a start that is refused": ("remove_leftovers() { die; }", "exit", 78, REFUSED, True),
    "a sentinel stops": (f"KIND=sentinel; {LEFT}", "stop", 0, f"{CHECKS} write_sentinel_conf note_start note_stop 0", True),
    "a sentinel crashes": ("KIND=sentinel", "exit", 1, f"{CHECKS} write_sentinel_conf note_start note_crash TIME 1", True),
    "a sentinel has jobs": (
        "KIND=sentinel HOSTS=a,b; keeps_stale_votes() { true; }",
        "exit",
        0,
        f"{CHECKS} write_sentinel_conf note_start run_job watch_quorum run_job watch_stale_votes note_crash TIME 0",
        True,
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_the_steps_of_a_run(tmp_path, case):
    definitions, ending, status, steps, keeps_data = CASES[case]
    shutil.copy(NODE_SCRIPTS / "start.sh", tmp_path)
    (tmp_path / "data").mkdir()
    files = {
        "node.env": f"export ENDING={ending} STATUS={status}; : ${{KIND:=data}}",
        "load.sh": LOAD + definitions,
        "filter_server.sh": "",
        "field_expiry.sh": "",
        "empty_stream_nodes.sh": "",
        "server": SERVER,
        "data/dump.rdb": "data",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    command = ["sh", tmp_path / "start.sh", tmp_path]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=60)
    assert (done.returncode, done.stderr) == (status, "")
    assert (tmp_path / "steps").read_text().split() == steps.split()
    assert (tmp_path / "data/dump.rdb").exists() == keeps_data


CALLED_BY_EARLIER_RELEASES = (
    "say stop_watcher may_load_modules note_modules has_left hand_over rewrite_field_expiries review_pin review_pin_before_stop "
    "pin_at_stop linger set_aside_unused_files record_heartbeat record_crash close_log_holes set_aside_damaged_files "
    "fail_over_after_crash was_primary now_ms end_forked_children is_offset_current is_first_crash briefly find_successor "
    "elect_successor forget_offset"
)


def test_a_running_supervisor_of_an_earlier_release_finds_its_functions_and_keeps_its_own():
    """It loads the current scripts when it stops, and goes on in its own start.sh."""
    script = f"""scripts=$0 server=7 status=7 stopping=7 left=7; command() {{ :; }}; . "$0/load.sh"
        echo $server $status $stopping $left
        for name in {CALLED_BY_EARLIER_RELEASES} on_stop after_stop after_crash; do
            type $name >/dev/null 2>&1 || echo $name
        done"""
    printed = subprocess.check_output(["sh", "-uc", script, NODE_SCRIPTS], text=True)
    assert printed.split() == ["7"] * 4 + ["on_stop", "after_stop", "after_crash"]
