"""Shares and percentiles from samples."""

import pytest

from topologies.tuning.estimates import Estimate, accesses, merged, percentile, share
from topologies.tuning.key_groups import pattern_of
from topologies.tuning.node_counters import _growth


def test_share() -> None:
    assert share([1] * 50, [1] * 50, is_complete=True) == Estimate(0.5, 0.5, 0.5)
    found = share([1] * 50, [1] * 50, is_complete=False)
    assert (round(found.low, 2), round(found.high, 2)) == (0.4, 0.6)
    one_large = share([1000], [1] * 99, is_complete=False)
    assert one_large.high - one_large.low > 0.5, "one key that decides everything says little about the others"
    assert share([], [], is_complete=False) == Estimate(0.0, 0.0, 1.0)


def test_percentiles_of_several_nodes() -> None:
    both = merged([{1: 50, 4: 100}, {2: 80, 8: 100}])
    assert both == {1: 50, 2: 130, 4: 180, 8: 200}
    assert percentile(both, 0.5) == pytest.approx(2e-6)
    assert percentile(both, 0.99) == pytest.approx(8e-6)
    assert percentile({}, 0.5) is None


def test_growth_of_a_histogram_whose_buckets_appear_later() -> None:
    assert _growth({2: 10}, {1: 4, 2: 30, 8: 31}) == {1: 4, 2: 20, 8: 21}
    assert _growth({2: 10, 8: 12}, {2: 20, 8: 22}) == {2: 10, 8: 10}


def test_accesses() -> None:
    assert [accesses(counter) for counter in (0, 5, 6, 7)] == [0, 0, 1, 12]


@pytest.mark.parametrize(
    ("name", "pattern"),
    [
        (b"user:17:cart", "user:*:cart"),
        (b"{shop-9}.order.a1b2", "{*}.order.*"),
        (b"session:deadbeefcafe", "session:*"),
        (b"plain", "plain"),
        (b"\xff\x00:1", "*:*"),
    ],
)
def test_pattern_of(name: bytes, pattern: str) -> None:
    assert pattern_of(name) == pattern
