"""Which replaced data files a node keeps (topologies/node/kept_files.sh), run in a real shell."""

import os
import subprocess
from pathlib import Path

import pytest

from topologies.paths import NODE_SCRIPTS

STUBS = """
. "$0"
say() { :; }; last_append_only() { echo no; }; declared_persistence() { echo yes; }
field() { sed -n "s/^$1://p"; }
ask() { if [ "$4" = INFO ]; then printf '%s\\n' $INFO; else echo "title $TITLE"; fi; }
df() { echo "disk 1 1 $FREE_KB"; }
save() { echo "$1" > "$DATA/new" && mv "$DATA/new" "$DATA/dump.rdb"; }
"""
BEFORE = "role:master master_replid:old total_net_repl_input_bytes:0 db0:keys=1"


def run(data: Path, script: str, **variables: str) -> None:
    env = {**os.environ, "DATA": str(data), "PORT": "1", "SHARD_PEERS": "peer", "TITLE": "", "INFO": BEFORE, **variables}
    command = ["sh", "-uc", f"{STUBS}{script}; :", NODE_SCRIPTS / "kept_files.sh"]
    assert subprocess.run(command, env=env, capture_output=True, check=True).stderr == b""


def kept(data: Path) -> list[str]:
    return [path.read_text().strip() for path in sorted(data.glob("kept/*/dump.rdb"))]


@pytest.mark.parametrize(
    ("info", "title", "is_kept"),
    [
        ("role:slave master_replid:new", "", True),
        ("role:slave master_replid:new", "continues:other", True),
        ("role:slave master_replid:new", "continues:old", False),
        ("role:slave master_replid:old", "", False),
        ("role:slave master_replid:new master_replid2:old", "", False),
        ("role:master master_replid:new total_net_repl_input_bytes:0", "", False),
        ("role:master master_replid:new total_net_repl_input_bytes:99", "", True),  # promoted right after a full sync
    ],
)
def test_files_are_kept_unless_the_new_data_continues_them(info: str, title: str, is_kept: bool, tmp_path: Path) -> None:
    run(tmp_path, "save before; review_pin; save after")
    for undecided in ("", "role:slave master_replid:old loading:1"):
        run(tmp_path, "review_pin", INFO=undecided)
    run(tmp_path, "review_pin; review_pin", INFO=info, TITLE=title)
    assert kept(tmp_path) == ["before"] * is_kept
    assert (tmp_path / "pinned/dump.rdb").samefile(tmp_path / "dump.rdb")


@pytest.mark.parametrize(
    ("meanwhile", "is_kept"), [(":", False), ("save after", True), ('save restored; touch "$DATA/fenced"', False)]
)
def test_a_kill_before_the_review_loses_nothing(meanwhile: str, is_kept: bool, tmp_path: Path) -> None:
    run(tmp_path, f"save before; review_pin; {meanwhile}; pin_at_start")
    assert kept(tmp_path) == ["before"] * is_kept


def test_the_files_of_an_earlier_release_are_kept(tmp_path: Path) -> None:
    run(tmp_path, "save before; pin_at_start; save after; review_pin", INFO="role:slave master_replid:new")
    assert kept(tmp_path) == ["before"]


@pytest.mark.parametrize(("free_kb", "left"), [(9000, "145"), (250, "15"), (150, "1"), (50, "")])
def test_the_oldest_copy_goes_first_and_the_largest_last(free_kb: int, left: str, tmp_path: Path) -> None:
    (tmp_path / "dump.rdb").write_bytes(os.urandom(100_000))
    for name in "12345":
        (tmp_path / "kept" / name).mkdir(parents=True)
        (tmp_path / "kept" / name / "dump.rdb").write_bytes(os.urandom(50_000 if name == "1" else 10))
    run(tmp_path, "prune_kept_files", FREE_KB=str(free_kb))
    assert sorted(path.name for path in tmp_path.glob("kept/*")) == list(left)
