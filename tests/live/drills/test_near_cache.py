"""The workload `near-cache` behind an endpoint, where its clients know only one address."""

from dataclasses import replace

from tests.live.loopback import LOOPBACK, redis_server
from tests.unit.drills.workloads.test_player import settings_for
from tests.waiting import wait_until
from topologies.drills.workloads.client_side_cache import HotKeysPlayer
from topologies.drills.workloads.player import Instance


def test_a_client_of_an_endpoint_caches_and_hears_of_changes():
    with redis_server("user app on >secret ~* +@all") as port:
        settings = settings_for()
        client = replace(settings.client, discovery="endpoint", endpoint=(LOOPBACK, port), request_timeout=30)
        player = HotKeysPlayer("near-cache", replace(settings, client=client))
        player.max_age_seconds = 3600
        _, writer = player.start_instance(Instance(player, 0))
        memory, reader = player.start_instance(Instance(player, 1))
        writer.set("key", 1)
        assert [int(reader.get("key")) for _ in range(3)] == [1, 1, 1]
        assert memory.misses == 1
        writer.set("key", 2)
        wait_until("the change", lambda: "" if int(reader.get("key")) == 2 else "the old value", 30)
