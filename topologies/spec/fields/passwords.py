"""The `passwords:` section of a spec: where the passwords are that you choose yourself."""

from pathlib import Path
from typing import Self

from pydantic import BaseModel, ConfigDict, Field, field_validator, model_validator

OWN_NAMESPACE = "redis-topologies:"
"""Settings that begin like this override fields of the spec."""


class PasswordSource(BaseModel):
    """Where `up` reads the password of one user. Give one of these fields."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    file: str | None = Field(None, min_length=1, description="a file whose only line is the password")
    env: str | None = Field(None, min_length=1, description="the name of an environment variable")
    config: str | None = Field(None, description="a secret in Pulumi's configuration, for example `shop:redis-password`")
    argument: bool = Field(False, description="set by a component that gets the password as an argument, such as an `Output`")

    @field_validator("config")
    @classmethod
    def _in_another_namespace(cls, key: str | None) -> str | None:
        if key is not None and (key.count(":") != 1 or not all(key.split(":")) or key.startswith(OWN_NAMESPACE)):
            raise ValueError("must be NAMESPACE:NAME with a namespace of your own; write for example shop:redis-password")
        return key

    @model_validator(mode="after")
    def _one_source(self) -> Self:
        if sum(map(bool, (self.file, self.env, self.config, self.argument))) != 1:
            raise ValueError("must name one source")
        return self

    def __str__(self) -> str:
        if self.file:
            return f"the file {self.file}"
        if self.env:
            return f"the environment variable {self.env}"
        return f"Pulumi's setting {self.config}" if self.config else "the argument `passwords`"

    def relative_to(self, folder: Path) -> "PasswordSource":
        return self.model_copy(update={"file": str(folder / Path(self.file).expanduser())}) if self.file else self
