"""The field `fault` of a drill."""

from typing import Literal

from pydantic import BaseModel, ConfigDict, Field, field_validator

Action = Literal[
    "kill",
    "kill-held",
    "hang",
    "stop",
    "partition",
    "loss",
    "slow-link",
    "flapping",
    "slow-consumer",
    "switchover",
    "reshard",
    "remove",
    "rolling-restart",
    "power-loss",
    "fill-disk",
    "lose-data",
    "corrupt-backup",
    "flush",
    "rotate-passwords",
    "rotate-certificates",
    "rotate-ca",
    "enable-tls",
    "lose-host",
    "drain-host",
    "kill-endpoint",
    "lose-site",
    "kill-process",
    "restart-host",
    "shut-down-host",
]
"""`topologies.drills.faults.create` has a fault for each."""
PLAIN_NAMES: dict[str, Action] = {
    "crash": "kill-held",
    "crash-restart": "kill",
    "crash-process": "kill-process",
    "isolate": "partition",
    "packet-loss": "loss",
}
"""Files use these names. Reports and `drill list --json` keep those of earlier releases."""


class FaultPlan(BaseModel):
    """What is done to which nodes; `topologies.drills.faults.targets` explains `target`.

    A partition takes `companions` replicas of the target's shard to its side, and some clients if `clients_inside` is set.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    do: Action
    target: str = "primary"
    companions: int = Field(0, ge=0)
    clients_inside: bool = False
    direction: Literal["both", "in", "out"] = "both"
    share: float = Field(0.3, gt=0, lt=1)
    kilobits: int = Field(256, ge=8)
    megabytes: int = Field(256, ge=64, le=4096)
    times: int = Field(4, ge=1, le=20)
    grace_seconds: float = Field(10, ge=0, le=60)

    @field_validator("do", mode="before")
    @classmethod
    def _from_plain_name(cls, name: object) -> object:
        return PLAIN_NAMES.get(name, name) if isinstance(name, str) else name

    @property
    def hits_machines(self) -> bool:
        return self.target in ("host", "zone")
