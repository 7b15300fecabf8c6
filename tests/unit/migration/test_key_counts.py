"""The source's number of keys proves a difference only where expiry cannot explain it."""

import pytest

from topologies.migration.key_counts import count_differences

PAUSED = {"is_paused": True, "is_mirrored": False}
STOPPED = {"is_paused": False, "is_mirrored": False}
MIRRORED = {"is_paused": True, "is_mirrored": True}


def server(keys, expires=0, hashes=0, database=0):
    return {f"db{database}": f"keys={keys},expires={expires},avg_ttl=0,subexpiry={hashes}"}


CASES = {
    "equal": ([server(10, 3)], [server(10, 3)], []),
    "several primaries in one mirror": ([server(4), server(6)], [server(10)], []),
    "keys that were not replicated": ([server(1504)], [server(1004)], [PAUSED, STOPPED, MIRRORED]),
    "deletes that were not replicated": ([server(4)], [server(10)], [PAUSED, STOPPED, MIRRORED]),
    "a database that the copy lacks": ([server(4) | server(1, database=3)], [server(4)], [PAUSED, STOPPED, MIRRORED]),
    "more expiring keys at the source": ([server(12, 5)], [server(10, 3)], [PAUSED, STOPPED]),
    "fewer expiring keys at the source": ([server(8, 1)], [server(10, 3)], [PAUSED]),
    "a hash has ended with its last field": ([server(9)], [server(10, hashes=1)], [PAUSED]),
}


@pytest.mark.parametrize("mode", [PAUSED, STOPPED, MIRRORED], ids=["paused", "stopped", "mirrored"])
@pytest.mark.parametrize(("source", "relays", "differs_in"), CASES.values(), ids=CASES)
def test_a_difference_counts_where_it_is_certain(source, relays, differs_in, mode):
    assert any(count_differences(source, relays, **mode)) is (mode in differs_in)
