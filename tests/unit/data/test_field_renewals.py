"""Only commands that depend on a field's expiry are rewritten; every other byte stays."""

import io

import pytest

from topologies.data.field_renewals import FAR_FUTURE_MS, INCREMENT, has_renewals, keep_renewals, keep_renewals_in
from topologies.data.file_formats import encode_command

PERSIST = encode_command(b"hpersist", b"h", b"FIELDS", b"1", b"f")
REWRITTEN = (
    encode_command(b"SCRIPT", b"LOAD", INCREMENT)
    + encode_command(b"HPEXPIREAT", b"h", FAR_FUTURE_MS, b"FIELDS", b"1", b"f")
    + PERSIST
)
LOOKALIKE = b"\xff" + bytes(8) + PERSIST
RDB = b"REDIS0012\x00\x01k" + bytes([len(LOOKALIKE)]) + LOOKALIKE + b"\xff" + bytes(8)


def rewritten(data):
    return b"".join(keep_renewals(lambda: io.BytesIO(data)))


@pytest.mark.parametrize("before", [b"", b"#TS:5\r\n", encode_command(b"SET", b"k", PERSIST), RDB])
def test_a_value_that_looks_like_a_command_stays(before):
    assert rewritten(before) == before
    assert rewritten(before + PERSIST + b"#TS:6\r\n") == before + REWRITTEN + b"#TS:6\r\n"


@pytest.mark.parametrize("rest", [PERSIST[:-3], b"garbage\r\n" + PERSIST])
def test_damage_is_left_for_the_server_to_refuse(rest):
    assert rewritten(PERSIST + rest) == REWRITTEN + rest


def test_only_the_condition_of_hsetex_goes():
    fields = (b"FIELDS", b"1", b"FXX", b"FNX")
    assert rewritten(encode_command(b"HSETEX", b"FXX", b"fxx", b"PXAT", b"5", *fields)).endswith(
        encode_command(b"HSETEX", b"FXX", b"PXAT", b"5", *fields)
    )


def test_a_renewal_is_found_across_chunks():
    assert has_renewals(bytes([byte]) for byte in PERSIST)


def test_a_counter_is_rewritten_only_when_a_file_renews_fields(tmp_path):
    first, second = tmp_path / "1", tmp_path / "2"
    first.write_bytes(increment := encode_command(b"HINCRBY", b"h", b"f", b"1"))
    second.write_bytes(PERSIST)
    keep_renewals_in([first])
    assert first.read_bytes() == increment
    keep_renewals_in([first, second])
    assert b"EVALSHA" in first.read_bytes()
