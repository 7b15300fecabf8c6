"""The `healing:` section of a spec: what a stack on several Docker hosts repairs without a person."""

from pydantic import BaseModel, ConfigDict, Field


class HealingSettings(BaseModel):
    """These fields have an effect only with `hosts`."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    spread: bool = Field(
        True,
        description="in a cluster, a small container on each host hands primaries back by planned switchovers, when failovers "
        "have left so many on one host that its loss would stop all failovers",
    )
    steady_seconds: int = Field(
        30, ge=5, le=3600, description="how long all nodes must have worked before that; ten times as long if a host flaps"
    )
    forget_after_seconds: int | None = Field(
        None,
        ge=30,
        description="how long a host may be away before `hosts forget --if-due` recreates its nodes on the other hosts, for "
        "example `10m`. Allow for the longest reboot; default: no host is forgotten by itself",
    )
