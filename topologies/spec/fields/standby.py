"""The `standby_of:` section of a spec: the stack at another site that this one follows."""

from pydantic import BaseModel, ConfigDict, Field

from topologies.spec.stack_name import STACK_NAME


class StandbyOf(BaseModel):
    """The source of a standby. A new stack follows it; from then on, only `promote` changes which of the two takes writes."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    stack: str = Field(pattern=STACK_NAME.pattern, description="the name of the source, for example shop")
    outputs: str | None = Field(
        None,
        min_length=1,
        description="if another machine or project manages the source: a file with its addresses, CA and passwords, from "
        "`pulumi stack output --json --show-secrets`",
    )
