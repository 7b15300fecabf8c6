"""Where the lost end of a kept log begins, and what it and the stack's log write."""

from pathlib import Path

import pytest

from topologies.data.data_files import find_data_files
from topologies.data.file_formats import Damaged
from topologies.data.lost_end import Branch, LiveLog, Log, copy_up_to, estimate_branch, log_of, read_lost_end
from topologies.errors import Unreachable
from topologies.servers.resp import packed
from topologies.servers.server_connection import Refused

BASE = b"REDIS0012" + bytes(91)
SELECT = packed("SELECT", 0)
WRITES = [packed("SET", f"key:{number:03}", "x" * 17) for number in range(100)]
assert {len(write) for write in WRITES} == {50}


class Server:
    """Knows the keys of a few commands."""

    def try_all(self, questions):
        return [self._keys_of(*question[2:]) for question in questions]

    def _keys_of(self, name, *words):
        if name == b"COPY":
            return [[words[0], [b"RO", b"access"]], [words[1], [b"OW", b"update"]]]
        if name in (b"SET", b"MOVE", b"RPUSH"):
            return [[words[0], [b"RW"]]]
        return Refused("The command has no key arguments")


def write_log(folder: Path, *increments: bytes) -> Log:
    folder.mkdir(exist_ok=True)
    (folder / "a.1.base.rdb").write_bytes(BASE)
    manifest = "file a.1.base.rdb seq 1 type b\n"
    for number, content in enumerate(increments, start=1):
        (folder / f"a.{number}.incr.aof").write_bytes(content)
        manifest += f"file a.{number}.incr.aof seq {number} type i\n"
    (folder / "a.manifest").write_text(manifest)
    return log_of(find_data_files(folder))


def test_commands_have_their_positions_and_databases_and_a_cut_one_does_not_count(tmp_path):
    first = packed("SELECT", 2) + b"#TS:1\r\n" + packed("MULTI") + WRITES[0] + packed("EXEC")
    log = write_log(tmp_path, first, SELECT + WRITES[1] + WRITES[2][:-1])
    second = 100 + len(first) + len(SELECT)
    found = [(command.begin, command.end, command.database, command.words[1]) for command in log.commands()]
    assert found == [(145, 195, 2, b"key:000"), (second, second + 50, 0, b"key:001")]


def test_a_hole_is_damage(tmp_path):
    with pytest.raises(Damaged):
        list(write_log(tmp_path, WRITES[0] + bytes(10) + WRITES[1]).commands())


def test_a_hole_in_the_stacks_log_is_no_damage_of_the_kept_files(tmp_path):
    live = LiveLog(write_log(tmp_path, WRITES[0] + bytes(10) + WRITES[1]), branch=100)
    with pytest.raises(Unreachable, match="run this command again"):
        live.written_since(Server(), {(0, b"key:001")})


def test_the_lost_end_names_the_keys_that_it_writes(tmp_path):
    others = [("COPY", "read", "copy", "DB", 4), ("MOVE", "moved", 5), ("FUNCTION", "LOAD", "code"), ("TRIMSLOTS", "RANGES")]
    others.append(("FT._CREATEIFNX", "index", "SCHEMA"))
    log = write_log(tmp_path, b"".join((*WRITES[:3], *(packed(*words) for words in others))))
    lost = read_lost_end(Server(), log, Branch(150, 200))
    assert lost.keys == {(0, b"key:001"), (0, b"key:002"), (4, b"copy"), (0, b"moved"), (5, b"moved")}
    assert lost.doubtful == {(0, b"key:001")}
    assert lost.keyless == [(b"FUNCTION", b"LOAD", b"code")]
    assert lost.search_names == {b"index"}
    assert not lost.writes_every_key


@pytest.mark.parametrize(
    ("since", "expected"),
    [
        ([("SET", "key:001", "x")], {b"key:001"}),
        ([("RPUSH", "names", "key:001"), ("COPY", "key:001", "copy"), ("SELECT", 1), ("SET", "key:001", "x")], set()),
        ([("FLUSHALL",)], {b"key:000", b"key:001"}),
    ],
    ids=["a write", "only its name", "a flush"],
)
def test_which_keys_the_stack_has_written_since_the_branch(tmp_path, since, expected):
    live = LiveLog(write_log(tmp_path, WRITES[0] + b"".join(packed(*words) for words in since)), branch=150)
    assert live.written_since(Server(), {(0, b"key:000"), (0, b"key:001")}) == {(0, name) for name in expected}


@pytest.mark.parametrize(
    ("kept", "lacking_bytes", "shared", "first"),
    [
        (WRITES, 700, WRITES[:90], 4600),
        (WRITES, 300, WRITES[80:90], 4600),
        (WRITES, 90_000, WRITES[:90], 4600),
        (WRITES, 700, None, 3376),
        (WRITES[:1] * 100, 700, WRITES[:1] * 90, 3376),
        (WRITES[95:], 700, WRITES[:90], None),
    ],
    ids=["too high", "too low", "far too high", "no live log", "the same commands", "a rewrite"],
)
def test_the_stacks_log_corrects_a_verdict_that_counts_bytes_of_the_stream(tmp_path, kept, lacking_bytes, shared, first):
    log = write_log(tmp_path / "kept", b"".join(kept))
    live = None
    if shared:
        live = LiveLog(write_log(tmp_path / "live", b"".join(shared) + packed("SET", "later", "x")), 100 + 50 * len(shared))
    assert estimate_branch(log, lacking_bytes, live) == (Branch(first, log.end) if first else None)


@pytest.mark.parametrize("position", [100, 150, 200, 250, 300])
def test_a_log_is_copied_up_to_a_position_and_stays_whole(tmp_path, position):
    log = write_log(tmp_path / "kept", b"".join(WRITES[:2]), b"".join(WRITES[2:4]))
    (tmp_path / "cut").mkdir()
    copy_up_to(find_data_files(tmp_path / "kept"), log, position, tmp_path / "cut")
    copied = b"".join(path.read_bytes() for path in find_data_files(tmp_path / "cut").paths)
    assert copied == (BASE + b"".join(WRITES))[:position]
    assert log.end == 300
