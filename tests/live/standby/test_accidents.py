"""Lost disks, promotions that are undone, expiry and restores, with and without Sentinel.

Each test begins and ends with the source taking the writes.
"""

import re
import time

import pytest

from tests.live.following import follow
from tests.live.harness import ROOT
from tests.live.ledger import fill, lost
from tests.live.two_sites import (
    COMMON,
    HANG_SECONDS,
    SOURCE,
    ask,
    assert_follows,
    is_paused,
    missing_at,
    promote,
    sites_on_one_engine,
)
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.hand_back import sole_primary
from topologies.remedies import Remedy
from topologies.servers.node_connections import node_client

SHAPES = {
    "standalone": {"topology": "standalone"},
    "replication": {"topology": "replication", "replicas": 1},
    "sentinel": {"topology": "sentinel", "sentinel": SOURCE["sentinel"]},
}
PAIRS = [("standalone", "replication"), ("sentinel", "sentinel")]
TTL_SECONDS = 8
GUIDE = ROOT / "docs/guide/standby.md"
NUMBER = re.compile(r"\d+([.,]\d+)*")

pytestmark = pytest.mark.full


@pytest.fixture(scope="module", params=PAIRS, ids="-".join)
def deployed(request, tmp_path_factory):
    specs = ({**COMMON, **SHAPES[shape], "engine": {"name": "redis", "version": "8.8"}} for shape in request.param)
    with sites_on_one_engine(tmp_path_factory.mktemp("sites"), *specs) as sites:
        yield sites


@pytest.fixture
def sites(deployed):
    deployed.wait_in_sync()
    deployed.forget_kept_files()
    return deployed


def only_on(source):
    """For an accident whose course does not depend on the topology."""
    return pytest.mark.only_with(lambda deployed: deployed[0] == source)


def primary_of(stack):
    return sole_primary(observe_stack(stack.access()))


def lose_disk(stack):
    for container in stack.containers():
        container.remove(force=True)
    for volume in stack.volumes():
        stack.remove_volume(volume)


def assert_guide_shows(sites, result, words):
    """The guide's sample of output that contains `words` is in the real output, apart from names and numbers."""
    (sample,) = (block for block in re.findall(r"```text\n(.*?)```", GUIDE.read_text(), re.DOTALL) if words in block)
    real = " ".join(result.text.replace(sites.source.name, "shop").split())
    for line in sample.splitlines():
        assert NUMBER.sub("0", line) in NUMBER.sub("0", real)


@only_on("sentinel")
def test_keys_that_expire_while_the_source_is_stopped_are_no_rollback(sites):
    access, primary = sites.source.access(), primary_of(sites.source)
    ledger, sessions = fill(access, "lasting", 100), [f"session:{number}" for number in range(1000)]
    with node_client(access, access.inventory.node(primary), "app") as client, client.pipeline() as pipeline:
        for key in sessions:
            pipeline.set(key, "1", ex=TTL_SECONDS)
        pipeline.execute()
    expired_at = time.monotonic() + TTL_SECONDS
    sites.wait_in_sync()
    nodes = sorted(access.inventory.nodes, key=lambda node: (not node.is_sentinel, node.name == primary))
    for node in nodes:
        sites.docker(sites.source, "stop", node.name)
    assert ask(sites.standby.access(), "node-1", "DBSIZE") > len(sessions), "the keys have expired too early"
    time.sleep(max(0, expired_at - time.monotonic()))
    for node in nodes:
        sites.docker(sites.source, "start", node.name)
    assert_follows(sites, "after-expiry")
    assert missing_at(sites.standby, ledger) == []
    assert_guide_shows(sites, sites.standby.script("status").ok(), "ok: standby")


@only_on("standalone")
def test_a_server_that_shuts_itself_down_is_no_rollback(sites):
    """Redis 8 replaces its manifest then, and the supervisor has no chance to look at the files first."""
    fill(sites.source.access(), "before-shutdown", 10)
    sites.wait_in_sync()
    sites.crash(sites.source, primary_of(sites.source), "TERM")
    assert_follows(sites, "after-shutdown")


@only_on("sentinel")
def test_the_standby_follows_a_restore_and_keeps_its_data_aside(sites):
    access = sites.source.access()
    saved = fill(access, "saved", 100)
    sites.wait_in_sync()
    sites.source.script("backup", "create").ok()
    later = fill(access, "unsaved", 500)
    sites.wait_in_sync()
    sites.source.script("restore", "--accept-loss").ok().says(f"{sites.standby.name} is the standby of")
    assert (missing_at(sites.standby, saved), missing_at(sites.standby, later)) == ([], list(later.acknowledged))
    assert sites.kept_files_with(sites.standby, "unsaved")


@pytest.mark.parametrize("has_other_state", [True, False])
@pytest.mark.only_with(lambda deployed, has_other_state: has_other_state or deployed[0] == "sentinel")
def test_a_forced_promotion_is_undone_by_another(sites, has_other_state):
    source, standby = sites.source.access(), sites.standby.access()
    assert_guide_shows(sites, sites.standby.script("promote", "--accept-loss").ok(), "last heard")
    wait_until("the pause", lambda: "" if is_paused(source, "node-1") else "none", HANG_SECONDS)
    given_up = fill(standby, "undone", 500)
    (state,) = sites.source.folder.glob(f"state/.pulumi/stacks/*/{sites.standby.name}.json")
    content = state.read_bytes()
    if not has_other_state:
        state.unlink()
    try:
        primary = promote(sites.source, "--accept-loss")["primary"]
    finally:
        state.write_bytes(content)
    assert ask(source, primary, "SET", "written", "at once", user="app")
    assert is_paused(standby, "node-1")
    if has_other_state:
        sites.source.script("up").ok().says(f"{sites.standby.name} is the outdated one")
        sites.standby.script("up").ok().says("keeps its data aside and follows it")
    else:
        promote(sites.source)
    assert_follows(sites, "after-undo")
    assert missing_at(sites.standby, given_up) == list(given_up.acknowledged)
    assert sites.kept_files_with(sites.standby, "undone")


@only_on("standalone")
def test_a_rebuilt_site_follows_the_one_that_was_promoted(sites):
    assert_guide_shows(sites, sites.standby.script("promote").ok(), "after a pause")
    ledger = fill(sites.standby.access(), "promoted", 100)
    lose_disk(sites.source)
    sites.source.script("up").ok()
    assert observe_stack(sites.source.access()).is_standby
    promote(sites.source)
    assert lost(sites.source.access(), ledger) == []


def test_a_rebuilt_source_takes_no_writes_while_the_standby_has_the_only_copy(sites):
    ledger = fill(sites.source.access(), "only-copy", 100)
    sites.wait_in_sync()
    lose_disk(sites.source)
    sites.source.script("status").failed().says(f"promote --stack {sites.standby.name} --accept-loss")
    refusal = sites.source.script("up").failed(ExitCode.MISSED)
    assert_guide_shows(sites, refusal, "has no data")
    assert "The cause" not in refusal.text
    assert primary_of(sites.source) is None
    follow(Remedy.PROMOTE_WITH_LOSS, refusal, sites.source.env).ok()
    sites.source.script("up").ok()
    promote(sites.source)
    assert lost(sites.source.access(), ledger) == []


@only_on("sentinel")
def test_both_sites_name_the_same_way_out_of_two_primaries(sites):
    """The old site returns with its disk from before a planned promotion."""
    source, primary = sites.source.access(), primary_of(sites.source)
    nodes = [node.name for node in source.inventory.data_nodes]
    for node in nodes:
        sites.docker(
            sites.source, "exec", node, "sh", "-c", "mkdir /data/before && cp -a /data/server.conf /data/site /data/before"
        )
    promote(sites.standby)
    ledger = fill(sites.standby.access(), "newer", 100)
    for node in nodes:
        sites.docker(sites.source, "exec", node, "sh", "-c", "cp -a /data/before/* /data && rm -r /data/before")
        sites.docker(sites.source, "kill", node)
    for node in nodes:
        sites.docker(sites.source, "start", node)
    wait_until("the old primary", lambda: "" if primary_of(sites.source) == primary else "none", HANG_SECONDS)
    outdated = f"{sites.source.name} is the outdated one"
    assert_guide_shows(sites, sites.standby.script("status").failed(ExitCode.MISSED), "the outdated one")
    sites.source.script("status").failed(ExitCode.MISSED).says(outdated)
    refused = sites.source.script("promote").failed(ExitCode.MISSED).says(outdated)
    promoted = follow(Remedy.PROMOTE, refused, sites.source.env).ok()
    follow(Remedy.CONNECTION, promoted, sites.source.env).ok().says(sites.standby.access().inventory.data_nodes[0].host)
    promote(sites.source)
    assert lost(sites.source.access(), ledger) == []


@only_on("sentinel")
def test_a_killed_script_is_started_again(sites):
    sites.docker(sites.standby, "exec", "node-1", "sh", "-c", "read -r pid _ < /tmp/standby-follow.pid && kill -KILL $pid")
    assert ask(sites.standby.access(), "node-1", "CLIENT", "KILL", "TYPE", "master") == 1
    assert_follows(sites, "after-kill")
