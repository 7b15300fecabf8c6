"""The `endpoint:` section of a spec: one address for the primary and one for replicas."""

from pydantic import BaseModel, ConfigDict, Field


class EndpointSettings(BaseModel):
    """HAProxy in front of the nodes, for clients that know one URL and nothing of failovers."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    name: str | None = Field(
        None,
        description="a DNS name of all hosts, or the name or address of your load balancer. The URL for applications outside "
        "Docker and the certificates carry it, and each endpoint gets a port for health checks; default: the first host",
    )
    wait_seconds: float = Field(
        30, ge=0, le=3600, allow_inf_nan=False, description="how long a new connection waits while there is no primary"
    )
