"""From the spec to Alertmanager's receivers, without showing a secret."""

import pytest

from topologies.monitoring.receivers import receiver_block, redact, split
from topologies.spec.fields.monitoring import MonitoringSettings
from topologies.spec.load import parse_spec

MAIL = {"to": "ops@example.com", "sender": "redis@example.com"}


def receivers(**fields):
    return {found.name: found for found in split("shop", receiver_block(MonitoringSettings(**fields)))}


@pytest.mark.parametrize(
    ("address", "name"),
    [
        ("https://hooks.slack.com/services/T01/B01/x", "slack"),
        (" https://hooks.slack-gov.com/services/T01/B01/x\n", "slack"),
        ("https://proxy.example.com/services/T01/B01/x", "slack"),
        ("https://hooks.slack.com/triggers/T01/2/x", "webhook"),  # a workflow takes any JSON
        ("https://discord.com/api/webhooks/1/x-y", "discord"),
        ("https://example.com/services/alerts", "webhook"),
        ("https://example.com/?next=hooks.slack.com/services/", "webhook"),
    ],
)
def test_the_address_of_a_chat_is_recognised_under_webhook(address, name):
    assert list(receivers(webhook=address)) == [name]


@pytest.mark.parametrize(
    ("server", "starttls"), [("smtp.example.com:465", False), ("smtp.example.com:587", True), ("h:4650", True)]
)
def test_starttls_is_demanded_except_where_tls_comes_first(server, starttls):
    assert receivers(email={**MAIL, "server": server})["email"].settings["require_tls"] is starttls


def test_a_pasted_receiver_adds_to_the_fields():
    block = {"name": "team", "slack_configs": [{"api_url": "https://example.com/b"}], "webex_configs": [{"room_id": "1"}]}
    found = receivers(slack="https://example.com/a", teams="https://example.com/c", alertmanager=block)
    assert [receiver.full_name for receiver in found.values()] == ["shop/slack", "shop/slack-2", "shop/teams", "shop/webex"]


@pytest.mark.parametrize(
    ("section", "reason"),
    [
        ("{slack: hooks.slack.com/services/s3cret}", "write https://host/path"),
        ("{heartbeat: 'https://:80/s3cret'}", "write https://host/path"),
        ("{pagerduty: s3cret}", "monitoring.pagerduty.routing_key"),
        ("{pagerduty: {routing_key: 'https://example.com/s3cret'}}", "the key alone"),
        ("{alertmanager: {opsgenie: {api_key: s3cret}}}", "opsgenie_configs"),
        ("{alertmanager: {sns_configs: [{topic_arn: s3cret, http_config: {bearer_token_file: /x}}]}}", "names a file"),
        ("https://example.com/s3cret", "monitoring.webhook"),
    ],
)
def test_a_mistake_is_explained_without_its_secret(section, reason):
    (problem,) = parse_spec(f"topology: standalone\nmonitoring: {section}").findings.problems
    assert reason in str(problem)
    assert "s3cret" not in str(problem.as_data())


def test_secrets_are_hidden_wherever_a_message_repeats_them():
    settings = [{"bot_token": "1:abcdef", "api_url": "https://example.com/"}, {"url": "https://h/in/t0ken?sig=zzzz"}]
    text = 'Post "https://api/bot1:abcdef/send": 404 for /in/t0ken with sig=zzzz'
    assert redact(text, settings) == 'Post "https://api/bot<secret>/send": 404 for <secret> with <secret>'
