"""Which sources are read directly, because their replicas may be wrong."""

import pytest

from topologies.migration.source_check import doubtful_types


@pytest.mark.parametrize(
    ("commands", "expiring_hashes", "types"),
    [
        ("hset hincrbyfloat", 0, set()),
        ("hset hexpire", 1, set()),
        ("hincrbyfloat", 1, {b"hash"}),
        ("hpersist", 0, {b"hash"}),
        ("VADD", 0, {b"vectorset"}),
    ],
)
def test_only_commands_that_replicas_get_wrong_raise_doubts(commands, expiring_hashes, types):
    fields = {f"cmdstat_{name}": "calls=1,usec=2" for name in commands.split()}
    assert doubtful_types({**fields, "db0": f"keys=1,expires=0,subexpiry={expiring_hashes}"}) == types
