"""When the watcher asks the server about its files, and how it finds a hole in a log that grows (kept_files.sh, log_holes.sh)."""

import os
import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

PRELUDE = """
. "$scripts/data_files.sh"; . "$scripts/kept_files.sh"
field() { sed -n "s/^$1://p"; }
"""
BASE, WRITE = b"REDIS0012" + bytes(20), b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"


@pytest.fixture
def shell(tmp_path):
    def run(script: str) -> list[str]:
        env = {"PATH": os.environ["PATH"], "DATA": str(tmp_path), "scripts": str(NODE_SCRIPTS), "PORT": "1"}
        done = subprocess.run(["sh", "-uc", PRELUDE + script], env=env, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.stderr == ""
        return done.stdout.split()

    return run


@pytest.mark.parametrize(
    ("hole", "uncounted", "expected"),
    [
        (0, b"", "none"),
        (0, WRITE, "none"),
        (0, b"#TS:1\r\n", "none"),
        (1, WRITE, "found"),
        (10, b"", "found"),
        (250, b"", "found"),
    ],
)
def test_a_hole_is_found_although_the_log_grows_by_more_before_the_server_answers(shell, tmp_path, hole, uncounted, expected):
    (logs := tmp_path / "appendonlydir").mkdir()
    (logs / "appendonly.aof.manifest").write_text("file a.base.rdb seq 1 type b\nfile a.incr.aof seq 1 type i\n")
    (logs / "a.base.rdb").write_bytes(BASE)
    (logs / "a.incr.aof").write_bytes(WRITE + bytes(hole) + WRITE)
    (tmp_path / "meanwhile").write_bytes(20 * WRITE + uncounted)
    info = f"aof_enabled:1 aof_rewrite_in_progress:0 aof_rewrite_scheduled:0 aof_current_size:{len(BASE + 22 * WRITE)}"
    assert shell(f"ask() {{ cat meanwhile >> {logs}/a.incr.aof; printf '%s\\n' {info}; }}; look_for_hole") == [expected]


@pytest.mark.parametrize("missing", [0, 1, 2, 10, len(WRITE), 3 * len(WRITE) - 1, 1000])
def test_a_log_that_is_shorter_than_the_server_has_counted_has_no_hole(shell, tmp_path, missing):
    (logs := tmp_path / "appendonlydir").mkdir()
    (logs / "appendonly.aof.manifest").write_text("file a.base.rdb seq 1 type b\nfile a.incr.aof seq 1 type i\n")
    (logs / "a.base.rdb").write_bytes(BASE)
    (logs / "a.incr.aof").write_bytes(3 * WRITE)
    info = f"aof_enabled:1 aof_rewrite_in_progress:0 aof_rewrite_scheduled:0 aof_current_size:{len(BASE + 3 * WRITE) + missing}"
    assert shell(f"ask() {{ printf '%s\\n' {info}; }}; look_for_hole") == ["none"]


STEPS = """
review_pin() { echo review; is_reviewed=yes; }; prune_kept_files() { echo prune; }; signal_to_monitoring() { echo signal; }
rewrite_log_with_hole() { :; }
seconds() { for _ in $(seq "$1"); do review_files; done; }
seconds 1 >/dev/null
"""


@pytest.mark.parametrize(
    ("meanwhile", "reviews", "prunes"), [(":", 0, 1), ("has_news=yes", 1, 1), ("log_hole=found", 6, 6), ("is_reviewed=''", 1, 1)]
)
def test_in_an_idle_minute_the_server_is_asked_only_for_a_reason(shell, meanwhile, reviews, prunes):
    steps = shell(f"{STEPS}{meanwhile}; seconds 60")
    assert [steps.count(step) for step in ("review", "prune", "signal")] == [reviews, prunes, 6]


LOOKS = """
mkdir appendonlydir; touch "$MANIFEST"; say() { :; }; free_kilobytes() { echo 1; }
look_for_hole() { read -r look <&3; echo "${look#unsure}"; }
me() { echo "$1" >> sent; echo Background; }
"""


@pytest.mark.parametrize(
    ("before", "looks", "meanwhile", "after"),
    [
        ("", "none", ":", []),
        ("", "unsure", ":", []),
        ("", "found found", ":", ["rewritten", "BGREWRITEAOF"]),
        ("", "found none", ":", ["found"]),
        ("", "found found", "free_kilobytes() { echo 0; }", ["found"]),
        ("", "found found", "me() { echo ERR; }", ["found"]),
        ("", "found found", "touch fenced", []),
        ("found", "unsure", ":", ["found"]),
        ("found", "none", ":", []),
        ("rewritten", "found found", ":", ["rewritten"]),
        ("rewritten", "none", ":", []),
    ],
)
def test_a_hole_is_rewritten_once_after_two_looks(shell, tmp_path, before, looks, meanwhile, after):
    (tmp_path / "looks").write_text(looks.replace(" ", "\n") + "\n")
    (tmp_path / "sent").touch()
    assert shell(f"{LOOKS}{meanwhile}; log_hole={before}; rewrite_log_with_hole 3< looks; echo $log_hole; cat sent") == after
