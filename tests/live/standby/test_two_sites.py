"""A Sentinel stack and its standalone standby. Each test begins and ends with the source taking the writes."""

import json
import shutil
import subprocess
import time
from pathlib import Path

import pytest
import redis

from tests.drills.drilling import journal_of, run_drill
from tests.drills.proof import missing_proof
from tests.live.docker_hosts import ADDRESSES
from tests.live.ledger import Load, fill, lost, missing_in
from tests.live.two_sites import (
    HANG_SECONDS,
    SOURCE,
    STANDBY,
    ask,
    assert_follows,
    is_paused,
    missing_at,
    promote,
    two_sites,
    wait_for_status,
)
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.monitoring.lasting_connection import Server
from topologies.monitoring.roles import Roles
from topologies.operations.converge.hand_back import sole_primary
from topologies.operations.converge.standby_roles import demote, into_standby, send, stop_watching
from topologies.servers.connect import open_client
from topologies.servers.node_connections import Fleet

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def deployed(tmp_path_factory):
    with two_sites(tmp_path_factory.mktemp("sites"), {**SOURCE, "endpoint": {}}, STANDBY, "client") as sites:
        yield sites


@pytest.fixture
def sites(deployed):
    deployed.wait_in_sync()
    deployed.forget_kept_files()
    return deployed


def drop_link(sites):
    assert ask(sites.standby.access(), "node-1", "CLIENT", "KILL", "TYPE", "master") == 1


@pytest.mark.release
def test_the_standby_serves_reads_refuses_writes_and_is_unknown_to_the_primary(sites):
    assert_follows(sites, "first")
    with pytest.raises(redis.ReadOnlyError):
        ask(sites.standby.access(), "node-1", "SET", "key", "value", user="app")
    source = sites.source.access()
    assert ask(source, sole_primary(observe_stack(source)), "INFO")["min_slaves_good_slaves"] == 2
    sites.standby.script("status").ok().says("ok: standby,")
    sites.source.script("status").ok().says(f"{sites.standby.name} is its standby")


@pytest.mark.release
def test_a_planned_promotion_and_the_way_back_lose_nothing_and_copy_nothing(sites):
    copies = sites.full_copies()
    for old, new in ((sites.source, sites.standby), (sites.standby, sites.source)):
        with Load(old.access(), f"to-{new.name}") as load:
            load.wait_for(200)
            assert promote(new)["standby"] == old.name
        assert lost(new.access(), load.ledger) == []
        sites.wait_in_sync()
    assert sites.full_copies() == copies


def test_a_standby_that_lacks_a_key_is_promoted_only_after_a_new_copy(sites):
    ledger = fill(sites.source.access(), "{counted}", 100)
    sites.wait_in_sync()
    for command in (
        ("CONFIG", "SET", "replica-read-only", "no"),
        ("DEL", "{counted}:7"),
        ("CONFIG", "SET", "replica-read-only", "yes"),
    ):
        assert ask(sites.standby.access(), "node-1", *command)
    sites.standby.script("promote").failed(ExitCode.MISSED).says("lacks 1 key")
    for stack in (sites.standby, sites.source):
        sites.wait_in_sync()
        promote(stack)
        assert lost(stack.access(), ledger) == []


@pytest.mark.release
def test_the_drill_lose_site_meets_its_objectives(sites, tmp_path):
    result = run_drill(sites.source, "lose-site", tmp_path, "--no-up")
    assert missing_proof(journal_of(result, tmp_path)) == [], result.errors
    result.ok()


def test_it_follows_through_a_failover_and_never_counts_as_a_replica(sites):
    source = sites.source.access()
    old = sole_primary(observe_stack(source))
    sites.docker(sites.source, "kill", old)
    sites.source.wait_promoted(source, old, HANG_SECONDS)
    with Load(source, "failover") as load:
        load.wait_for(100)
    wait_until("the new primary's writes", lambda: " ".join(missing_at(sites.standby, load.ledger)[:3]), HANG_SECONDS)
    new = sole_primary(observe_stack(source))
    (last,) = {node.name for node in source.inventory.data_nodes} - {old, new}
    sites.docker(sites.source, "kill", last)
    wait_for_status(sites.standby, "has no link to the other site")
    with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
        ask(source, new, "SET", "key", "value")
    for node in (old, last):
        sites.docker(sites.source, "start", node)
    assert_follows(sites, "after-failover")


def test_a_link_that_was_cut_for_30_seconds_resumes_without_a_full_copy(sites):
    copies = sites.full_copies()
    with Load(sites.source.access(), "cut", writers=1, pause=0.02) as load, sites.cut_link():
        end = time.monotonic() + 30
        wait_for_status(sites.standby, "it may lack the writes of the last")
        sites.standby.script("promote").failed(ExitCode.MISSED).says("it cannot reach")
        time.sleep(max(0, end - time.monotonic()))
    sites.wait_in_sync()
    assert (missing_at(sites.standby, load.ledger), load.ledger.unknown, sites.full_copies()) == ([], 0, copies)


def test_a_slow_link_shows_as_lag_and_a_planned_promotion_leaves_the_source_alone(sites):
    source, copies = sites.source.access(), sites.full_copies()
    with sites.slow_link(kilobits=1000):
        ask(source, sole_primary(observe_stack(source)), "SET", "large", "x" * 10_000_000)
        sites.standby.script("promote").failed(ExitCode.MISSED).says("bytes behind", "still takes the writes")
        wait_for_status(sites.standby, "lags behind the other site")
        ask(source, sole_primary(observe_stack(source)), "DEL", "large")
    assert_follows(sites, "slow")
    assert sites.full_copies() == copies


def test_a_site_that_returns_after_a_forced_promotion_is_fenced_and_keeps_its_extra_writes_aside(sites):
    source = sites.source.access()
    before = fill(source, "before", 500)
    sites.wait_in_sync()
    with sites.cut_link():
        ask(source, sole_primary(observe_stack(source)), "SET", "only-at-old-site", "1")
        sites.source.wait_healthy(source, HANG_SECONDS)
        sites.machines.tell("lose", "1")
    sites.standby.script("promote").failed(ExitCode.UNREACHABLE).says("--accept-loss")
    (state,) = sites.source.folder.glob(f"state/.pulumi/stacks/*/{sites.source.name}.json")
    away = state.rename(sites.source.folder / "lost.json")
    assert promote(sites.standby, "--accept-loss")["last_heard_at"]
    away.rename(state)
    after = fill(sites.standby.access(), "after", 100)

    sites.machines.tell("restart", "1")
    wait_until(
        "the old site", lambda: " ".join(node.name for node in observe_stack(source).nodes if not node.reachable), HANG_SECONDS
    )
    nodes = [node.name for node in source.inventory.data_nodes]
    wait_until("the fence", lambda: " ".join(node for node in nodes if not is_paused(source, node)), HANG_SECONDS)
    sites.source.script("status").failed(ExitCode.MISSED).says(
        "both sites have a primary", f"promote --stack {sites.standby.name}"
    )
    sites.source.script("promote").failed(ExitCode.MISSED).says("is the outdated one")
    promote(sites.standby)
    assert missing_at(sites.source, before) + missing_at(sites.source, after) == []
    assert ask(source, "node-1", "GET", "only-at-old-site") is None
    assert sites.docker(sites.source, "exec", "node-1", "sh", "-c", "grep -l only-at-old-site /data/kept/*/dump.rdb")
    promote(sites.source)


def test_up_makes_a_replaced_site_the_standby(sites):
    promote(sites.standby, "--accept-loss")
    ledger = fill(sites.standby.access(), "replaced", 100)
    sites.source.script("up").ok().says("keeps its data aside and follows it")
    assert missing_at(sites.source, ledger) == []
    promote(sites.source)


def test_a_replica_that_somebody_has_hidden_is_no_standby(sites):
    source = sites.source.access()
    replica = next(node.name for node in observe_stack(source).nodes if node.info and not node.is_primary)
    ask(source, replica, "CONFIG", "SET", "replica-announced", "no")
    ask(source, replica, "CONFIG", "REWRITE")
    assert not observe_stack(source).of(replica).is_standby
    sites.crash(sites.source, replica)
    assert not observe_stack(source).of(replica).is_standby


def test_a_source_whose_volume_was_rolled_back_is_refused_although_it_has_every_key(sites):
    promote(sites.standby)
    access = sites.standby.access()
    ask(access, "node-1", "SET", "balance", "old")
    sites.crash(sites.standby, "node-1")
    sites.wait_in_sync()
    folder = sites.machines.docker("b", "volume", "inspect", "--format={{.Mountpoint}}", access.inventory.node("node-1").volume)
    volume, snapshot = Path(folder.strip()), sites.source.folder / "snapshot"
    sites.docker(sites.standby, "stop", "node-1")
    subprocess.run(["cp", "-a", volume, snapshot], check=True)
    sites.docker(sites.standby, "start", "node-1")
    sites.wait_in_sync()
    ask(access, "node-1", "SET", "balance", "new")
    time.sleep(5)  # the age of the snapshot
    sites.docker(sites.standby, "stop", "node-1")
    shutil.rmtree(volume)
    subprocess.run(["cp", "-a", snapshot, volume], check=True)
    sites.docker(sites.standby, "start", "node-1")
    wait_for_status(sites.source, "the other site came back with older")
    promote(sites.source, "--accept-loss")
    promote(sites.source)
    assert ask(access, "node-1", "GET", "balance") == "new"


def test_an_interrupted_promotion_is_finished_and_up_keeps_the_swapped_roles(sites):
    source = sites.source.access()
    ledger, found = fill(source, "interrupted", 100), observe_stack(source)
    with Fleet(source) as fleet:
        send(fleet, source, [*stop_watching(found, source.inventory), into_standby(found.of(sole_primary(found)))])
    promote(sites.standby)
    assert lost(sites.standby.access(), ledger) == []
    sites.docker(sites.source, "restart", "node-1")
    for stack in (sites.source, sites.standby):
        stack.script("up", "--set", "parameters.hz=20").ok()
    sites.source.script("switchover", "--accept-loss").failed(ExitCode.USAGE).says("is a standby")
    address, password = source.inventory.endpoints[0].reach("read"), source.credentials.password("app")
    with open_client(address, "app", password, ca=source.inventory.ca, decode_responses=True) as client:
        assert missing_in(client, ledger) == []
    promote(sites.source)


def test_status_names_the_promotion_that_has_left_both_sites_without_writes(sites):
    source = sites.source.access()
    ledger = fill(source, "half", 100)
    sites.docker(sites.standby, "exec", "node-1", "sh", "-c", f"echo {int(time.time()) + 1} > /data/site/promoted")
    with Fleet(source) as fleet:
        demote(fleet, source, observe_stack(source))
    for stack in (sites.source, sites.standby):
        wait_for_status(stack, "neither site takes writes")
        advice = json.loads(stack.script("status", "--json").failed().output)["advice"]
        found = [(step["command"], step["gives_up_data"]) for step in advice]
        assert found == [(f"redis-topologies promote --stack {sites.standby.name}", False)]
    promote(sites.standby)
    assert lost(sites.standby.access(), ledger) == []
    promote(sites.source)


def empty_the_site_that_takes_writes(sites):
    """That is the standalone, after a promotion."""
    ledger = fill(sites.source.access(), "precious", 500)
    promote(sites.standby)
    sites.docker(sites.standby, "exec", "node-1", "rm", "-rf", "/data/appendonlydir", "/data/dump.rdb")
    for verb in ("kill", "start"):
        sites.docker(sites.standby, verb, "node-1")
    wait_for_status(sites.source, "the other site came back with older or much less data")
    assert all(node.keys >= len(ledger.acknowledged) for node in observe_stack(sites.source.access()).nodes if node.info)
    assert missing_at(sites.source, ledger) == []
    return ledger


def test_a_source_that_returns_empty_does_not_empty_the_standby(sites):
    ledger = empty_the_site_that_takes_writes(sites)
    promote(sites.source, "--accept-loss")
    promote(sites.source)
    assert missing_at(sites.standby, ledger) == []


def test_the_standby_follows_an_empty_source_when_the_loss_is_accepted(sites):
    ledger = empty_the_site_that_takes_writes(sites)
    sites.source.script("up", "--accept-loss").ok()
    assert missing_at(sites.source, ledger) == list(ledger.acknowledged)
    assert sites.docker(sites.source, "exec", "node-1", "sh", "-c", "grep -l precious /data/kept/*/dump.rdb")
    promote(sites.source)


@pytest.mark.parametrize("what", ["passwords", "ca"])
@pytest.mark.parametrize("where", ["source", "standby"])
def test_the_link_opens_again_after_a_rotation(sites, where, what):
    copies = sites.full_copies()
    getattr(sites, where).script("rotate", what, "--grace", "0s").ok()
    drop_link(sites)
    assert_follows(sites, f"{where}-{what}")
    assert sites.full_copies() == copies


def test_the_standby_makes_backups_verifies_and_reports_its_lag(sites):
    assert_follows(sites, "backup")
    sites.standby.script("backup", "create").ok()
    sites.standby.script("restore", "--backup", "latest", "--accept-loss").failed(ExitCode.USAGE).says("is a standby")
    sites.script_at_standby("verify").ok()
    access, roles = sites.standby.access(), Roles()
    node = access.inventory.node("node-1")
    url, password = f"rediss://monitor@{node.host}:{node.host_port}", access.credentials.password("monitor")
    roles.watch([Server(url=url, password=password, ca=access.inventory.ca, labels={"kind": "data"})])
    wait_until("the lag", lambda: "" if "redis_node_standby_lag_seconds" in roles.ask() else "no metric", HANG_SECONDS)
    roles.watch([])


def test_the_standby_grows_is_promoted_and_shrinks(sites):
    sites.declare_standby(topology="replication", replicas=1)
    sites.standby.script("up").ok()
    sites.standby.script("connection", "--url").ok()
    sites.docker(sites.standby, "kill", "node-1")
    assert promote(sites.standby, "--accept-loss")["primary"] == "node-2"
    sites.standby.script("up").ok().says("node-1 missed the promotion")
    promote(sites.standby)
    promote(sites.source)
    sites.declare_standby()
    sites.standby.script("up", "--yes").ok()
    assert_follows(sites, "shrunk")


def test_wrong_outputs_are_refused_before_anything_is_created_and_right_ones_work(sites):
    foreign_ca, file = sites.standby.access().inventory.ca, sites.source.folder / "outputs.json"
    sites.standby.script("down", "--data", "delete").ok()
    sites.declare_standby(standby_of={"stack": sites.source.name, "outputs": str(file)})
    outputs = sites.source.outputs()
    inventory, passwords = outputs["inventory"], outputs["credentials"]
    elsewhere = [{**node, "host": ADDRESSES["b"]} for node in inventory["nodes"]]
    for wrong, reason in (
        ({"credentials": {**passwords, "backup": "wrong"}}, "refuses user backup"),
        ({"inventory": {**inventory, "ca": foreign_ca}}, "has no valid certificate"),
        ({"inventory": {**inventory, "nodes": elsewhere}}, "has no primary that answers"),
    ):
        file.write_text(json.dumps(outputs | wrong))
        sites.standby.script("up").failed().says(reason)
        assert sites.machines.names("b", "container", "--all") == []
    file.write_text(json.dumps(outputs))
    sites.standby.script("up").ok()
    assert_follows(sites, "outputs")
    sites.declare_standby()
    sites.standby.script("up").ok()
