"""What a node does with data files that its server cannot load (topologies/node/data_files.sh), run in a real shell."""

import os
import subprocess
from pathlib import Path

import pytest

from topologies.paths import NODE_SCRIPTS

PRIMARY, ID = "10.0.0.11", "a" * 40
SCRIPT = """
say() { printf '%s\\n' "$*"; }
field() { sed -n "s/^$1://p"; }
scripts=${0%/*}; . "$0"; . "$scripts/role.sh"
ask() {
    [ "$2" = "$ALIVE" ] || return 0
    case "$*" in *ROLE) echo master ;; *MYID) echo "$ID" ;; *NODES) echo "$PEER_VIEW" ;;
        *INFO) echo cluster_slots_assigned:16384 ;; esac
}
set_aside_damaged_files
"""
CHECKER = '#!/bin/sh\n! grep -q damaged "$1"\n'


def volume(folder: Path, damaged: str = "appendonly.aof.1.incr.aof") -> Path:
    """A data volume with an append-only file, of which one part is damaged."""
    logs = folder / "appendonlydir"
    logs.mkdir(parents=True)
    names = ("appendonly.aof.1.base.rdb", "appendonly.aof.1.incr.aof")
    (logs / "appendonly.aof.manifest").write_text("".join(f"file {name} seq 1 type b\n" for name in names))
    for name in names:
        (logs / name).write_text("damaged" if name == damaged else "whole")
    (folder / "dump.rdb").write_text("whole")
    return folder


def run(
    data: Path, tmp_path: Path, topology: str = "replication", role: str = f"replicaof {PRIMARY} 6379", alive: str = PRIMARY
) -> str:
    """What the node says; `alive` is the address of the only other node that answers, as primary."""
    (data / "server.conf").write_text(f"{role}\nappendonly yes\n")
    programs = tmp_path / "bin"
    programs.mkdir(exist_ok=True)
    for name in ("redis-check-aof", "redis-check-rdb"):
        (programs / name).write_text(CHECKER)
        (programs / name).chmod(0o755)
    env = {
        **os.environ, "PATH": f"{programs}:{os.environ['PATH']}", "DATA": str(data), "TOPOLOGY": topology,
        "ALIVE": alive, "ID": ID, "PORT": "6379", "PEERS": PRIMARY,
        "PEER_VIEW": f"{'b' * 40} 10.0.0.12:6379@16379 slave {ID} 0 0 1 connected",
    }  # fmt: skip
    command = ["sh", "-uc", SCRIPT, str(NODE_SCRIPTS / "data_files.sh")]
    return subprocess.run(command, env=env, capture_output=True, text=True, check=True).stdout


def kept(data: Path) -> set[str]:
    return {str(path.relative_to(data)).split("/", 1)[1] for path in data.glob("damaged-*/**/*") if path.is_file()}


@pytest.mark.parametrize("damaged", ["appendonly.aof.1.incr.aof", "appendonly.aof.1.base.rdb"])
def test_a_replica_keeps_its_damaged_files_aside_and_copies_anew(damaged: str, tmp_path: Path) -> None:
    data = volume(tmp_path / "data", damaged)
    assert f"copies its data from {PRIMARY}" in run(data, tmp_path)
    assert {path.name for path in data.iterdir() if not path.name.startswith("damaged-")} == {"server.conf"}
    assert {f"appendonlydir/{damaged}", "dump.rdb"} <= kept(data)


@pytest.mark.parametrize(
    ("role", "alive"),
    [("", PRIMARY), (f"replicaof {PRIMARY} 6379", "10.0.0.99")],
    ids=["a primary or standalone", "a replica whose primary is silent"],
)
def test_what_may_be_the_only_copy_is_not_touched(role: str, alive: str, tmp_path: Path) -> None:
    data = volume(tmp_path / "data")
    assert "nothing was changed" in run(data, tmp_path, role=role, alive=alive)
    assert (data / "appendonlydir" / "appendonly.aof.1.incr.aof").exists()
    assert kept(data) == set()


def test_whole_files_stay_when_a_server_ends_for_another_reason(tmp_path: Path) -> None:
    data = volume(tmp_path / "data", damaged="")
    assert run(data, tmp_path) == ""
    assert (data / "dump.rdb").exists()


def test_in_a_cluster_the_primary_has_to_be_the_very_node_that_was_followed(tmp_path: Path) -> None:
    """Another one at its address came back empty: what the replica holds may be all that is left."""
    for number, (followed, is_kept) in enumerate(((ID, False), ("c" * 40, True))):
        data = volume(tmp_path / f"data-{number}")
        own = f"{'b' * 40} :0@0 myself,slave {followed} 0 0 1 connected"
        lines = f"{own}\n{followed} {PRIMARY}:6379@16379 master - 0 0 1 connected 0-99\n"
        (data / "nodes.conf").write_text(lines)
        run(data, tmp_path, "cluster", role="")
        assert (data / "appendonlydir").exists() == is_kept


def test_a_former_cluster_primary_copies_from_the_node_that_took_over(tmp_path: Path) -> None:
    data = volume(tmp_path / "data")
    (data / "nodes.conf").write_text(f"{'b' * 40} :0@0 myself,master - 0 0 1 connected 0-99\n")
    assert "took over" in run(data, tmp_path, "cluster", role="")


WHOLE_STATE, LAST_STATE = "own\nvars currentEpoch 4 lastVoteEpoch 0\n", "last\nvars currentEpoch 3 lastVoteEpoch 0\n"
MANIFEST, LOG = "appendonlydir/appendonly.aof.manifest", "appendonlydir/a.incr.aof"
STUBS = """
DATA=.; . "$0/data_files.sh"
say() { echo "$*"; }; replace() { echo "$2" > "$1"; }; last_append_only() { cat appendonly; }
aof_checker() { echo check; }; rdb_checker() { echo check; }
check() { echo "size=1, ok_up_to=$(cat readable 2>/dev/null), diff=0"; ! grep -q damaged "$1"; }
"""


def on_volume(folder: Path, files: dict[str, str], script: str) -> str:
    (folder / "appendonlydir").mkdir()
    for name, text in files.items():
        (folder / name).write_text(text)
    done = subprocess.run(["sh", "-uc", STUBS + script, NODE_SCRIPTS], cwd=folder, capture_output=True, text=True, check=False)
    assert done.stderr == ""
    return done.stdout.strip()


WITH_LOG = {"appendonly": "yes", MANIFEST: "file a.incr.aof seq 1 type i\n", LOG: "whole"}
DAMAGE = {
    "a whole log": (WITH_LOG, ""),
    "a damaged log": ({**WITH_LOG, LOG: "damaged"}, LOG),
    "a missing part": ({**WITH_LOG, MANIFEST: "file b.incr.aof seq 1 type i\n"}, "appendonlydir/b.incr.aof"),
    "an empty manifest": ({**WITH_LOG, MANIFEST: ""}, MANIFEST),
    "a manifest that is cut short": ({**WITH_LOG, MANIFEST: WITH_LOG[MANIFEST] + "file b.in"}, MANIFEST),
    "no manifest": ({"appendonly": "yes", LOG: "damaged"}, ""),
    "a damaged snapshot beside a log": ({**WITH_LOG, "dump.rdb": "damaged"}, ""),
    "a damaged snapshot": ({"appendonly": "no", "dump.rdb": "damaged"}, "dump.rdb"),
    "a damaged log beside a snapshot": ({**WITH_LOG, LOG: "damaged", "appendonly": "no", "dump.rdb": "whole"}, ""),
    "no files": ({"appendonly": "no"}, ""),
}


@pytest.mark.parametrize("case", DAMAGE)
def test_only_a_file_that_the_server_loads_counts_as_damaged(case: str, tmp_path: Path) -> None:
    files, expected = DAMAGE[case]
    assert on_volume(tmp_path, files, "damaged_file").removeprefix("./") == expected


@pytest.mark.parametrize(
    ("log", "readable", "size"),
    [
        ("data" + "\0" * 65536, "4", 4),
        ("data" + "\0" * 65537, "4", 65541),
        ("data\0", "", 5),
        ("data\0torn", "4", 9),
        ("", "0", 0),
    ],
    ids=["the longest tail", "too long", "the checker does not say", "it ends in data", "empty"],
)
def test_only_a_short_tail_of_zeros_is_cut_off(log: str, readable: str, size: int, tmp_path: Path) -> None:
    on_volume(tmp_path, {LOG: log, "readable": readable}, "cut_zero_tail")
    assert (tmp_path / LOG).stat().st_size == size


def test_only_temporary_files_are_leftovers(tmp_path: Path) -> None:
    leftovers = ("temp-7.rdb", "temp-rewriteaof-7.aof", "appendonlydir/temp-closed", "nodes.conf.tmp-7", "crashes.new")
    others = ("dump.rdb", LOG, "nodes.conf", "crashes", "temp-notes")
    on_volume(tmp_path, dict.fromkeys(leftovers + others, "x"), "remove_leftovers")
    assert {name for name in leftovers + others if (tmp_path / name).exists()} == set(others)


@pytest.mark.parametrize(
    ("step", "present", "last", "expected"),
    [
        ("repair_cluster_state", WHOLE_STATE, LAST_STATE, [WHOLE_STATE, LAST_STATE]),
        ("repair_cluster_state", "own\nvars curr", LAST_STATE, [LAST_STATE, LAST_STATE]),
        ("touch restored; repair_cluster_state", "", LAST_STATE, [LAST_STATE, LAST_STATE]),
        ("repair_cluster_state", "own\n", "last\n", ["own\n", "last\n"]),
        ("back_up_cluster_state", WHOLE_STATE, LAST_STATE, [WHOLE_STATE, WHOLE_STATE]),
        ("back_up_cluster_state", "own\n", LAST_STATE, ["own\n", LAST_STATE]),
    ],
)
def test_only_a_whole_cluster_state_replaces_another(step: str, present: str, last: str, expected, tmp_path: Path) -> None:
    on_volume(tmp_path, {"nodes.conf": present, "last-nodes.conf": last}, step)
    assert [(tmp_path / name).read_text() for name in ("nodes.conf", "last-nodes.conf")] == expected
