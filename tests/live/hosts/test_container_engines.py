"""A stack on Docker 28 with the containerd image store, and on Podman. Its image has a VOLUME, as the official ones do."""

import json

import pytest

from tests.drills.drilling import journal_of, run_drill
from tests.live.harness import throw_away_stack
from tests.live.ledger import SURVIVES_KILL
from tests.live.other_engine import other_engine
from tests.live.releases import check_out, up_with
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.full
BASE = "redis-topologies/node:redis-8.0"
SPEC = {"topology": "standalone", "engine": {"version": "8.0", "image": "t-volume:1"}, "backup": {"schedule": "0 3 1 1 *"}}


@pytest.fixture(scope="module", params=["containerd", "podman"])
def client(request):
    with other_engine(request.param, [BASE, CLIENT_IMAGE]) as client:
        base = client.containers.create(BASE)
        base.commit("t-volume", "1", changes=["VOLUME /data"])
        base.remove(v=True)
        yield client


@pytest.fixture(scope="module")
def stack(client, request, tmp_path_factory):
    with throw_away_stack("engine", SPEC, tmp_path_factory.mktemp("engine"), request.config, **SURVIVES_KILL) as stack:
        stack.up().ok()
        yield stack
    assert client.volumes.list() == [], "no anonymous volume is left"


def test_a_second_up_changes_nothing(stack):
    stack.up("--expect-no-changes", "--diff").ok()


@pytest.mark.usefixtures("client")
def test_a_stack_of_release_0_7_keeps_its_containers(tmp_path, pytestconfig):
    """They have no revision, so it matters how this engine reads their settings back."""
    spec = SPEC | {"limits": {"files": 15000}, "labels": {"team": "shop"}, "passwordless_login": True}
    (tmp_path / "release").mkdir()
    with throw_away_stack("engine-release", spec, tmp_path, pytestconfig) as earlier:
        up_with(check_out("29196000", tmp_path / "release"), earlier)
        before = {name: earlier.container(name).id for name in ("node-1", "backup-agent")}
        earlier.up().ok()
        assert {name: earlier.container(name).id for name in before} == before


def test_it_verifies(client, stack):
    if client.api.is_podman:  # systemd runs its health checks, and this engine has none
        client.api._libpod(f"containers/{stack.container('node-1').id}/healthcheck")
    report = json.loads(stack.script("verify", "--json").ok().output)
    assert report["failed"] == 0 and report["passed"] > 40, report


def test_a_backup_is_restored(stack):
    with application_client(stack.access()) as redis:
        redis.set("key", "kept")
        stack.script("backup", "create").ok()
        redis.set("key", "later")
    stack.script("restore", "--accept-loss").ok()
    with application_client(stack.access()) as redis:
        assert redis.get("key") == b"kept"


def test_status_names_kept_files(stack):
    folder = "/data/kept/20260101T000000Z"
    assert stack.container("node-1").exec_run(["mkdir", "-p", folder]).exit_code == 0
    status = json.loads(stack.script("status", "--json").output)
    assert stack.container("node-1").exec_run(["rmdir", folder]).exit_code == 0
    assert folder in json.dumps(status["kept_files"])


def test_there_is_no_anonymous_volume(client, stack):
    assert [volume.name for volume in client.volumes.list() if stack.name not in volume.name] == []


def test_a_crash_drill_passes(stack, tmp_path):
    result = run_drill(stack, "crash-restart", tmp_path, "--no-up", "--rate", "100", "--clients", "2").ok()
    assert journal_of(result, tmp_path).result == "met"


def test_another_limit_reaches_the_node(stack):
    stack.configure(**{"limits.files": "15000", "change.accept_loss": "true"})
    stack.up().ok()
    assert stack.container("node-1").exec_run(["sh", "-c", "ulimit -n"]).output == b"15000\n"
