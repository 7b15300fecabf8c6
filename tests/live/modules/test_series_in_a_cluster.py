"""A query over several time series gives all of them, or an error."""

import pytest

from tests.live.real_modules import FOLDER, modules_image
from topologies.servers.node_connections import Link
from topologies.servers.server_connection import Refused

pytestmark = pytest.mark.full


def test_only_a_query_that_the_spec_allows_may_see_a_single_shard(start):
    engine = {"image": modules_image(), "modules": [f"{FOLDER}/redistimeseries.so"]}
    stack = start({"topology": "cluster", "replicas": 0, "engine": engine, "app_commands": ["TS.QUERYINDEX"]})
    access = stack.access()
    first, second, _ = access.inventory.data_nodes
    with Link(access, first, "app") as asked, Link(access, second, "app") as other:
        asked.ask("TS.ADD", "{b}temperature", 1, 20, "LABELS", "site", "north")
        other.ask("TS.ADD", "{c}temperature", 1, 21, "LABELS", "site", "north")
        assert asked.ask("TS.QUERYINDEX", "site=north") == ["{b}temperature"]
        for query in (("TS.MGET",), ("TS.MRANGE", "-", "+"), ("TS.MREVRANGE", "-", "+")):
            with pytest.raises(Refused, match="no permissions"):
                asked.ask(*query, "FILTER", "site=north")
    stack.script("status").ok()
