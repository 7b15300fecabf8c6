"""The field `fault` of a drill."""

from typing import Literal

from pydantic import BaseModel, ConfigDict, Field, field_serializer, field_validator

Direction = Literal["both", "in", "out"]
FORMER_NAMES = {
    "crash": "kill-held",
    "crash-restart": "kill",
    "crash-process": "kill-process",
    "isolate": "partition",
    "packet-loss": "loss",
}
"""Reports and `drill list --json` keep the names that these faults had in earlier releases."""
CURRENT_NAMES = {former: name for name, former in FORMER_NAMES.items()}


class PublicOptions(BaseModel):
    """The options that a user's file can set. The declaration of a fault names those that it uses."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    direction: Direction = Field("both", description="which packets of the target are dropped")
    share: float = Field(0.3, gt=0, lt=1, description="the share of packets that is lost")
    kilobits: int = Field(256, ge=8, description="how much the target may send per second")
    times: int = Field(4, ge=1, le=20, description="how often the link goes down")


class FaultPlan(PublicOptions):
    """What is done to which nodes; `topologies.drills.faults.targets` explains `target`.

    A partition takes `companions` replicas of the target's shard to its side, and some clients if `clients_inside` is set.
    """

    do: str
    target: str = "primary"
    companions: int = Field(0, ge=0)
    clients_inside: bool = False
    megabytes: int = Field(256, ge=64, le=4096)
    grace_seconds: float = Field(10, ge=0, le=60)

    @field_validator("do")
    @classmethod
    def _read_former_name(cls, name: str) -> str:
        return CURRENT_NAMES.get(name, name)

    @field_serializer("do")
    def _write_former_name(self, name: str) -> str:
        return FORMER_NAMES.get(name, name)

    @property
    def hits_machines(self) -> bool:
        return self.target in ("host", "zone")
