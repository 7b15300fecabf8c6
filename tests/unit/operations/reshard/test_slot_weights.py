"""Sizes of slots beside the memory that their node reports. The figures are from real servers."""

import pytest

from topologies.operations.reshard.cost import Headroom
from topologies.operations.reshard.slot_weights import Reported, agrees, scaled
from topologies.servers.slot_keys import Size


@pytest.mark.parametrize(
    ("keys", "usage", "reported"),
    [
        pytest.param(100_000, 3_199_048, Reported(5_701_856, 100_000), id="redis 8.8, counters"),
        pytest.param(100_000, 7_997_760, Reported(13_141_168, 200_000), id="redis 8.8, with expiries"),
        pytest.param(6000, 384_000, Reported(1_593_048, 12_000), id="valkey 9.1, few keys"),
        pytest.param(100_000, 7_197_984, Reported(7_299_888, 100_000), id="redis 7.0, counters"),
    ],
)
def test_a_sample_of_even_keys_is_trusted_and_comes_close_to_the_report(keys, usage, reported):
    sizes = {0: Size(keys, usage)}
    assert agrees(sizes, reported)
    assert scaled(sizes, reported)[0].bytes == pytest.approx(reported.data_bytes, abs=1_000_000)


@pytest.mark.parametrize("sampled_bytes", [120_000, 12_000_000_000], ids=["missed", "taken for typical"])
def test_a_sample_that_misjudges_one_large_key_is_not_trusted(sampled_bytes):
    assert not agrees({0: Size(2001, sampled_bytes)}, Reported(18_800_000, 2001))


def test_memory_that_no_key_accounts_for_is_shared_out():
    sizes = scaled({0: Size(1, 1_000_000), 1: Size(1, 3_000_000)}, Reported(8_000_000, 2))
    assert [size.bytes for size in sizes.values()] == pytest.approx([2_000_000, 6_000_000], abs=100)


def test_arriving_keys_also_fill_the_backlog():
    fields = {"used_memory": "130", "mem_not_counted_for_evict": "30", "maxmemory": "1000"}
    backlog = {"repl_backlog_active": "1", "repl_backlog_size": "250", "repl_backlog_histlen": "50"}
    assert [Headroom.of(fields | backlog).used_with(arriving) for arriving in (100, 500)] == [300, 800]
    assert Headroom.of(fields).used_with(500) == 600
