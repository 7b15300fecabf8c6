"""The `monitoring:` section of a spec: who is told when something is wrong."""

from collections.abc import Mapping
from typing import Annotated, Any
from urllib.parse import urlsplit

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, SecretStr, field_serializer, field_validator

HIDDEN = "*" * 10
"""What pydantic shows in place of a secret; the inventory has it."""
CONFIGS = "_configs"
"""How the name of each kind of receiver ends in Alertmanager's syntax."""


def _address(value: SecretStr) -> SecretStr:
    text = value.get_secret_value().strip()
    if text != HIDDEN and not _is_web_address(text):
        raise ValueError("is not an address of a web server; write https://host/path")
    return SecretStr(text)


def _is_web_address(text: str) -> bool:
    try:
        parts = urlsplit(text)
        return parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0 and " " not in parts.netloc
    except ValueError:
        return False


def _token(value: SecretStr) -> SecretStr:
    text = value.get_secret_value().strip()
    if not text or "/" in text:
        raise ValueError("is not a key; write the key alone, without an address")
    return SecretStr(text)


def _names_a_file(value: object) -> bool:
    if isinstance(value, dict):
        return any(str(name).endswith("_file") or _names_a_file(inner) for name, inner in value.items())
    return isinstance(value, list) and any(map(_names_a_file, value))


Address = Annotated[SecretStr, AfterValidator(_address)]
Token = Annotated[SecretStr, AfterValidator(_token)]


class _Section(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)


class Email(_Section):
    """Alerts by e-mail."""

    to: str = Field(pattern="@", description="who gets the alerts")
    sender: str = Field(pattern="@", description="the sender's address")
    server: str = Field(pattern=r"^[^:/]+:\d+$", description="mail server and port, for example `smtp.example.com:587`")
    username: str | None = Field(None, description="login at the mail server; none without it")
    password: SecretStr | None = Field(None, description="its password")
    ca: str | None = Field(None, description="certificate of the authority of a mail server of your own, in PEM form")


class PagerDuty(_Section):
    """Alerts as incidents in PagerDuty."""

    routing_key: Token = Field(description="integration key of a service, for the Events API v2")
    url: Address | None = Field(None, description="address of the Events API, for example that of the EU region")


class Telegram(_Section):
    """Alerts as messages of a Telegram bot."""

    bot_token: Token = Field(description="token of the bot")
    chat_id: int = Field(description="number of the chat; that of a group is negative")
    api_url: Address | None = Field(None, description="address of a Bot API server of your own")


class MonitoringSettings(_Section):
    """Where alerts go. They are always on the live page."""

    webhook: Address | None = Field(
        None,
        description="address that gets every alert as JSON, in the format of Alertmanager. One of Slack or Discord is "
        "recognised, and gets their format",
    )
    email: Email | None = Field(None, description="send alerts by e-mail")
    slack: Address | None = Field(None, description="address of an incoming webhook of Slack")
    teams: Address | None = Field(
        None, description="address of a Microsoft Teams workflow that posts webhook requests to a channel"
    )
    discord: Address | None = Field(None, description="address of a Discord channel's webhook")
    pagerduty: PagerDuty | None = Field(None, description="open incidents in PagerDuty")
    telegram: Telegram | None = Field(None, description="send alerts to a Telegram chat")
    alertmanager: dict[str, Any] | None = Field(
        None, repr=False, description="any other receivers, in Alertmanager's syntax: `{opsgenie_configs: [{api_key: KEY}]}`"
    )
    heartbeat: Address | None = Field(
        None, description="address of a dead man's switch, which gets a request every minute while monitoring works"
    )

    @field_validator("alertmanager")
    @classmethod
    def _receiver_block(cls, block: dict[str, Any] | None) -> dict[str, Any] | None:
        """Check the outline; `amtool` checks the rest. A pasted receiver has a `name`, which is not needed."""
        if block is None:
            return None
        kinds = {kind: entries for kind, entries in block.items() if kind != "name"}
        for kind, entries in kinds.items():
            if not (kind.endswith(CONFIGS) and isinstance(entries, list) and all(isinstance(entry, dict) for entry in entries)):
                raise ValueError("is not one receiver of Alertmanager; write for example opsgenie_configs: [{api_key: KEY}]")
        if _names_a_file(kinds):
            raise ValueError(
                "names a file, which monitoring cannot read; write its content, for example api_key for api_key_file"
            )
        return kinds

    @field_serializer("alertmanager", when_used="json-unless-none")
    def _without_secrets(self, block: Mapping[str, Any]) -> dict[str, Any]:
        """Keep only the kinds of receivers: any of their settings may be a secret."""
        return {kind: [{} for _ in entries] for kind, entries in block.items()}
