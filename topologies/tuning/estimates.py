"""Figures from samples, and how sure they are. Pure."""

from collections.abc import Iterable
from dataclasses import dataclass
from math import sqrt

from topologies.tuning.samples import Buckets

SURE = 1.96
"""Standard deviations within which 95 % of all samples are."""
START = 5
"""Access counter of a new key (LFU_INIT_VAL of the servers)."""
HIGHEST = 255
DEFAULT_LOG_FACTOR = 10


@dataclass(frozen=True)
class Estimate:
    """A figure with the range in which it is with a probability of 95 %."""

    value: float
    low: float
    high: float

    def percent(self) -> str:
        """For people: `38 %` when it is exact, else `38 % (35 to 41 %)`."""
        if round(self.low * 100) == round(self.high * 100):
            return f"{self.value * 100:.0f} %"
        return f"{self.value * 100:.0f} % ({self.low * 100:.0f} to {self.high * 100:.0f} %)"


def share(part: Iterable[float], others: Iterable[float], is_complete: bool) -> Estimate:
    """The share that `part` has of everything, from a sample; each item counts with its weight, for example its size.

    Wilson's interval, with the number of items that would tell as much if all had the same weight: where few large keys decide,
    the range is wide.
    """
    part, others = tuple(part), tuple(others)
    total = sum(part) + sum(others)
    if not total:
        return Estimate(0.0, 0.0, 1.0 - is_complete)
    value = sum(part) / total
    if is_complete:
        return Estimate(value, value, value)
    count = total**2 / sum(weight**2 for weight in (*part, *others))
    centre = (value + SURE**2 / (2 * count)) / (1 + SURE**2 / count)
    reach = SURE * sqrt(value * (1 - value) / count + SURE**2 / (4 * count**2)) / (1 + SURE**2 / count)
    return Estimate(value, max(0.0, centre - reach), min(1.0, centre + reach))


def percentile(latency: Buckets, part: float) -> float | None:
    """Seconds within which this part of the calls was done; the upper end of a bucket, so up to twice the exact figure."""
    total = max(latency.values(), default=0)
    ends = (end for end, count in sorted(latency.items()) if total and count >= total * part)
    return next((end / 1e6 for end in ends), None)


def merged(histograms: Iterable[Buckets]) -> Buckets:
    """Histograms of several nodes as one."""
    histograms = tuple(histograms)
    ends = sorted({end for one in histograms for end in one})
    return {
        end: sum(max((count for other, count in one.items() if other <= end), default=0) for one in histograms) for end in ends
    }


def accesses(frequency: int, log_factor: int = DEFAULT_LOG_FACTOR) -> float:
    """About how often a key with this access counter was used within the last minutes.

    The server adds 1 with a probability of 1 / ((counter - 5) * lfu-log-factor + 1), and subtracts 1 every minute without use.
    """
    steps = max(0, frequency - START)
    return steps + log_factor * steps * (steps - 1) / 2
