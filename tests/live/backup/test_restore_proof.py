"""What a restore takes as proof before it opens a stack, and a backup on an overloaded machine."""

import json
import os
import signal
from contextlib import ExitStack

import pytest

from bench.backups import backups_of
from tests.live.backup.test_archive_agent import flush
from tests.live.backup.test_restore_closing import closed_volumes, restore_until
from tests.live.harness import engine, throw_away_stack
from tests.live.ledger import fill, lost, wait_until_durable
from topologies.backup.job.protocol import Create, Show
from topologies.backup.job.run_job import run_job
from topologies.backup.restore.by_files import OPEN, _Restore, restore_by_files
from topologies.backup.restore.digest_check import verify_digest
from topologies.backup.restore.options import RestoreOptions
from topologies.docker.containers.node_containers import Containers
from topologies.health.observing.observation import observe_stack
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.servers.node_connections import Fleet
from topologies.throwaway.stack import throwaway_stack
from topologies.util.waiting import wait_until

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {
    "topology": "sentinel", "replicas": 1, "memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"},
    "persistence": {"policy": "aof"},
}  # fmt: skip


@pytest.fixture(scope="module")
def stack(request, tmp_path_factory):
    with throw_away_stack("proof", SPEC, tmp_path_factory.mktemp("proof"), request.config) as made:
        made.up().ok()
        yield made


@pytest.fixture
def backed_up(stack):
    flush(stack.access())
    ledger = fill(stack.access(), "kept", 50)
    stack.script("backup", "create").ok()
    return ledger


def test_files_prove_a_restore_unless_the_digest_is_asked_for(stack, backed_up):
    for options, by_files in (((), True), (("--compare-digest",), False)):
        told = json.loads(stack.script("restore", "--accept-loss", "--json", *options).ok().output)
        assert (told["proven_by_files"], told["digest"]["compared_keys"]) == (by_files, 50)
        assert told["seconds"]["verified"] <= told["seconds"]["open"] <= told["seconds"]["redundant"]
        assert (lost(stack.access(), backed_up), closed_volumes(stack)) == ([], [])


def test_a_value_that_changes_after_the_load_keeps_the_stack_closed(stack, backed_up):
    access = stack.access()
    primary = next(access.inventory.node(node.name) for node in observe_stack(access).nodes if node.is_primary)

    def corrupt(restore):
        restore.send_signal(signal.SIGSTOP)
        try:
            stack.container(primary.name).start()
            wait_until(
                "the load", lambda: "" if (node := observe_stack(access).of(primary.name)).info and not node.loading else "no", 60
            )
            with Fleet(access, [primary]) as fleet:
                link = fleet.links[primary.name]
                link.ask("APPEND", link.ask("RANDOMKEY"), "!")
        finally:
            restore.send_signal(signal.SIGCONT)

    code, output = restore_until(stack, "loading", corrupt)
    assert (code, "something in them differs" in " ".join(output.split())) == (10, True)
    assert closed_volumes(stack) == ["node-1", "node-2"]
    stack.script("restore").ok()
    assert lost(access, backed_up) == []


def test_writes_survive_a_restore_that_is_killed_before_the_replica_has_its_copy(stack, backed_up):
    code, _ = restore_until(stack, "open to applications", lambda restore: restore.kill())
    assert code == -signal.SIGKILL
    access = stack.access()
    later = fill(access, "later", 5)
    stack.script("restore").failed(64).says("--accept-loss")
    stack.script("up").ok()
    stack.wait_healthy(access, 60)
    assert (lost(access, backed_up), lost(access, later), closed_volumes(stack)) == ([], [], [])


@pytest.mark.timed
def test_a_backup_ends_while_other_containers_want_all_cpus(stack, backed_up):
    """They end by themselves after two minutes, and must still be at work when the backup is verified."""
    spin = ["120", "sh", "-c", f"for _ in $(seq {os.cpu_count()}); do while :; do :; done & done; wait"]
    with ExitStack() as cleanup:
        busy = []
        for _ in range(3):
            busy.append(
                engine().containers.run(CLIENT_IMAGE, spin, entrypoint="timeout", init=True, detach=True, network_mode="none")
            )
            cleanup.callback(busy[-1].remove, force=True)
        assert json.loads(stack.script("backup", "create", "--json").ok().output)["digest"]["keys"] >= len(backed_up.acknowledged)
        assert {engine().containers.get(container.id).status for container in busy} == {"running"}


CLUSTER = {**SPEC, "topology": "cluster", "cluster": {"node_timeout_seconds": 1}}
TOO_OLD = "Currently unable to failover: Disconnected from"


@pytest.mark.parametrize(
    ("spec", "refusal"),
    [
        pytest.param(CLUSTER, TOO_OLD, id="cluster"),
        pytest.param({**CLUSTER, "engine": {"name": "valkey", "version": "9.1"}}, TOO_OLD, id="valkey"),
        pytest.param({**SPEC, "sentinel": {"down_after_seconds": 2}}, "-failover-abort-no-good-slave", id="sentinel"),
    ],
)
def test_an_empty_replica_does_not_take_over_from_a_primary_that_is_open_already(spec, refusal, monkeypatch):
    with throwaway_stack(spec) as made, backups_of(made.access) as backups:
        access, inventory = made.access, made.access.inventory
        ledger = fill(access, "kept", 50)
        wait_until_durable(access)
        verify_digest(backups, inventory, run_job(backups, Create()), print)
        containers = [engine().containers.get(node.container) for node in inventory.nodes]
        primary = engine().containers.get(inventory.data_nodes[0].container)

        def has_refused():
            return any(refusal.encode() in container.logs() for container in containers)

        start_others = _Restore._start_others

        def start_slow_copies(restore):
            """As with much data, the replicas of a cluster still copy when it opens."""
            if inventory.cluster and not has_refused():
                with Fleet(access) as fleet:
                    fleet.each(lambda link: link.ask("CONFIG", "SET", "rdb-key-save-delay", 500_000))
            start_others(restore)

        monkeypatch.setattr(_Restore, "_start_others", start_slow_copies)

        def freeze_primary(line):
            if line != OPEN:
                return
            ledger.acknowledged |= fill(access, "later", 50).acknowledged
            assert not has_refused()
            primary.pause()
            try:
                Containers(inventory).start(inventory.data_nodes[1:])
                wait_until("a refused failover", lambda: "" if has_refused() else "none yet", 40)
            finally:
                primary.unpause()

        manifest = run_job(backups, Show("latest"))
        assert restore_by_files(backups, access, manifest, freeze_primary, options=RestoreOptions(replace=True)).by_files
        assert (len(ledger.acknowledged), lost(access, ledger)) == (100, [])
