"""Under Sentinel, applications may publish everywhere but on the sentinels' channel."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from topologies.security.acl_rules import DATA_NODES, data_node_rules
from topologies.servers.acl_users import declared_user, may_stay_connected
from topologies.spec.acl_syntax import MSETEX, SENTINEL_CHANNEL, allowed_commands, may_publish, read_rules
from topologies.spec.fields.stack import Spec
from topologies.spec.server_commands import command_categories

RULES = data_node_rules(Spec.model_validate({"topology": "sentinel"}))


def publishes(rules: str, channel: str = SENTINEL_CHANNEL) -> bool:
    return any(may_publish(rights, channel) for rights in read_rules(rules))


def test_only_sentinels_and_the_administrator_publish_on_the_channel_of_the_sentinels() -> None:
    assert {user for user, rules in RULES.items() if publishes(rules)} == {"admin", "sentinel"}


@given(st.integers(0, len(SENTINEL_CHANNEL)), st.text("_:sentilho*x", max_size=4))
def test_the_application_keeps_every_other_channel(length: int, ending: str) -> None:
    channel = SENTINEL_CHANNEL[:length] + ending
    assert publishes(RULES["app"], channel) == (channel != SENTINEL_CHANNEL)


@pytest.mark.parametrize("topology", ["standalone", "replication", "cluster"])
def test_without_sentinels_no_channel_is_reserved(topology: str) -> None:
    assert publishes(data_node_rules(Spec.model_validate({"topology": topology}))["app"])


@pytest.mark.parametrize(
    ("rules", "allowed"),
    [
        ("allchannels allcommands", True),
        ("&* +@fast", True),
        ("&*:hello +@pubsub", True),
        ("&[^a]* +PUBLISH", True),
        ("&[!_]* +publish", True),
        ("~* +get (+publish &__*)", True),
        ("&* +@all -publish", False),
        ("&* +@all resetchannels", False),
        ("&[^_]* +publish", False),
        ("&* +subscribe (+publish &news)", False),
        ("&* +eval +spublish", False),
    ],
)
def test_rules_are_read_as_the_server_reads_them(rules: str, allowed: bool) -> None:
    assert publishes(rules) == allowed


@pytest.mark.parametrize(
    ("live", "stays"),
    [(DATA_NODES["app"], True), (f"{DATA_NODES['app']} +monitor", False), (f"{RULES['app']} (+publish +monitor)", False)],
)
def test_a_stack_gets_the_rule_without_closing_the_connections_of_applications(live: str, stays: bool) -> None:
    found, declared = declared_user("secret", live), declared_user("secret", RULES["app"])
    assert may_stay_connected(found, declared, command_categories("redis", "8.0")) == stays


def users_of_msetex(topology: str, version: str) -> set[str]:
    users = {"writer": "~* +@write", "selective": "-@all (~a* allcommands)", "insisting": "~* +@all +msetex"}
    spec = Spec.model_validate({"topology": topology, "engine": {"name": "valkey", "version": "9.1"}, "users": users})
    rules = data_node_rules(spec.model_copy(update={"engine": spec.engine.with_exact_version(version)}))
    allowed = {user for user in rules for rights in read_rules(rules[user]) if allowed_commands(rights.commands, MSETEX)}
    return allowed - {"admin", "replication"}


def test_a_cluster_denies_msetex_only_where_its_servers_ignore_the_slots_of_the_keys() -> None:
    everybody = {"app", "writer", "selective", "insisting"}
    assert users_of_msetex("cluster", "9.1.2") == {"insisting"}
    assert users_of_msetex("cluster", "9.1.5") == everybody
    assert users_of_msetex("sentinel", "9.1.2") == everybody
