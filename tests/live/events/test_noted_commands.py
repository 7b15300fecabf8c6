"""Plain Pulumi, backups and restores are noted with their results, and what changes nothing is not."""

import json

from tests.live.harness import throw_away_stack
from tests.live.monitored import command


def test_each_way_to_change_a_stack_leaves_one_event(tmp_path, pytestconfig) -> None:
    spec = {"topology": "sentinel", "replicas": 1, "memory": {"maxmemory": "32mb"}}
    with throw_away_stack("noted", spec, tmp_path, pytestconfig) as stack:
        stack.up().ok()
        stack.write_spec(spec | {"memory": {"maxmemory": "48mb"}})
        stack.up().ok()
        command(stack, "backup", "create", "--no-digest").ok()
        command(stack, "backup", "prune", "--dry-run").ok()
        command(stack, "rotate", "--if-due").ok()
        command(stack, "restore", "--accept-loss").ok()
        stack.destroy().ok()
        print(command(stack, "events").ok().output)
        events = json.loads(command(stack, "events", "--json").ok().output)["events"]

    commands = [event for event in events if event["kind"] == "command"]
    assert [(event["command"], event["result"]) for event in commands] == [
        ("pulumi up", None),
        ("pulumi up", None),
        ("backup create", "ok"),
        ("restore latest --accept-loss", "ok"),
        ("pulumi destroy", None),
    ]
    assert {"field": "memory.maxmemory", "old": "32mb", "new": "48mb"} in commands[1]["changes"]
    assert not [event for event in events if event["kind"] in ("crash", "failover")]
