"""The `tls:` section of a spec: which connections are encrypted, and who issues the certificates of the nodes."""

from typing import Annotated, Any, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field

TlsMode = Literal["off", "preferred", "required"]
SECONDS_PER_LINK = 0.003
"""Processor time for both ends of an encrypted link, with a margin."""


def handshake_seconds(nodes: int) -> float:
    """Processor time until each of so many nodes of a cluster has opened an encrypted link to every other one."""
    return SECONDS_PER_LINK * nodes * (nodes - 1)


def section_of(value: Any) -> Any:
    """`tls: required` as `tls: {mode: required}`, also what YAML 1.1 tools make of `off`."""
    if value is False:
        return {"mode": "off"}
    return {"mode": value} if isinstance(value, str) else value


class TlsSettings(BaseModel):
    """Encryption of a stack. With `preferred`, both kinds of port are open, so that applications can change one by one."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    mode: TlsMode = Field(
        "off",
        description="`preferred` opens ports for TLS beside the plain ones; `required` closes the plain ones, and nodes use TLS "
        "among themselves",
    )
    ca: str | None = Field(
        None,
        description="folder with a certificate authority of your own: `ca.crt`, and its key `ca.key` or the certificates that "
        "it has issued; default: one that `up` creates for the stack",
    )

    @property
    def is_on(self) -> bool:
        return self.mode != "off"

    @property
    def accepts_plaintext(self) -> bool:
        return self.mode != "required"


Tls = Annotated[TlsSettings, BeforeValidator(section_of, json_schema_input_type=TlsSettings | TlsMode)]
