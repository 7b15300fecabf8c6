"""The receivers of a stack in Alertmanager's syntax, their names, and their secrets. Pure."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlsplit

from pydantic import SecretStr

from topologies.spec.fields.monitoring import CONFIGS, Email, MonitoringSettings

Block = Mapping[str, list[dict[str, Any]]]
"""Settings by kind of receiver: {"slack_configs": [{"api_url": …}]}."""

HEARTBEAT = "heartbeat"
IMPLICIT_TLS_PORT = 465
HIDDEN = "<secret>"
SHORTEST_SECRET = 4
"""Shorter values, such as the path `/`, are not hidden in messages."""
_SLACK = re.compile(r"https?://(hooks\.slack(-gov)?\.com/services/|[^/]+/services/T[A-Z0-9]+/B[A-Z0-9]+/)")
_DISCORD = re.compile(r"https://(\w+\.)?discord(app)?\.com/api/(v\d+/)?webhooks/\d+/[\w-]+/?(\?|$)")
_SECRET_SETTING = re.compile(r"url|token|key|password|secret|credentials|headers")
_NAMES = {"msteamsv2": "teams"}


@dataclass(frozen=True)
class Receiver:
    """One destination of a stack's alerts. `name` is what users see: slack, email, webhook-2."""

    stack: str
    name: str
    kind: str
    settings: Mapping[str, Any]

    @property
    def full_name(self) -> str:
        """Its name in Alertmanager. A webhook finds it in its payload, and expects the name of the stack there."""
        return self.stack if self.name == "webhook" else f"{self.stack}/{self.name}"


def receiver_block(settings: MonitoringSettings) -> dict[str, list[dict[str, Any]]]:
    """All receivers of alerts, with their secrets."""
    block: dict[str, list[dict[str, Any]]] = {}
    for kind, entry in _own_fields(settings):
        given = {name: value for name, value in entry.items() if value is not None}
        block.setdefault(kind + CONFIGS, []).append({name: _revealed(value) for name, value in given.items()})
    for kind, entries in (settings.alertmanager or {}).items():
        block.setdefault(kind, []).extend(entries)
    return block


def _own_fields(settings: MonitoringSettings) -> Iterator[tuple[str, dict[str, Any]]]:
    if settings.webhook:
        yield _webhook(settings.webhook)
    if settings.email:
        yield "email", _email(settings.email)
    if settings.slack:
        yield _slack(settings.slack)
    if settings.teams:
        yield "msteamsv2", {"webhook_url": settings.teams}
    if settings.discord:
        yield "discord", {"webhook_url": settings.discord}
    if settings.pagerduty:
        yield "pagerduty", {**dict(settings.pagerduty), "severity": "{{ .CommonLabels.severity }}"}
    if settings.telegram:
        yield "telegram", {**dict(settings.telegram), "parse_mode": ""}  # Telegram refuses HTML that was cut to its limit


def _webhook(address: SecretStr) -> tuple[str, dict[str, Any]]:
    """Slack and Discord answer Alertmanager's own format with 400, so their addresses get theirs."""
    if _SLACK.match(address.get_secret_value()):
        return _slack(address)
    if _DISCORD.match(address.get_secret_value()):
        return "discord", {"webhook_url": address}
    return "webhook", {"url": address}


def _slack(address: SecretStr) -> tuple[str, dict[str, Any]]:
    return "slack", {"api_url": address, "send_resolved": True}


def _email(mail: Email) -> dict[str, Any]:
    login = {"auth_username": mail.username, "auth_password": mail.password or ""} if mail.username else {}
    is_local = mail.server.startswith(("localhost:", "127."))  # such a relay usually has no certificate
    trust = {"tls_config": {"ca": mail.ca}} if mail.ca else {}
    route = {"to": mail.to, "from": mail.sender, "smarthost": mail.server}
    return {**route, "require_tls": not is_local, "send_resolved": True, **login, **trust}


def _revealed(value: Any) -> Any:
    return value.get_secret_value() if isinstance(value, SecretStr) else value


def split(stack: str, block: Block, heartbeat: str | None = None) -> Iterator[Receiver]:
    """One receiver for each entry of a block, so that each has an outcome of its own."""
    for kind, entries in block.items():
        name = _NAMES.get(kind.removesuffix(CONFIGS), kind.removesuffix(CONFIGS))
        for number, entry in enumerate(entries, start=1):
            yield Receiver(stack, name if number == 1 else f"{name}-{number}", kind, _without_starttls_in_tls(entry))
    if heartbeat:
        yield Receiver(stack, HEARTBEAT, "webhook" + CONFIGS, {"url": heartbeat, "send_resolved": False})


def through_proxy(receiver: Receiver, proxy: Mapping[str, str]) -> Receiver:
    """Give a receiver the proxy variables of the machine that deployed it, unless it uses no HTTP or has its own proxy."""
    http_config = receiver.settings.get("http_config", {})
    urls = [value for name, value in receiver.settings.items() if name.endswith("url") and isinstance(value, str)]
    is_plain = any(url.startswith("http:") for url in urls)
    address = proxy.get("http_proxy" if is_plain else "https_proxy")
    if not address or receiver.kind == "email" + CONFIGS or any("proxy" in name for name in http_config):
        return receiver
    chosen = {"proxy_url": address if "://" in address else f"http://{address}", "no_proxy": proxy["no_proxy"]}
    return replace(receiver, settings={**receiver.settings, "http_config": {**http_config, **chosen}})


def _without_starttls_in_tls(entry: Mapping[str, Any]) -> Mapping[str, Any]:
    """Alertmanager always encrypts on port 465. `require_tls` makes it demand STARTTLS as well, which no server offers there."""
    return {**entry, "require_tls": False} if str(entry.get("smarthost")).endswith(f":{IMPLICIT_TLS_PORT}") else entry


def redact(text: str, settings: object) -> str:
    """Hide the secrets of receivers in a message. Alertmanager logs Telegram's token, and servers may repeat a path."""
    for secret in sorted(set(_secrets(settings)), key=len, reverse=True):
        if len(secret) >= SHORTEST_SECRET:
            text = text.replace(secret, HIDDEN)
    return text


def _secrets(value: object, is_secret: bool = False) -> Iterator[str]:
    if isinstance(value, Mapping):
        for name, inner in value.items():
            yield from _secrets(inner, is_secret or bool(_SECRET_SETTING.search(str(name))))
    elif isinstance(value, list):
        for inner in value:
            yield from _secrets(inner, is_secret)
    elif is_secret and isinstance(value, str):
        yield value
        if re.match(r"https?://[^\[\]]*$", value):
            address = urlsplit(value)
            yield from (address.path, address.query, address.password or "")
