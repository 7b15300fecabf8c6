"""The objectives of a user's own drill."""

import math
from dataclasses import asdict, dataclass

from topologies.errors import UsageError
from topologies.spec.failover_time import FaultKind
from topologies.spec.objectives import Objectives

LONGEST_REACH_SECONDS = 30.0


@dataclass(frozen=True)
class Limits:
    """Both hold for each shard. What is None is measured, but not judged."""

    max_downtime_seconds: float | None = None
    max_loss_seconds: float | None = None
    """Seconds of acknowledged writes; 0 allows the loss of no write."""

    def __post_init__(self) -> None:
        for name, value in asdict(self).items():
            is_number = isinstance(value, int | float) and not isinstance(value, bool)
            if value is not None and not (is_number and 0 <= value < math.inf):
                raise UsageError(f"{name} is {value!r}; use a number of seconds, 0 or more")

    @property
    def reach_seconds(self) -> float:
        """How long clients write before the fault, so that a loss of all their writes is more than the limit allows."""
        return min((self.max_loss_seconds or 0.0) + 1, LONGEST_REACH_SECONDS)

    def objectives(self, kind: FaultKind) -> Objectives:
        return Objectives(
            unavailable={kind: "any" if self.max_downtime_seconds is None else self.max_downtime_seconds},
            lost={kind: "any" if self.max_loss_seconds is None else self.max_loss_seconds},
        )
