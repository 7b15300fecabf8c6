"""The `rotation:` section of a spec: how old passwords and certificates may get before `rotate --if-due` replaces them."""

from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field

from topologies.spec.durations import SHORT_PATTERN

Duration = Annotated[str, Field(pattern=SHORT_PATTERN)]
"""A duration as it is stored: one number and one unit."""


class RotationSettings(BaseModel):
    """A schedule has to run `redis-topologies rotate --if-due`. It renews what expires soon even without these fields."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    passwords: Duration | None = Field(None, description="replace passwords that are older, for example `90d`")
    certificates: Duration | None = Field(None, description="replace the nodes' certificates when they are older")
    ca: Duration | None = Field(None, description="replace a certificate authority that is older and was made by `up`")
    grace: Duration = Field("1h", description="how long old passwords and authorities stay valid beside the new ones")
