"""The `endpoint:` section of a spec: one address for the primary and one for replicas."""

from pydantic import BaseModel, ConfigDict, Field


class EndpointSettings(BaseModel):
    """HAProxy in front of the nodes, for clients that know one URL and nothing of failovers."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    wait_seconds: float = Field(
        30, ge=0, le=3600, allow_inf_nan=False, description="how long a new connection waits while there is no primary"
    )
