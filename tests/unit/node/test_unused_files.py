"""Files that earlier settings left on a volume are not loaded (topologies/node/data_files.sh), in a real shell."""

import os
import subprocess
from pathlib import Path

import pytest

from topologies.docker.volumes.volume_files import LEFT
from topologies.paths import NODE_SCRIPTS

SCRIPT = 'say() { :; }; scripts=$1; . "$1/role.sh"; . "$1/data_files.sh"; set_aside_files_of_former_node; set_aside_unused_files'
NONE, RDB, AOF = 'appendonly no\nsave ""\n', "appendonly no\nsave 60 1\n", 'appendonly yes\nsave ""\n'
BOTH = "appendonly yes\nsave 60 1\n"
LOG, SNAPSHOT = "appendonlydir", "dump.rdb"


def loadable(folder: Path, declared: str, last: str, identity: str, *more: str) -> set[str]:
    """Which of its two data files a node still has where a server looks for them."""
    data = folder / "data"
    (data / LOG).mkdir(parents=True)
    (folder / "declared.conf").write_text(declared)
    files = {"server.conf": last, "identity": identity, SNAPSHOT: "x", f"{LOG}/appendonly.aof.manifest": "x"}
    for name, text in (files | dict.fromkeys(more, "x")).items():
        (data / name).write_text(text)
    env = {**os.environ, "DATA": str(data), "shared": str(folder)}
    subprocess.run(["sh", "-uc", SCRIPT, "sh", str(NODE_SCRIPTS)], env=env, check=True)
    found = {name for name in (LOG, SNAPSHOT) if (data / name).exists()}
    assert all((data / "unused" / name).exists() for name in {LOG, SNAPSHOT} - found), "nothing is deleted"
    return found


CASES = {
    "switched to none while it ran": (NONE, NONE, "persistence=yes", set()),
    "none since its start": (NONE, "appendonly no\n", "persistence=no", set()),
    "none, and rdb from now on": (RDB, "appendonly no\n", "persistence=no", set()),
    "none, and aof from now on": (AOF, NONE, "persistence=no", set()),
    "switched from none to rdb while it ran": (RDB, RDB, "persistence=no", {SNAPSHOT}),
    "rdb, and none from now on": (NONE, RDB, "persistence=yes", {SNAPSHOT}),
    "snapshots switched off by hand": (RDB, NONE, "persistence=yes", {SNAPSHOT}),
    "started from a snapshot, and has no log yet": (AOF, NONE, "persistence=yes", {SNAPSHOT}),
    "an earlier release has noted nothing": (NONE, "appendonly no\n", "", {SNAPSHOT}),
    "aof": (AOF, AOF, "persistence=yes", {LOG}),
    "aof, and none from now on": (NONE, AOF, "persistence=yes", {LOG}),
    "both": (BOTH, BOTH, "persistence=yes", {LOG, SNAPSHOT}),
    "its node has left the stack": (BOTH, BOTH, LEFT, set()),
}


@pytest.mark.parametrize("case", CASES)
def test_only_files_that_the_last_run_kept_up_to_date_are_loaded(case, tmp_path):
    declared, last, identity, expected = CASES[case]
    assert loadable(tmp_path, declared, last, identity) == expected


@pytest.mark.parametrize("mark", ["restored", "fenced"])
def test_the_files_of_a_restore_are_loaded_with_any_policy(mark, tmp_path):
    assert loadable(tmp_path, NONE, NONE, "persistence=no", mark) == {LOG, SNAPSHOT}


def test_a_node_that_has_left_forgets_its_role_too(tmp_path):
    loadable(tmp_path, AOF, AOF, LEFT, "nodes.conf", "sentinel.conf")
    assert [path.name for path in (tmp_path / "data").iterdir()] == ["unused"]


@pytest.mark.parametrize(("settings", "identity"), [(AOF, "persistence=yes"), (NONE, "persistence=no")])
def test_the_snapshot_of_a_full_sync_is_set_aside_silently(settings, identity, tmp_path, capfd):
    (tmp_path / "declared.conf").write_text(settings)
    (tmp_path / LOG).mkdir()
    files = {SNAPSHOT: "x", "server.conf": settings, "identity": identity, f"{LOG}/appendonly.aof.manifest": "x"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    env = {**os.environ, "DATA": str(tmp_path), "shared": str(tmp_path)}
    subprocess.run(["sh", "-uc", SCRIPT.replace("{ :; }", '{ echo "$*"; }'), "sh", str(NODE_SCRIPTS)], env=env, check=True)
    assert (tmp_path / "unused" / SNAPSHOT).exists()
    assert SNAPSHOT not in capfd.readouterr().out


@pytest.mark.parametrize(("mark", "is_back"), [("unrelated", True), ("restored", False)])
def test_a_missing_cluster_state_comes_back_unless_a_restore_has_removed_it(mark, is_back, tmp_path):
    (tmp_path / "last-nodes.conf").write_text("vars currentEpoch 3 lastVoteEpoch 0\n")
    (tmp_path / mark).touch()
    script = 'say() { :; }; replace() { echo "$2" > "$1"; }; . "$0/data_files.sh"; repair_cluster_state'
    subprocess.run(["sh", "-uc", script, NODE_SCRIPTS], env={**os.environ, "DATA": str(tmp_path)}, check=True)
    assert (tmp_path / "nodes.conf").exists() == is_back
