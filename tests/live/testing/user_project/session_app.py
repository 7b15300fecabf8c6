"""An application that is built once for the session, and tests that administer their server. One test fails on purpose."""

import pytest
import redis


@pytest.fixture(scope="session")
def app(redis_sandbox_factory):
    return redis.Redis.from_url(redis_sandbox_factory("shop.yaml").url)


@pytest.mark.parametrize("visit", [1, 2])
def test_the_application_keeps_its_sandbox(app, visit):
    assert app.incr("visits") == visit


@pytest.mark.parametrize("_state", ["new", "reset"])
def test_administration_without_a_spec_file(redis_sandbox, _state):
    client = redis.Redis.from_url(redis_sandbox.url)
    assert client.flushall()
    assert client.config_get("notify-keyspace-events") == {"notify-keyspace-events": ""}
    assert client.config_set("notify-keyspace-events", "Egx")


def test_administration_with_a_spec_file(app):
    app.flushall()
