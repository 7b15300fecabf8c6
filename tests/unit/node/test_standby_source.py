"""What a starting server says about its last run: `standby_source.sh` on a hand-made volume."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

VOLUME = """DATA=. RUN=. shared=. TLS_MODE=required TOPOLOGY=standalone log=appendonlydir/log.aof
    scripts=$0; . "$0/data_files.sh"; . "$0/role.sh"; . "$0/kept_files.sh"; . "$0/standby_source.sh"
    mkdir appendonlydir; echo appendonly yes > server.conf; echo file log.aof seq 1 type i > $MANIFEST; echo clean-5 > $HEARTBEAT
    touch -d @1000 $log $MANIFEST $HEARTBEAT; link_files; commit_pin one keys 0 none"""
LOADED = "touch users.acl; ln -s users.acl active.acl"


def run(folder, script):
    command = ["sh", "-uc", f"{VOLUME}; {script}", NODE_SCRIPTS]
    return subprocess.check_output(command, cwd=folder, stderr=subprocess.STDOUT, text=True).strip()


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (":", "clean-5-1000"),
        ("echo file log.aof seq 1 type i startoffset 0 endoffset 9 > new; mv new $MANIFEST", "clean-5-1000"),
        ("true > $HEARTBEAT; touch -d @1000 $HEARTBEAT", "1000"),
        ("rm -r appendonlydir; touch fenced", "restore-5-1000"),
        ("rm $HEARTBEAT; touch fenced", "unknown"),
        ("rm $HEARTBEAT", "unknown"),
        ("rm -r appendonlydir", "unknown"),
        ("echo older > $log", "unknown"),
        ("cp -p $log older; mv older $log", "unknown"),
        ("echo appendonly no > server.conf", "unknown"),
    ],
)
def test_only_untouched_or_restored_files_continue_the_last_run(tmp_path, change, expected):
    assert run(tmp_path, f"{change}; last_run || echo unknown") == expected


@pytest.mark.parametrize(("state", "expected"), [(":", "clean-5"), (f"{LOADED}; touch fenced", "clean-5"), (LOADED, "crash-77")])
def test_a_run_counts_once_it_is_open_to_applications(tmp_path, state, expected):
    assert run(tmp_path, f"date() {{ echo 77; }}; {state}; record_heartbeat crash; cat $HEARTBEAT") == expected
