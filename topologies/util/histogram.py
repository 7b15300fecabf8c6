"""Latencies as a histogram whose buckets are 2 % wide, small enough to be sent and added up. Pure."""

from collections import Counter
from collections.abc import Iterable, Mapping
from math import log

SMALLEST = 1e-6
_WIDTH = log(1.02)


def bucket_of(seconds: float) -> int:
    return int(log(seconds / SMALLEST) / _WIDTH) if seconds > SMALLEST else 0


def seconds_of(bucket: int) -> float:
    """The middle of a bucket."""
    return float(SMALLEST * 1.02 ** (bucket + 0.5))


def added(histograms: Iterable[Mapping[str, int]]) -> Counter[int]:
    """Add up histograms that were read from JSON, where buckets are strings."""
    total: Counter[int] = Counter()
    for histogram in histograms:
        total.update({int(bucket): count for bucket, count in histogram.items()})
    return total


def percentile(histogram: Mapping[int, int], part: float) -> float:
    """The latency in seconds at quantile `part` (0 to 1); 0 for an empty histogram."""
    wanted, seen = part * sum(histogram.values()), 0
    for bucket in sorted(histogram):
        seen += histogram[bucket]
        if seen >= wanted:
            return seconds_of(bucket)
    return 0.0
