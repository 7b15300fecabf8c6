"""An application leaks connections."""

import json

from tests.live.harness import deployed_stack, module_stack, run
from tests.live.incidents.leak import leak
from tests.smoke.checks import HANG_SECONDS
from tests.waiting import wait_until
from topologies.servers.application_client import primary_name

SPEC = {"topology": "sentinel", "endpoint": {}, "limits": {"files": 1024}}


stack = module_stack(deployed_stack, "leak", SPEC)


def test_a_full_endpoint_refuses_at_once_and_leaves_the_operator_a_way_in(stack, access):
    with leak((access.inventory.endpoints[0].address, 6379)) as refusal:
        assert refusal.startswith(b"-ERR max number of clients reached")
        status = stack.script("status").failed().says("endpoint rejects new connections", "restart the application")
        assert "leads nowhere" not in status.text
        assert stack.script("cli", "ROLE").ok().output.startswith("master")
        stack.script("switchover").ok()
    wait_until("a sound stack", lambda: "" if stack.script("status").code == 0 else "not yet", HANG_SECONDS)
    log = run(["docker", "logs", access.inventory.endpoints[0].container], stack.env).ok().text
    assert "runtime error" not in log


def test_a_full_primary_is_named_by_every_command_and_not_taken_for_dead(stack, access):
    primary = access.inventory.node(primary_name(access))
    with leak((primary.address, 6379)):
        for command in (("cli", "ROLE"), ("switchover",)):
            assert "--accept-loss" not in stack.script(*command).failed().says("maxclients").text
        stack.script("backup", "create").failed().says(primary.name, "max number of clients reached")
        (advice,) = json.loads(stack.script("status", "--json").failed().output)["advice"]
        assert "cannot hand over" in advice["when"]
        run(advice["command"].split(), stack.env).ok()
    stack.wait_healthy(access, HANG_SECONDS)
