"""What a copy makes of the keys that it has read: the commands, and the primary that gets them."""

import hiredis
import pytest

from topologies.data.copy.key_values import KeyValues
from topologies.data.copy.target_shards import TargetShards


def test_each_value_becomes_one_command_with_its_exact_expiry():
    asked = [b"a", b"b", b"c", b"d", b"gone", b"large", b"not read"]
    reply = [[b"\r\n", b"", b"dump", b"dump", None, None], [-1, 1234, -1, b"9007199254740992", -2, 7], b"ssdd--"]
    values = KeyValues.of(asked, [*reply, [[b"large", b"list", 7]]])
    reader = hiredis.Reader()
    reader.feed(b"".join(values.write_commands()))
    assert list(iter(reader.gets, False)) == [
        [b"SET", b"a", b"\r\n"],
        [b"SET", b"b", b"", b"PXAT", b"1234"],
        [b"RESTORE", b"c", b"0", b"dump", b"REPLACE"],
        [b"RESTORE", b"d", b"9007199254740992", b"dump", b"REPLACE", b"ABSTTL"],
    ]
    assert (values.keys, values.large) == (asked[:-1], [(b"large", "list", 7)])


@pytest.mark.parametrize("owners", [{}, {slot: f"node-{slot}" for slot in range(16384)}])
def test_keys_are_split_by_their_slots(owners):
    shards, keys = TargetShards(("node-0",), owners), [b"", b"plain", b"{tag}1", b"{tag}2", b"{}empty", b"open{", b"\xff}"]
    found = {key: shard for shard, group in shards.split(keys).items() for key in group}
    assert found == {key: shards.node_of(key) for key in keys}
