"""The `monitoring:` section of a spec: who is told when something is wrong."""

from typing import Annotated, Any

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, SecretStr

HIDDEN = "*" * 10
"""What pydantic shows in place of a secret; the inventory has it."""


def _address(value: SecretStr) -> SecretStr:
    text = value.get_secret_value()
    if text != HIDDEN and not text.startswith(("http://", "https://")):
        raise ValueError("is not an address of a web server; write https://host/path")
    return value


class _Section(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)


class Email(_Section):
    """Alerts by e-mail."""

    to: str = Field(pattern="@", description="who gets the alerts")
    sender: str = Field(pattern="@", description="the sender's address")
    server: str = Field(pattern=r"^[^:/]+:\d+$", description="mail server and port, for example smtp.example.com:587")
    username: str | None = Field(None, description="login at the mail server; none without it")
    password: SecretStr | None = Field(None, description="its password")


class MonitoringSettings(_Section):
    """Where alerts go. They are always on the live page."""

    webhook: Annotated[SecretStr, AfterValidator(_address)] | None = Field(
        None, description="address that gets every alert as JSON, in the format of Alertmanager"
    )
    email: Email | None = Field(None, description="send alerts by e-mail")

    @property
    def receivers(self) -> dict[str, Any]:
        """The receivers in the format of Alertmanager, with their secrets."""
        found: dict[str, Any] = {}
        if self.webhook:
            found["webhook_configs"] = [{"url": self.webhook.get_secret_value()}]
        if mail := self.email:
            password = mail.password.get_secret_value() if mail.password else ""
            login = {"auth_username": mail.username, "auth_password": password} if mail.username else {}
            is_local = mail.server.startswith(("localhost:", "127."))  # such a relay usually has no certificate
            found["email_configs"] = [
                {"to": mail.to, "from": mail.sender, "smarthost": mail.server, "require_tls": not is_local, **login}
            ]
        return found
