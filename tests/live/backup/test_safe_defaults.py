"""Backups that were made by hand survive a prune of unused volumes, and the schedule that a `backup` section brings."""

import json

import pytest
from docker.errors import APIError

from tests.live.harness import engine
from tests.live.ledger import fill
from tests.waiting import wait_until
from topologies.backup.docker_objects import LABEL, home_volume, repository_volume

pytestmark = [pytest.mark.live, pytest.mark.full]

STANDALONE = {"topology": "standalone", "memory": {"maxmemory": "64mb"}}
ONLY_THE_LAST = {"backup.retention.last": "1", **{f"backup.retention.{name}": "0" for name in ("daily", "weekly", "monthly")}}


def create(stack):
    return json.loads(stack.script("backup", "create", "--no-digest", "--json").ok().output)["id"]


def running(stack):
    containers = engine().api.containers(filters={"label": f"{LABEL}={stack.name}"})
    return sorted(container["Names"][0].removeprefix(f"/redis-{stack.name}-") for container in containers)


def assert_in_use(stack):
    for name in (home_volume(stack.name), repository_volume(stack.name)):
        volume = engine().volumes.get(name)
        with pytest.raises(APIError, match="in use"):  # which is all that a prune looks at
            volume.remove()
        assert volume.attrs["Labels"] == {LABEL: stack.name}


def test_the_volumes_of_backups_are_in_use_while_the_stack_runs(make):
    stack = make(STANDALONE)
    assert running(stack) == []
    create(stack)
    assert_in_use(stack)
    stack.destroy().ok()
    assert running(stack) == []
    stack.up().ok()
    assert_in_use(stack)


def test_a_backup_section_brings_a_schedule_that_prunes_nothing_from_before(make):
    stack = make(STANDALONE)
    fill(stack.access(), "order", 10)
    by_hand = [create(stack), create(stack)]
    stack.configure(**ONLY_THE_LAST)
    stack.up().ok()
    stack.script("status").ok().says("next 2", "T03:00+00:00")
    assert running(stack) == ["backup-agent"]
    stack.configure(**{"backup.schedule": "* * * * *"})
    stack.up().ok()
    agent = stack.container("backup-agent")
    wait_until("the agent to prune", lambda: "" if b" pruned " in agent.logs() else "not yet", 180, poll_seconds=1)
    assert [row["id"] for row in json.loads(stack.script("backup", "list", "--json").ok().output)][:2] == by_hand
    stack.configure(**{"backup.schedule": "never"})
    stack.up().ok()
    assert running(stack) == ["backup-keeper"]
