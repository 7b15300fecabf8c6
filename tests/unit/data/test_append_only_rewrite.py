"""Only commands that depend on a field's expiry or on slots are rewritten; every other byte stays."""

import io

import pytest

from topologies.data.append_only_rewrite import CORRECTIONS, needed_corrections, rewrite, rewrite_in_place
from topologies.data.field_renewals import FAR_FUTURE_MS, INCREMENT
from topologies.data.slot_deletions import DELETE_SLOTS, DELETE_SLOTS_SHA
from topologies.servers.resp import packed

PERSIST = packed(b"hpersist", b"h", b"FIELDS", b"1", b"f")
REWRITTEN = packed(b"SCRIPT", b"LOAD", INCREMENT) + packed(b"HPEXPIREAT", b"h", FAR_FUTURE_MS, b"FIELDS", b"1", b"f") + PERSIST
LOOKALIKE = b"\xff" + bytes(8) + PERSIST
RDB = b"REDIS0012\x00\x01k" + bytes([len(LOOKALIKE)]) + LOOKALIKE + b"\xff" + bytes(8)


def rewritten(data):
    return b"".join(rewrite(lambda: io.BytesIO(data), CORRECTIONS))


@pytest.mark.parametrize("before", [b"", b"#TS:5\r\n", packed(b"SET", b"k", PERSIST), RDB])
def test_a_value_that_looks_like_a_command_stays(before):
    assert rewritten(before) == before
    assert rewritten(before + PERSIST + b"#TS:6\r\n") == before + REWRITTEN + b"#TS:6\r\n"


@pytest.mark.parametrize("rest", [PERSIST[:-3], b"garbage\r\n" + PERSIST])
def test_damage_is_left_for_the_server_to_refuse(rest):
    assert rewritten(PERSIST + rest) == REWRITTEN + rest


def test_only_the_condition_of_hsetex_goes():
    fields = (b"FIELDS", b"1", b"FXX", b"FNX")
    assert rewritten(packed(b"HSETEX", b"FXX", b"fxx", b"PXAT", b"5", *fields)).endswith(
        packed(b"HSETEX", b"FXX", b"PXAT", b"5", *fields)
    )


def test_a_renewal_is_found_across_chunks():
    assert needed_corrections([[bytes([byte]) for byte in PERSIST]]) == {CORRECTIONS[0]}


def test_a_counter_is_rewritten_only_when_a_file_renews_fields(tmp_path):
    first, second = tmp_path / "1", tmp_path / "2"
    first.write_bytes(increment := packed(b"HINCRBY", b"h", b"f", b"1"))
    second.write_bytes(PERSIST)
    rewrite_in_place([first])
    assert first.read_bytes() == increment
    rewrite_in_place([first, second])
    assert b"EVALSHA" in first.read_bytes()


@pytest.mark.parametrize(
    ("command", "bounds"), [(b"TRIMSLOTS RANGES 2 0 4000 7 7", b"0 4000 7 7"), (b"cluster flushslot 12 ASYNC", b"12 12")]
)
def test_a_deletion_of_slots_becomes_a_script(tmp_path, command, bounds):
    path, other = tmp_path / "1", packed(b"CLUSTER", b"SYNCSLOTS", b"FINISH")
    path.write_bytes(packed(*command.split()) + other)
    rewrite_in_place([path])
    script = packed(b"SCRIPT", b"LOAD", DELETE_SLOTS) + packed(b"EVALSHA", DELETE_SLOTS_SHA, b"0", *bounds.split())
    assert path.read_bytes() == script + other
