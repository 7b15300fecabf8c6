"""Which data is tried before a server gets it, and how a failure is explained."""

import pytest

from topologies.data.unreadable_entries import may_misread, unreadable_entry

CHECKER_LOG = """--- RDB ERROR DETECTED ---
[offset 16520] Internal error in RDB reading offset 0, function at rdb.c:3324 -> Stream listpack integrity check failed.
[additional info] Reading key 'events'
"""


@pytest.mark.parametrize(
    ("writer", "reader", "is_tried"),
    [
        ("redis 8.0.2", "redis 8.8.0", True),
        ("redis 8.8.5", "redis 8.8.0", True),
        ("redis 8.8.5", "redis 8.10.4", True),
        ("redis 8.0.2", "redis 8.12.0", True),
        ("redis 7.2.4", "valkey 9.1.2", True),
        ("valkey 8.1.1", "valkey 9.1.0", True),
        ("redis 8.8.0", "redis 8.8.0", False),
        ("redis 8.8.0", "redis 8.8.5", False),
        ("redis 7.0.15", "redis 8.0.2", False),
        ("valkey 9.1.2", "valkey 9.1.3", False),
        ("valkey 8.1.1", "valkey 9.1.3", False),
    ],
)
def test_data_is_tried_if_its_reader_has_a_bug_that_its_writer_lacks(writer, reader, is_tried):
    assert may_misread(tuple(reader.split()), tuple(writer.split())) is is_tried


def test_the_error_names_the_key_and_the_fixed_releases():
    error = unreadable_entry(("redis", "8.8.0"), "node-1", CHECKER_LOG)
    assert "redis 8.8.0 cannot read the key 'events' of node-1" in str(error)
    assert "redis 8.8.5, 8.10.4, 8.12.0" in str(error)


def test_the_same_log_of_a_fixed_release_means_damage():
    assert unreadable_entry(("redis", "8.8.5"), "node-1", CHECKER_LOG) is None
