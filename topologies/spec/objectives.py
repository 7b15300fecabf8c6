"""The `objectives:` section of a spec: what must hold when something fails. Drills compare a running stack with it.

`bound` stands for the formula in `failover_time.py` plus slack, `any` for "measured, but not judged".
"""

from collections.abc import Mapping
from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field

from topologies.spec.failover_time import FaultKind

Seconds = Annotated[float, Field(ge=0, allow_inf_nan=False)]
Limit = Seconds | Literal["bound", "any"]
Budget = Seconds | Literal["any"]
Writes = Literal["plain", "wait-all"]


class Objectives(BaseModel):
    """Objectives in seconds. What is not given is what the topology and its policies can promise.

    Drills compare the stack with them, and `plan` shows them; they change no server. `bound` stands for the formula of the
    guarantees, and `any` means measured but not judged.
    """

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    writes: Writes | None = Field(
        None,
        description="how the application writes; drills do likewise. With `wait-all` it sends `WAIT` for every replica after "
        "each write, and counts the write only when all have confirmed it. Only that loses nothing in a partition, but writes "
        "stop whenever one replica is away; default: `plain`",
    )
    unavailable: Mapping[FaultKind, Limit] = Field(
        default_factory=dict,
        description="how long a shard that was hit may refuse writes, by kind of fault; default: as in the guarantees",
    )
    others_unavailable: Budget | None = Field(
        None,
        description="longest pause of writes on shards that were not hit; default: `0.3`, or `any` with `cluster.full_coverage`",
    )
    lost: Mapping[FaultKind, Budget] = Field(
        default_factory=dict,
        description="acknowledged writes that may be lost, by kind of fault, in seconds of writes; 0 means not a single one; "
        "default: as in the guarantees",
    )
    two_primaries: Limit | None = Field(
        None,
        description="how long two nodes of one shard may both acknowledge writes. `bound` is `max_lag_seconds` + 2 s, or in a "
        "cluster 1.5 · node timeout + 0.5 s if that is less; default: `bound` where there is one, and 0 without automatic "
        "failover",
    )
    redundancy: Budget | None = Field(None, description="time from the heal until every replica is in sync; default: `60`")

    def with_defaults(self, defaults: "Objectives") -> "Objectives":
        """These objectives, completed by `defaults`."""
        return Objectives(
            writes=self.writes or defaults.writes,
            unavailable={**defaults.unavailable, **self.unavailable},
            others_unavailable=self.others_unavailable if self.others_unavailable is not None else defaults.others_unavailable,
            lost={**defaults.lost, **self.lost},
            two_primaries=self.two_primaries if self.two_primaries is not None else defaults.two_primaries,
            redundancy=self.redundancy if self.redundancy is not None else defaults.redundancy,
        )
