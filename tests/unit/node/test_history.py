"""What a node records of the replication stream, and what it concludes from the records (history.sh), run in real shells."""

import os
import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.servers.resp import packed

PRELUDE = """
DATA=$PWD shared=$PWD PORT=1
. "$0/data_files.sh"; . "$0/history.sh"
field() { sed -n "s/^$1://p"; }
ask() { cat "$2" 2>/dev/null; }
"""
ENDLESS = "9" * 18
SET, DEL = packed(b"SET", b"key", b"x" * 21), packed(b"DEL", b"k" * 30)
assert len(SET) == len(DEL) == 50


@pytest.fixture
def shell(tmp_path):
    for folder in ("histories", "appendonlydir"):
        (tmp_path / folder).mkdir()
    (tmp_path / "appendonlydir/appendonly.aof.manifest").write_text("file a.incr.aof seq 1 type i\n")
    (tmp_path / "declared.conf").touch()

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


VERDICTS = {
    # name: the log, the record, how far the stack has the history, the verdict
    "all of it": (SET * 2, "100 1100 1100 0", "1100 exact", "covered"),
    "only pings are missing": (SET * 2, "100 1100 1900 0", "1100 exact", "covered"),
    "as much as a SELECT": (SET * 2, "100 1100 1100 0", "1077 exact", "covered"),
    "one byte more": (SET * 2, "100 1100 1100 0", "1076 exact", "lacking 24"),
    "noise excuses an estimate": (SET * 2, "100 1100 1100 27", "1050 estimated", "covered"),
    "too little noise": (SET * 2, "100 1100 1100 26", "1050 estimated", "lacking 50"),
    "noise excuses no exact offset": (SET * 2, "100 1100 1100 27", "1050 exact", "lacking 50"),
    "growth counts from the last sample": (SET * 3, "100 1100 1900 0", "1900 exact", "lacking 50"),
    "a 64th of the growth was under way": (SET * 66, "100 1100 1100 0", "4227 exact", "covered"),
    "more than a 64th": (SET * 66, "100 1100 1100 0", "4226 exact", "lacking 74"),
    "a log that has shrunk": (SET, "100 1100 1900 0", "1000 exact", "lacking 100"),
    "only deletes": (SET + DEL, "100 1100 1100 0", "1050 exact", "covered 50"),
    "a write before the delete": (SET + DEL, "100 1100 1100 0", "1000 exact", "lacking 100"),
    "a record that is cut short": (SET * 2, "100 1100 1100", "1100 exact", ""),
    "a reach that is cut short": (SET * 2, "100 1100 1100 0", "1100", ""),
    "no record": (SET * 2, None, "1100 exact", ""),
    "no primary knows the history": (SET * 2, "100 1100 1100 0", None, ""),
}


@pytest.mark.parametrize("case", VERDICTS)
def test_the_verdict_on_replaced_files(shell, tmp_path, case):
    log, record, reached, expected = VERDICTS[case]
    (tmp_path / "appendonlydir/a.incr.aof").write_bytes(log)
    files = {name: f"{text}\n" for name, text in {"histories/one": record, "histories/one.reached": reached}.items() if text}
    assert shell("verdict_on . one", files) == expected


@pytest.mark.parametrize(("reached", "expected"), [(1043, "covered"), (1042, "lacking 58")])
def test_timestamps_in_the_log_are_no_writes(shell, tmp_path, reached, expected):
    (tmp_path / "appendonlydir/a.incr.aof").write_bytes(SET * 2)
    files = {"histories/one": "100 1100 1100 0\n", "histories/one.reached": f"{reached} exact\n"}
    assert shell("verdict_on . one", files | {"declared.conf": "aof-timestamp-enabled yes\n"}) == expected


def test_a_history_that_the_other_site_has_needs_no_record(shell):
    assert shell("verdict_on . one", {"histories/one.covered": ""}) == "covered"


@pytest.mark.parametrize(
    ("reply", "expected"),
    [
        ("role:master\nmaster_replid:one\nmaster_repl_offset:70", "70 exact"),
        ("role:master\nmaster_replid:two\nmaster_replid2:one\nmaster_repl_offset:70\nsecond_repl_offset:51", "50 exact"),
        ("role:master\nmaster_replid:two\ntitle continues:one,5@zero", f"{ENDLESS} exact"),
        ("role:master\nmaster_replid:two\ntitle continues:40@one,5@zero", "40 estimated"),
        ("role:master\nmaster_replid:three\ntitle continues:90@two,30@one", "30 estimated"),
        ("role:master\nmaster_replid:two\ntitle continues:zero", "earlier answer"),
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
        ("200 900 1000 0\n", "950"),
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
