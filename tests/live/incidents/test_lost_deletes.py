"""A script deletes keys, and then runs for so long that its server is replaced."""

import contextlib

import pytest

from tests.live.monitored import command
from tests.smoke.checks import HANG_SECONDS
from topologies.errors import Unreachable
from topologies.servers.application_client import application_client, primary_name
from topologies.servers.node_connections import Link
from topologies.servers.timeouts import Timeouts

pytestmark = pytest.mark.full
FILL = "for i = 1, 20000 do redis.call('SET', 'page:' .. i, i) end"
DELETE_AND_SPIN = """
for i = 1, 20000 do redis.call('DEL', 'page:' .. i) end
local began = redis.call('TIME')[1]
while redis.call('TIME')[1] - began < 9 do end
"""


def test_deletes_that_a_failover_has_lost_are_reported_and_merged(start):
    stack = start({"topology": "sentinel", "sentinel": {"down_after_seconds": 2}})
    access = stack.access()
    with Link(access, access.inventory.node(primary_name(access)), timeouts=Timeouts(5, HANG_SECONDS)) as link:
        link.ask("EVAL", FILL, 0)
        assert link.ask("WAIT", 2, 0) == 2
        with contextlib.suppress(Unreachable):  # the demotion closes the connection
            link.ask("EVAL", DELETE_AND_SPIN, 0)
    stack.wait_healthy(access, HANG_SECONDS)
    assert application_client(access).dbsize() == 20000
    stack.script("status").failed(10).says("of writes that the stack lacks")
    command(stack, "kept", "merge").ok().says("20,000 deleted")
    assert application_client(access).dbsize() == 0
    assert "kept files" not in stack.script("status").ok().text
