"""After `up`, nothing is left for the next one, and its advice leads out."""

import pytest

from tests.live.harness import engine
from tests.live.provision.test_renaming import new_project
from topologies.errors import ExitCode

WITH_ENDPOINT = 'topologies.Replication("c", replicas=1, endpoint={}, persistence={"policy": "none"}, **SETTINGS)'


def memory_limit(stack):
    return stack.container("node-1").attrs["HostConfig"]["Memory"]


def running(shop):
    containers = engine().containers.list(filters={"name": f"redis-{shop.project}-"})
    return {container.name: (container.id, container.attrs["State"]["StartedAt"]) for container in containers}


def test_a_preview_shows_no_change_after_a_lower_memory_limit(make):
    stack = make({"topology": "standalone", "memory": {"maxmemory": "256mb"}})
    first_limit, container = memory_limit(stack), stack.container("node-1").id

    stack.configure(**{"memory.maxmemory": "64mb"})
    stack.up().ok()
    assert memory_limit(stack) < first_limit
    stack.preview("--expect-no-changes").ok()

    stack.configure(**{"memory.maxmemory": "256mb"})  # the limit that Pulumi's state still has
    output = stack.up().ok().text
    assert output.index("node-1 has its memory limit") < output.index("maxmemory set live")
    assert (memory_limit(stack), stack.container("node-1").id) == (first_limit, container)
    stack.preview("--expect-no-changes").ok()


@pytest.mark.parametrize("is_put_back", [False, True])
def test_up_leads_out_after_a_refresh_has_recorded_other_names(is_put_back, tmp_path):
    with new_project(tmp_path) as shop:
        shop.init()
        shop.update(WITH_ENDPOINT).ok()
        shop.command("cli", "SET", "kept", "yes").ok()
        before = running(shop)
        names = [f"redis-{shop.project}-dev-c-{name}" for name in ("node-1", "endpoint", "carrier")]
        for name in names:
            engine().api.rename(name, f"{name}-old")
        shop.pulumi("refresh", "--yes", "--skip-preview").ok()
        shop.command("up", "--dry-run").failed(ExitCode.INVALID).says(f"docker rename {names[0]}-old {names[0]}")
        if is_put_back:
            for name in names:
                engine().api.rename(f"{name}-old", name)
            shop.command("up", "--dry-run").ok().says("no node restarts")

        shop.command("up").ok()

        assert [engine().api.inspect_container(name)["Name"] for name in names] == [f"/{name}" for name in names]
        assert running(shop) == before
        shop.assert_has_its_key()
        shop.pulumi("preview", "--expect-no-changes").ok()
