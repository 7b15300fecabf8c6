"""What a comparison measures, and whether it meets its target. Pure."""

import statistics
from collections.abc import Sequence
from dataclasses import dataclass

NEAR_FLOOR = 1.25
"""The target of a comparison whose peer is its floor: the part of the work that cannot be left out."""


@dataclass(frozen=True)
class Comparison:
    """One figure of ours and the same figure of a peer, in `unit`, for every round.

    The target is a ratio of ours to the peer's, met by the median of all rounds: at most `target`, or at least that with
    `more_is_better`. Without a peer (`peer` is empty) the target is a figure in `unit`. Without a target it is for information.
    """

    name: str
    unit: str
    ours: tuple[float, ...]
    peer: tuple[float, ...] = ()
    target: float | None = None
    more_is_better: bool = False

    @property
    def judged(self) -> tuple[float, ...]:
        """What the target is about: the ratio of each round, or the figures themselves."""
        return tuple(a / b for a, b in zip(self.ours, self.peer, strict=True)) if self.peer else self.ours

    @property
    def is_met(self) -> bool:
        if self.target is None:
            return True
        middle = statistics.median(self.judged)
        return middle >= self.target if self.more_is_better else middle <= self.target

    @property
    def cells(self) -> tuple[str, str, str, str, str]:
        """Name, ours, peer, ratio and target, as texts for a table."""
        ratio = spread(self.judged) if self.peer else ""
        target = "" if self.target is None else f"{'at least' if self.more_is_better else 'at most'} {self.target:g}"
        return f"{self.name}, {self.unit}", spread(self.ours), spread(self.peer), ratio, target


def spread(values: Sequence[float]) -> str:
    """Minimum, median and maximum."""
    return " / ".join(_rounded(value) for value in (min(values), statistics.median(values), max(values))) if values else ""


def _rounded(value: float) -> str:
    """Three digits, without an exponent."""
    return f"{float(f'{value:.3g}'):,g}"
