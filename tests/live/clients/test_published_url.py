"""The URL in the outputs of a plain replication takes writes after planned restarts, and follows a switchover."""

from pathlib import Path

import pytest
import redis

from tests.drills.drilling import run_drill
from tests.live.faults import roles
from tests.live.harness import Stack, build_image, deployed_stack, module_stack

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {"topology": "replication", "replicas": 1, "memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}}

stack = module_stack(deployed_stack, "url", SPEC)


def url_of(stack: Stack) -> str:
    return str(stack.outputs()["connection"]["host"]["url"])


def write(url: str) -> None:
    with redis.Redis.from_url(url) as client:
        assert client.incr("writes") > 0


@pytest.mark.parametrize("change", [{"parameters.tcp-backlog": "300"}, {"limits.files": "19000"}], ids=["restart", "replacement"])
def test_the_url_that_applications_hold_takes_writes_after_a_rolling_change(stack: Stack, change: dict[str, str]) -> None:
    held = url_of(stack)
    stack.configure(**change)
    stack.up().ok().says("took the role of primary back")
    write(held)
    assert url_of(stack) == held
    stack.script("status").ok()


def test_a_switchover_publishes_the_new_primary_and_an_update_keeps_it(stack: Stack) -> None:
    before = url_of(stack)
    stack.script("switchover").ok().says("applications reach the primary at")
    after = url_of(stack)
    assert after != before
    write(after)
    stack.script("up", "--expect-no-changes").ok()
    assert url_of(stack) == after
    write(after)
    state = stack.pulumi("stack", "export", "--stack", stack.name).ok().output
    assert not [password for password in stack.outputs()["credentials"].values() if password in state]


def test_status_objects_when_the_primary_has_handed_over_and_its_successor_can_be_published(stack: Stack) -> None:
    access = stack.access()
    stack.container(str(access.inventory.published_primary)).restart()
    stack.wait_healthy(access, 60)
    stack.script("status").failed(10).says("the url of the output `connection` leads to")
    (primary,) = (name for name, role in roles(access).items() if role == "primary")
    stack.script("switchover", "--to", primary).ok()
    write(url_of(stack))
    stack.script("status").ok()


def test_a_drill_leaves_the_role_where_it_found_it(stack: Stack, tmp_path: Path) -> None:
    held = url_of(stack)
    build_image("client")
    run_drill(stack, "stop-primary", tmp_path).says("took the role of primary back")
    write(held)
    stack.up("--refresh", "--expect-no-changes").ok()


def test_a_takeover_publishes_the_new_primary_and_leaves_the_old_one_stopped(stack: Stack) -> None:
    old = str(stack.access().inventory.published_primary)
    stack.container(old).kill()
    stack.script("switchover", "--accept-loss").ok()
    write(url_of(stack))
    assert stack.container(old).status == "exited"
    stack.script("up").ok()
