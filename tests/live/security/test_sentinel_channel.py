"""Every engine takes the rule that keeps applications off the sentinels' channel, and leaves them all other channels."""

from collections.abc import Iterator

import pytest
import redis

from tests.live.plain_source import PlainSource, plain_source
from topologies.security.acl_rules import DATA_NODES, data_node_rules
from topologies.servers.acl_users import declared_user, live_user, may_stay_connected, user_problems
from topologies.spec.fields.stack import Spec

pytestmark = pytest.mark.live

HELLO = "__sentinel__:hello"
OTHERS = ("news", "_private", "__keyspace@0__:a", f"{HELLO}2", f" {HELLO}", HELLO.upper(), "*", "ü", b"\0\xff")
RULES = data_node_rules(Spec.model_validate({"topology": "sentinel"}))["app"]
PUBLISH = "return redis.call('PUBLISH', ARGV[1], 'x')"
LIBRARY = "#!lua name=tell\nredis.register_function('tell', function(_, a) return redis.call('PUBLISH', a[1], 'x') end)"


@pytest.fixture(scope="module", params=["redis-7.0", "redis-8.0", "valkey-8.1", "valkey-9.1"])
def server(request: pytest.FixtureRequest) -> Iterator[PlainSource]:
    with plain_source("--user", "app", "on", ">secret", *RULES.split(), image=request.param) as started:
        yield started


@pytest.fixture
def app(server: PlainSource) -> Iterator[redis.Redis]:
    with redis.Redis(port=server.port, username="app", password="secret") as client:
        yield client


def test_no_way_to_publish_reaches_the_channel(app: redis.Redis) -> None:
    app.function_load(LIBRARY)
    for command in (("PUBLISH", HELLO, "x"), ("EVAL", PUBLISH, 0, HELLO), ("FCALL", "tell", 0, HELLO)):
        with pytest.raises(redis.ResponseError, match="channel"):
            app.execute_command(*command)
    with pytest.raises(redis.ResponseError, match="channel"):
        app.pipeline(transaction=True).publish(HELLO, "x").execute()


def test_all_other_channels_work_also_in_scripts_and_with_patterns(app: redis.Redis) -> None:
    beginnings = [HELLO[:length] for length in range(len(HELLO))]
    with app.pubsub() as listener:
        listener.psubscribe("*", "news.*")
        assert [listener.get_message(timeout=30)["type"] for _ in range(2)] == ["psubscribe"] * 2
        for channel in (*OTHERS, *beginnings, *(f"{beginning}#" for beginning in beginnings)):
            heard = 1 if channel else 0  # a pattern matches no empty name
            assert app.publish(channel, "x") == app.eval(PUBLISH, 0, channel) == heard, channel


def test_the_rule_is_no_drift_and_replaces_the_unrestricted_one_without_closing_connections(server: PlainSource) -> None:
    with server.client(decode_responses=True) as admin:
        admin.execute_command("ACL", "SETUSER", "earlier", "reset", "on", ">secret", *DATA_NODES["app"].split())
        categories = {name: frozenset(admin.acl_cat(name)) for name in admin.acl_cat()}
        users = dict(map(live_user, admin.acl_list()))
        declared = declared_user("secret", RULES)
        problems = user_problems({"app": declared, "earlier": declared}, users, categories)
        assert "app" not in problems
        assert "may also run publish" in problems["earlier"]
        assert may_stay_connected(users["earlier"], declared, categories)

        with redis.Redis(port=server.port, username="earlier", password="secret").pubsub() as listener:
            listener.psubscribe("news.*")
            assert listener.get_message(timeout=30)["type"] == "psubscribe"
            admin.execute_command("ACL", "SETUSER", "earlier", "reset", "on", ">secret", *RULES.split())
            assert admin.publish("news.today", "x") == 1
