"""What a node records of the replication stream, and what it concludes from the records (history.sh, lost_writes.sh)."""

import os
import re
import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.servers.resp import packed

PRELUDE = """
DATA=$PWD shared=$PWD PORT=1
scripts=$0; . "$0/data_files.sh"; . "$0/kept_files.sh"
whole_lines() { tr -d '\\000' < "$1"; }
field() { sed -n "s/^$1://p"; }
ask() { cat "$2" 2>/dev/null; }
"""
ENDLESS = "9" * 18
SET = packed(b"SET", b"key", b"x" * 21)
assert len(SET) == 50


@pytest.fixture
def shell(tmp_path):
    for folder in ("histories", "appendonlydir"):
        (tmp_path / folder).mkdir()
    (tmp_path / "appendonlydir/appendonly.aof.manifest").write_text("file a.incr.aof seq 1 type i\n")
    (tmp_path / "monitor.password").touch()

    def run(script: str, files: dict[str, str] | None = None) -> str:
        for name, text in (files or {}).items():
            (tmp_path / name).write_text(text)
        command = ["sh", "-uc", PRELUDE + script, NODE_SCRIPTS]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=60)
        assert done.stderr == ""
        return done.stdout.strip()

    return run


def sample(offset: int, log_bytes: int | None = None, history: str = "one", saves: int = 0, **more: int) -> str:
    """The calls for one reply to INFO. Without `log_bytes`, the server writes no append-only file."""
    fields = {"loading": 0, "rdb_saves": saves}
    if log_bytes is not None:
        fields["aof_current_size"] = log_bytes
    fields |= more | {"master_replid": history, "master_repl_offset": offset}
    return "".join(f"note_sample {name} {value}\n" for name, value in fields.items())


FIRST = sample(1000, 100)
RECORDS = {
    # name: the samples, and then "BYTES WRITTEN OFFSET NOISE"
    "the first sample": ([FIRST], "100 1000 1000 0"),
    "a write": ([FIRST, sample(1050, 150)], "150 1050 1050 0"),
    "a write that is still in the buffer": ([FIRST, sample(1050, 100, aof_buffer_length=50)], "150 1050 1050 0"),
    "a ping": ([FIRST, sample(1014, 100)], "100 1000 1014 0"),
    "a ping before a write": ([FIRST, sample(1014, 100), sample(1064, 150)], "150 1064 1064 14"),
    "a ping long before a write": ([FIRST, *[sample(1014, 100)] * 3, sample(1064, 150)], "150 1064 1064 0"),
    "the log has more than the stream": ([FIRST, sample(1050, 173)], "173 1050 1050 0"),
    "a rewrite": ([FIRST, sample(1000, 40)], "40 1000 1000 0"),
    "another history before": ([sample(5, 100, history="other"), FIRST], "100 1000 1000 0"),
    "a snapshot beside a log": ([FIRST, sample(1014, 100, saves=1)], "100 1000 1014 0"),
    "writes without a log": ([sample(1000), sample(1050)], "0 1000 1050 0"),
    "a snapshot without a log": ([sample(1000), sample(1050, saves=1)], "0 1050 1050 50"),
    "the server loads": ([FIRST, sample(5, 0, loading=1)], "100 1000 1000 0"),
    "a full sync runs": ([FIRST, sample(5, 0, master_sync_in_progress=1)], "100 1000 1000 0"),
    "it has never been in sync": ([FIRST, sample(5, 0, master_link_down_since_seconds=-1)], "100 1000 1000 0"),
    "a failed record is written again": (["rmdir histories\n", FIRST, "mkdir histories\n", FIRST], "100 1000 1000 0"),
    "the same sample is not written again": ([FIRST, "echo untouched > histories/one\n", FIRST], "untouched"),
}


@pytest.mark.parametrize("case", RECORDS)
def test_the_record_after_some_samples(shell, case):
    samples, expected = RECORDS[case]
    assert shell("".join(samples) + "cat histories/one") == expected


@pytest.mark.parametrize(
    ("samples", "expected"),
    [
        ([FIRST, sample(1014, 100), sample(1028, 100), sample(1078, 150)], ["1000 100", "1028 100", "1078 150"]),
        ([FIRST, sample(1050, 150), sample(1050, 40)], ["1050 40"]),
        ([FIRST, sample(1050, 150, aof_base_size=150)], ["1050 150"]),
    ],
    ids=["around each growth", "a smaller log", "another base"],
)
def test_the_samples_of_the_present_log_are_listed(shell, samples, expected):
    listed = shell("note_sample role master\n" + "".join(samples) + "cat histories/one.samples")
    assert listed.splitlines() == ["master", *expected]


def test_a_full_list_of_samples_still_reaches_back_to_the_beginning(shell):
    samples = "".join(sample(1000 + 50 * number, 100 + 50 * number) for number in range(100))
    role, *listed = shell(f"MOST_SAMPLES=20; note_sample role master\n{samples} cat histories/one.samples").splitlines()
    offsets = [int(line.split()[0]) for line in listed]
    assert role == "master"
    assert len(offsets) <= 20
    assert offsets == sorted(offsets)
    assert offsets[0] == 1000


def listed(*samples: str, role: str = "master") -> dict[str, str]:
    """The files for these "OFFSET BYTES"."""
    offset, size = samples[-1].split()
    written = next(sample.split()[0] for sample in samples if sample.endswith(f" {size}"))
    return {"histories/one.samples": "\n".join((role, *samples, "")), "histories/one": f"{size} {written} {offset} 0\n"}


QUIET = listed("1000 100")
FOUND_AT_150 = {"search": "150\n"}
VERDICTS = {
    # name: the number of writes of 50 bytes in the log, the samples and answers, how far the stack has the history, the verdict
    "all of it": (2, QUIET, "1000 exact p", "covered"),
    "only pings are missing": (2, listed("1000 100", "1900 100"), "1000 exact p", "covered"),
    "a clean stop": (4, QUIET, f"{ENDLESS} exact p", "covered"),
    "the branch is at a sample": (4, listed("1000 100", "9000 200"), "1000 exact p", "lacking 100 one 100 100"),
    "nothing but writes between two samples": (4, listed("1000 100", "1100 200"), "1050 exact p", "lacking 50 one 150 150"),
    "nothing but writes after the last sample": (4, QUIET, "1100 exact p", "covered"),
    "one write of many is missing": (200, QUIET, "10850 exact p 10850/0/3=a", "unknown 9900 one 100 10000"),
    "messages after the branch are no writes": (8, listed("1000 100", "9000 400"), "1050 exact p", "lacking 195 one 100 205"),
    "messages may hide a write": (4, QUIET, "3000 exact p", "unknown 100 one 100 200"),
    "the fingerprint reveals it": (4, QUIET | FOUND_AT_150, "3000 exact p 3000/0/3=a", "lacking 50 one 150 150"),
    "the fingerprint is at the end": (3, QUIET | FOUND_AT_150, "3000 exact p 3000/0/3=a", "covered"),
    "it is older than the promotion": (4, QUIET | FOUND_AT_150, "3050 exact p 3000/0/3=a", "covered"),
    "a replica that was behind": (4, listed("1000 100", role="slave"), "3000 exact p", "covered"),
    "a replica that was ahead": (4, listed("1000 100", "3100 200", role="slave"), "3000 exact p", "unknown 100 one 100 200"),
    "a restarted primary has them all": (4, listed("1000 100", "9000 200"), "1100 estimated p 1000/100/", "covered"),
    "it lacks one": (4, listed("1000 100", "9000 200"), "1050 estimated p 1000/50/", "lacking 50 one 150 150"),
    "only keys have expired": (4, QUIET | {"deletes": "1\n"}, "1000 exact p", "covered"),
    "a log that has shrunk": (2, listed("1000 100", "1050 150"), "1000 exact p", "covered"),
    "a rewrite after the branch": (2, QUIET, "900 exact p", "lacking 100"),
    "a record of release 0.9": (3, {"histories/one": "100 1000 1000 0\n"}, "1000 exact", "lacking 50 one 100 100"),
    "a damaged sample": (4, listed("1000 100", "10\0\0", "9000 200"), "1000 exact p", "lacking 100 one 100 100"),
    "a record that is cut short": (2, {"histories/one": "100 1100 1100\n"}, "1100 exact p", ""),
    "a reach that is cut short": (2, QUIET, "1100", ""),
    "no record": (2, {}, "1100 exact p", ""),
    "no primary knows the history": (2, QUIET, None, ""),
}
SCRIPTS = """
ask() { cat > /dev/null; case $6 in "$FIND_FINGERPRINT") cat search ;; *) cat deletes ;; esac 2>/dev/null; }
"""


@pytest.mark.parametrize("case", VERDICTS)
def test_the_verdict_on_replaced_files(shell, tmp_path, case):
    writes, files, reached, expected = VERDICTS[case]
    (tmp_path / "appendonlydir/a.incr.aof").write_bytes(SET * writes)
    if reached:
        files = files | {"histories/one.reached": f"{reached}\n"}
    assert shell(f"{SCRIPTS}verdict_on . one", files) == expected


def test_logs_with_the_same_commands_have_the_same_fingerprint(shell, tmp_path):
    def fingerprint(log: bytes, salt: str = "one") -> str:
        (tmp_path / "appendonlydir/a.incr.aof").write_bytes(log)
        return shell(f"fingerprint_at . {len(log)}", {"monitor.password": salt})

    writes = [packed("SET", f"key:{number}", b"\0\xff" * 50) for number in range(10)]
    plain = fingerprint(b"".join(writes))
    assert re.fullmatch("3=[0-9a-f]{12},24=[0-9a-f]{12}", plain)
    assert fingerprint((b"#TS:1800000000\r\n" + packed("SELECT", 0)).join(writes)) == plain
    assert fingerprint(writes[-1]).partition(",")[0] == plain.partition(",")[0]
    assert fingerprint(b"".join(writes[:-1])) != plain
    assert fingerprint(b"".join(writes), salt="another") != plain
    assert fingerprint(b"") == ""


def test_a_history_that_the_other_site_has_needs_no_record(shell):
    assert shell("verdict_on . one", {"histories/one.covered": ""}) == "covered"


@pytest.mark.parametrize(
    ("reply", "expected"),
    [
        ("role:master\nmaster_replid:one\nmaster_repl_offset:70", "70 exact peer"),
        ("role:master\nmaster_replid:two\nmaster_replid2:one\nmaster_repl_offset:70\nsecond_repl_offset:51", "50 exact peer"),
        ("role:master\nmaster_replid:two\ntitle continues:one,5@zero", f"{ENDLESS} exact peer"),
        ("role:master\nmaster_replid:two\ntitle continues:40@one,5@zero", "40 estimated peer"),
        ("role:master\nmaster_replid:three\ntitle continues:90@two,30@one", "30 estimated peer"),
        ("role:master\nmaster_replid:two\ntitle continues:zero", "earlier answer"),
        ("role:master\ntitle log-tail:one/30/10/3=a continues:40@one", "40 estimated peer 30/10/3=a"),
        ("role:master\ntitle log-tail:two/30/10/3=a continues:40@one", "40 estimated peer"),
        ("role:slave\nmaster_replid:one\nmaster_repl_offset:70", "earlier answer"),
        ("", "earlier answer"),
    ],
)
def test_how_much_of_a_history_a_primary_has(shell, reply, expected):
    files = {"peer": reply, "histories/one.reached": "earlier answer"}
    assert shell("learn_reach one 'silent peer'; cat histories/one.reached", files) == expected


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        ("100 900 1000 0\n", "1050"),
        ("200 900 1000 0\n", "850"),
        ("0 900 1000 0\n", "unknown"),
        ("100 900\n", "unknown"),
        ("", "unknown"),
    ],
)
def test_how_far_a_log_of_150_bytes_reaches(shell, record, expected):
    assert shell("reach_of one 150 || echo unknown", {"histories/one": record}) == expected


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (":", "one"),
        ("touch -d @1000 histories/one", "unknown"),
        ("touch -d @3000 histories/one", "unknown"),
        ("rm histories/one", "unknown"),
        ('rm "$MANIFEST"; touch histories/one', "unknown"),
    ],
    ids=["sampled since", "replaced since", "an old copy was put there", "no record", "no log"],
)
def test_a_log_belongs_to_the_history_that_was_sampled_after_it_was_replaced(shell, tmp_path, change, expected):
    os.utime(tmp_path / "appendonlydir/appendonly.aof.manifest", (2000, 2000))
    assert shell(f"{change}; history_of_log || echo unknown", {"histories/one": "100 1000 1000 0\n"}) == expected
