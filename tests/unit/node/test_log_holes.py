"""Which zeros a node cuts out of an append-only file that its server has refused (log_holes.sh), run in real shells."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.servers.resp import packed

SCRIPT = """
. "$scripts/data_files.sh"; . "$scripts/kept_files.sh"
say() { printf '%s\\n' "$*"; }; last_append_only() { echo yes; }
link_files && commit_pin one keys 0 none && close_log_holes && is_pin_current
"""
CHECKER = r"""
import re, sys
data = open(sys.argv[1], "rb").read()
whole = re.match(rb"(\*3\r\n(\$3\r\n...\r\n){3})*", data)
print(f"size={len(data)}, ok_up_to={whole.end()}, diff=0")
"""
"""Stands in for redis-check-aof, and knows only commands like those below."""
FIRST, SECOND, THIRD = (packed(b"SET", key, b"\0\0\0") for key in (b"one", b"two", b"six"))
HOLE = bytes(5000)
LOG = "appendonly.aof.1.incr.aof"
WRITTEN_AT = 1_700_000_000


def close_holes(data: Path, content: bytes) -> bool:
    """Whether the node has changed a log with this content, and its pinned link with it."""
    logs, programs = data / "appendonlydir", data / "bin"
    for folder in (logs, programs):
        folder.mkdir()
    (logs / "appendonly.aof.manifest").write_text(f"file {LOG} seq 1 type i\n")
    (logs / LOG).write_bytes(content)
    os.utime(logs / LOG, (WRITTEN_AT, WRITTEN_AT))
    (programs / "redis-check-aof").write_text(f"#!{sys.executable} -S{CHECKER}")
    (programs / "redis-check-aof").chmod(0o755)
    env = {"PATH": f"{programs}:{os.environ['PATH']}", "DATA": str(data), "scripts": str(NODE_SCRIPTS)}
    done = subprocess.run(["sh", "-c", SCRIPT], env=env, capture_output=True, text=True, check=False)
    assert done.stderr == ""
    assert {path.name for path in logs.iterdir()} == {"appendonly.aof.manifest", LOG}
    assert (logs / LOG).stat().st_mtime == WRITTEN_AT
    return done.returncode == 0


@pytest.mark.parametrize(
    "parts",
    [(FIRST, HOLE, SECOND), (FIRST, b"\0", SECOND), (HOLE, FIRST), (FIRST, HOLE, SECOND, HOLE, THIRD), (HOLE, FIRST, SECOND[:9])],
    ids=["between commands", "one zero", "at the start", "two holes", "before a torn end"],
)
def test_zeros_between_whole_commands_are_cut_out_and_the_original_is_kept(parts: tuple[bytes, ...], tmp_path: Path) -> None:
    assert close_holes(tmp_path, b"".join(parts))
    assert (tmp_path / "appendonlydir" / LOG).read_bytes() == b"".join(part for part in parts if any(part))
    assert [path.read_bytes() for path in tmp_path.glob("damaged-*/*")] == [b"".join(parts)]


@pytest.mark.parametrize(
    "parts",
    [(FIRST, SECOND), (FIRST, SECOND[:9], HOLE, THIRD), (FIRST, HOLE, SECOND[9:], THIRD), (FIRST, HOLE), (FIRST, b"?", SECOND)],
    ids=["whole", "over the end of a command", "over the start of a command", "at the end", "no zeros"],
)
def test_other_damage_is_left_to_a_person(parts: tuple[bytes, ...], tmp_path: Path) -> None:
    assert not close_holes(tmp_path, b"".join(parts))
    assert (tmp_path / "appendonlydir" / LOG).read_bytes() == b"".join(parts)
    assert list(tmp_path.glob("damaged-*")) == []
