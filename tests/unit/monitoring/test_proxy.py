"""Receivers use the proxy of the machine that has deployed them."""

import pytest

from topologies.monitoring.receivers import Receiver, through_proxy

PROXY = {"https_proxy": "proxy.example:3128", "no_proxy": "localhost"}


def test_a_receiver_gets_the_proxy_and_keeps_its_own_settings():
    receiver = Receiver("shop", "slack", "slack_configs", {"api_url": "https://hooks.example", "http_config": {"a": 1}})
    expected = {"a": 1, "proxy_url": "http://proxy.example:3128", "no_proxy": "localhost"}
    assert through_proxy(receiver, PROXY).settings["http_config"] == expected


@pytest.mark.parametrize(
    ("kind", "settings"),
    [
        ("email_configs", {"to": "ops@example.com"}),
        ("webhook_configs", {"url": "http://hooks.example"}),
        ("webhook_configs", {"url": "https://hooks.example", "http_config": {"proxy_url": "http://own.example"}}),
    ],
    ids=["no HTTP", "no proxy for its scheme", "its own proxy"],
)
def test_other_receivers_stay_as_they_are(kind, settings):
    receiver = Receiver("shop", "name", kind, settings)
    assert through_proxy(receiver, PROXY) == receiver
