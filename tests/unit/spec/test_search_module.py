"""The ACL rules and warnings of a stack with the Search module."""

import pytest

from topologies.security.acl_rules import data_node_rules
from topologies.spec.fields.stack import Spec
from topologies.spec.search_module import search_notes

SEARCH = "/usr/local/lib/redis/modules/redisearch.so"


def cluster(module, version="8.8", **network):
    return Spec.model_validate({"topology": "cluster", "engine": {"version": version, "modules": [module]}, "network": network})


@pytest.mark.parametrize(
    ("module", "granted"),
    [
        (f"{SEARCH} TIMEOUT 1000", ["+ft._list", "+ft.dropindex", "+ft.drop", "+ft.tagvals"]),
        ("/usr/lib/valkey/libsearch.so", ["+ft._list"]),
        ("/opt/own/libsearch.so", []),
    ],
)
def test_app_is_granted_only_commands_that_the_server_knows(module, granted):
    assert [rule for rule in data_node_rules(cluster(module))["app"].split() if "ft." in rule] == granted


@pytest.mark.parametrize(
    ("spec", "is_noted"),
    [
        (cluster(SEARCH, announce="localhost"), True),
        (cluster(SEARCH, "8.10", announce="localhost"), False),
        (cluster(SEARCH, announce="redis.example.com", address="192.0.2.1"), False),
        (cluster(SEARCH), False),
        (cluster("/opt/rejson.so", announce="localhost"), False),
    ],
)
def test_shards_that_search_cannot_reach_are_noted(spec, is_noted):
    assert any("FT.SEARCH will fail" in note for note in search_notes(spec)) == is_noted
