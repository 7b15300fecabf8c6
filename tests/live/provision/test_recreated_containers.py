"""Containers that another tool has re-created are imported into Pulumi's state, and leave only through their gates."""

import os
import pty
import subprocess
from contextlib import closing
from itertools import islice

import pytest

from tests.live.following import follow
from tests.live.harness import engine
from tests.live.ledger import Load, fill, lost
from tests.live.programs import SECONDS
from tests.live.provision.test_renaming import deployed_shop
from tests.live.recreating import recreate
from tests.live.unchanged_up import assert_up_replaces_nothing, docker_objects
from topologies.errors import ExitCode
from topologies.remedies import Remedy

SMALL = {"memory": {"maxmemory": "64mb"}}
SENTINEL = {"topology": "sentinel", "replicas": 1, "endpoint": {}, "backup": {"schedule": "0 3 1 1 *"}, **SMALL}
REPLICATION = {"topology": "replication", "replicas": 2, **SMALL}
STANDALONE = {"topology": "standalone", **SMALL}
HEALTHY_SECONDS = 60
UNKNOWN = "Pulumi's state lacks the running containers"


def recreate_all(stack, **options):
    access = stack.access()
    for container in sorted(stack.containers(), key=lambda found: found.name):
        recreate(container.name, **options)
        stack.wait_healthy(access, HEALTHY_SECONDS)


def node_events(stack):
    """A stream of the stops and starts of nodes from now on. The engine's own history is too short for an update."""
    filters = {"label": [f"redis-topologies.stack={stack.name}", "redis-topologies.node"], "event": ["die", "start"]}
    return closing(engine().api.events(filters=filters, decode=True))


def most_stopped_at_once(events, replaced):
    """The highest number of nodes that did not run at the same time, while so many were `replaced`."""
    stopped, most = set(), 0
    for event in islice(events, 2 * replaced):
        node = event["Actor"]["Attributes"]["redis-topologies.node"]
        stopped = stopped | {node} if event["Action"] == "die" else stopped - {node}
        most = max(most, len(stopped))
    return most


@pytest.mark.release
def test_an_unchanged_up_restarts_nothing_and_drift_and_a_dry_run_show_it_first(make):
    stack = make(SENTINEL)
    ledger = fill(stack.access(), "before", 100)
    recreate_all(stack)
    before = docker_objects(stack)
    del before[f"redis-{stack.name}-carrier"]  # it never runs

    drift = stack.script("drift", "--json").failed(ExitCode.MISSED).says("created outside Pulumi", '"node-2"', '"endpoint"')
    stack.script("up", "--dry-run").ok().says("would import", f"redis-{stack.name}-node-1")
    stack.up().ok().says(UNKNOWN)
    assert "redis-topologies up" in drift.output
    stack.script("up").ok().says("imported")

    assert before.items() <= docker_objects(stack).items()
    assert lost(stack.access(), ledger) == []
    stack.script("drift").ok()
    assert_up_replaces_nothing(stack)


def test_nodes_that_a_refresh_has_dropped_from_the_state_are_imported_and_later_replaced_in_turn(make):
    stack = make(REPLICATION | {"endpoint": {}})
    recreate_all(stack)
    running = {container.id for container in stack.containers() if container.status == "running"}
    stack.pulumi("refresh", "--yes", "--skip-preview", "--stack", stack.name).ok()
    follow(Remedy.UP, stack.up().failed().says(UNKNOWN), stack.env).ok()
    assert running == {container.id for container in stack.containers() if container.status == "running"}
    assert_up_replaces_nothing(stack)

    with node_events(stack) as events, Load(stack.access(), "replaced") as load:
        stack.script("up", "--set", "labels={team: shop}").ok()
        assert running.isdisjoint(stack.container(node).id for node in ("node-1", "node-2", "node-3"))
        assert most_stopped_at_once(events, replaced=3) == 1
    assert lost(stack.access(), load.ledger) == []


def test_nodes_with_edited_settings_are_replaced_one_at_a_time(make):
    stack = make({"topology": "sentinel", "replicas": 2, **SMALL})
    access = stack.access()
    for node in access.inventory.data_nodes:
        recreate(node.container, edit=lambda request: request["HostConfig"].update(ReadonlyRootfs=False))
        stack.wait_healthy(access, HEALTHY_SECONDS)
    sentinel = stack.container("sentinel-1").id
    stack.script("up", "--dry-run").ok().says("would import", "are replaced one after the other")
    stack.up().failed().says(UNKNOWN)
    stack.script("recover").ok().says("imported")

    with node_events(stack) as events, Load(access, "replaced") as load:
        stack.up().ok()
        stack.script("drift").ok()
        assert most_stopped_at_once(events, replaced=3) == 1
    assert stack.container("sentinel-1").id == sentinel
    assert lost(access, load.ledger) == []
    assert_up_replaces_nothing(stack)


def test_a_node_under_a_temporary_name_and_a_stopped_predecessor_are_sorted_out(make):
    stack = make(REPLICATION)
    created = [
        recreate(f"redis-{stack.name}-node-2", new_name=f"8b3b3c4de280_redis-{stack.name}-node-2"),
        recreate(f"redis-{stack.name}-node-3", keeps_old=True),
    ]
    stack.script("up").ok()
    assert [stack.container(node).id for node in ("node-2", "node-3")] == created
    assert len(stack.containers()) == 4  # with the carrier

    recreate(f"redis-{stack.name}-node-3")
    stack.script("up", "--set", "replicas=1").ok().says("removed node-3")
    assert len(stack.containers()) == 3


def test_a_running_copy_of_a_node_is_left_to_the_user(make):
    stack = make(STANDALONE)
    node = stack.container("node-1")
    copy = engine().containers.run(node.image.id, entrypoint=["sleep", "600"], labels=node.labels, init=True, detach=True)
    refusal = stack.script("up").failed(ExitCode.MISSED).says(copy.name)
    follow(Remedy.DOCKER, refusal, stack.env).ok()
    stack.script("up").ok()
    assert stack.container("node-1").id == node.id
    assert copy not in stack.containers()


def test_a_lone_node_on_other_storage_keeps_its_data(make):
    def without_volume(request):
        request["HostConfig"]["Binds"] = [bind for bind in request["HostConfig"]["Binds"] if ":/data" not in bind]
        request["HostConfig"]["Tmpfs"]["/data"] = "mode=1777"
        request["Volumes"] = None

    stack = make(STANDALONE)
    created = recreate(f"redis-{stack.name}-node-1", edit=without_volume)
    refusal = stack.script("up").failed(ExitCode.INVALID).says("without its data volume")
    assert stack.container("node-1").id == created
    follow(Remedy.UP_WITH_LOSS, refusal, stack.env).ok()
    stack.script("drift").ok()


def test_down_removes_them_and_keeps_the_data(make):
    stack = make(STANDALONE)
    ledger = fill(stack.access(), "before", 100)
    recreate_all(stack)
    stack.pulumi("refresh", "--yes", "--skip-preview", "--stack", stack.name).ok()
    stack.script("down").ok()
    assert stack.containers() == []
    stack.script("up").ok()
    assert lost(stack.access(), ledger) == []


def test_in_a_program_the_answer_no_leaves_every_node_running(tmp_path):
    with deployed_shop(tmp_path) as shop:
        node = f"redis-{shop.project}-dev-c-node-1"
        recreate(node, edit=lambda request: request["HostConfig"].update(ReadonlyRootfs=False))
        before = shop.objects()
        shop.command("up", "--dry-run").ok().says("would import")
        assert "confirmation declined" in answer_no(shop)
        assert shop.objects() == before

        recreate(node)
        shop.command("down", "--yes", "--skip-preview").ok()
        assert shop.objects() == {}


def answer_no(shop):
    """Run `up` at a terminal, and accept the default of Pulumi's question, which is no. Returns all that was shown."""
    ours, theirs = pty.openpty()
    terminal = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
    env = {**shop.env, "CI": "", "PULUMI_DISABLE_CI_DETECTION": "1", "TERM": "xterm"}
    shown = b""
    with subprocess.Popen(
        ["timeout", str(SECONDS), "redis-topologies", "up", "--project", "."], cwd=shop.folder, env=env, **terminal
    ):
        os.close(theirs)
        try:
            while b"Do you want to perform this update?" not in shown:
                shown += os.read(ours, 4096)
            os.write(ours, b"\r")
            while chunk := os.read(ours, 4096):
                shown += chunk
        except OSError:  # the command has closed the terminal
            os.close(ours)
    return shown.decode()
