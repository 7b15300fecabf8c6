"""The `standby_of:` section of a spec: the stack at another site that this one follows."""

import re
from pathlib import Path

from pydantic import BaseModel, ConfigDict, Field, field_validator

from topologies.spec.stack_name import STACK_NAME

HIGHEST_PORT = 65535


class StandbyOf(BaseModel):
    """The source of a standby. A new stack follows it; from then on, only `promote` changes which of the two takes writes."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    stack: str = Field(pattern=STACK_NAME.pattern, description="the name of the source, for example shop")
    addresses: list[str] | None = Field(
        None, min_length=1, description="if another machine manages the source: `HOST:PORT` of each of its data nodes"
    )
    ca_file: str | None = Field(None, min_length=1, description="with `addresses`: a file with the source's CA")
    password_file: str | None = Field(
        None, min_length=1, description="with `addresses`: a file with the password of the source's user `backup`"
    )
    outputs: str | None = Field(
        None, min_length=1, description="instead of these three: a file from `pulumi stack output --json --show-secrets`"
    )

    @field_validator("addresses")
    @classmethod
    def _hosts_and_ports(cls, addresses: list[str] | None) -> list[str] | None:
        for address in addresses or ():
            match = re.fullmatch(r"(?:\w[\w-]{0,62}\.)*\w[\w-]{0,62}:([1-9]\d*)", address, re.ASCII)
            if not match or int(match[1]) > HIGHEST_PORT:
                raise ValueError("must be a list of HOST:PORT, for example [10.1.0.5:13034]")
            if address.startswith(("127.", "localhost:")):
                raise ValueError("has a loopback address, which no container reaches; use the source's network.address")
        return addresses and list(dict.fromkeys(addresses))

    @property
    def is_managed_elsewhere(self) -> bool:
        """Whether this project lacks the state and the Docker engine of the source."""
        return bool(self.addresses or self.outputs)

    def relative_to(self, folder: Path) -> "StandbyOf":
        files = self.model_dump(include={"ca_file", "password_file", "outputs"}, exclude_none=True)
        return self.model_copy(update={name: str(folder / Path(file).expanduser()) for name, file in files.items()})
