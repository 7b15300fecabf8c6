"""A cluster on three Docker hosts is restored by its files, as on one host."""

import json
import signal

import pytest

from tests.live.backup.test_restore_closing import restore_until
from tests.live.docker_hosts import HOSTS, SPEC, stack_on
from tests.live.following import follow
from tests.live.ledger import fill, lost, wait_until_durable
from tests.live.migrating import beside
from topologies.backup.job.protocol import GO_ON, Done, Show
from topologies.backup.job.run_job import run_job
from topologies.backup.restore.by_files import restore_by_files
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.restore.streamed_exchange import Receivers
from topologies.backup.stack_backups import StackBackups
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.shards import live_shards
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client
from topologies.servers.replies import slots_in
from topologies.spec.fields.backup import BackupSettings

pytestmark = pytest.mark.full

WITH_SPREADERS = {**SPEC, "healing": {"spread": True}}


@pytest.fixture(scope="module")
def stack(machines, request, tmp_path_factory):
    with stack_on(machines, "files", tmp_path_factory.mktemp("stack"), request.config, WITH_SPREADERS) as made:
        made.script("hosts", "join").ok()
        made.script("up").ok()
        yield made


@pytest.fixture(scope="module")
def backed_up(stack):
    ledger = fill(stack.access(), "backed-up")
    wait_until_durable(stack.access())
    stack.script("backup", "create").ok()
    return ledger


def restored(result):
    return json.loads(result.ok().output)


def test_following_status_brings_a_lost_shard_back_and_the_others_keep_their_later_writes(stack, machines, backed_up):
    access = stack.access()
    later = fill(access, "later", 300)
    observation = observe_stack(access)
    shard = live_shards(observation, access.inventory)[2]
    slots = set(slots_in(observation.of(shard.primary).cluster.slots))
    with application_client(access) as client:
        in_lost_shard = [key for key in later.acknowledged if client.keyslot(key) in slots]
    for node in map(access.inventory.node, shard.nodes):
        machines.docker(node.docker_host, "rm", "--force", node.container)
        machines.docker(node.docker_host, "volume", "rm", node.volume)

    follow(Remedy.REBUILD, stack.script("status").failed(ExitCode.MISSED), stack.env, having="--shard 2").ok()

    assert (lost(access, backed_up), lost(access, later)) == ([], in_lost_shard)
    stack.script("status").ok()


@pytest.mark.parametrize(
    ("options", "by_files", "compared"),
    [((), True, True), (("--compare-digest",), False, True), (("--open-early",), False, False)],
    ids=["files", "digest", "early"],
)
def test_each_proof_works(stack, machines, backed_up, options, by_files, compared):
    access = stack.access()
    later = fill(access, "later", 10)
    told = restored(stack.script("restore", "--accept-loss", "--json", *options))
    assert (told["proven_by_files"], told["digest"] is not None) == (by_files, compared)
    assert (lost(access, backed_up), lost(access, later)) == ([], list(later.acknowledged))
    for host in HOSTS:
        assert machines.names(host, "container", "--all", "--filter", "label=redis-topologies.purpose") == []


def test_a_restore_that_is_killed_while_the_nodes_stop_is_continued_without_another_consent(stack, backed_up):
    code, _ = restore_until(stack, "exchanging the files", lambda restore: restore.kill())
    assert code == -signal.SIGKILL
    stack.script("restore").ok()
    assert lost(stack.access(), backed_up) == []
    stack.script("status").ok()


@pytest.mark.parametrize("way_out", [(), ("--abandon",)], ids=["repeated", "abandoned"])
def test_an_exchange_that_has_reached_only_one_host_has_a_way_out(stack, machines, backed_up, monkeypatch, way_out):
    def swap_on_one_host(receivers):
        first = next(iter(receivers._by_host.values()))
        first.write(GO_ON)
        while not isinstance(first._answers.get(), Done):
            pass
        raise KeyboardInterrupt

    for name, value in machines.environment.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(Receivers, "swap", swap_on_one_host)
    access = stack.access()
    backups = StackBackups(stack.name, BackupSettings(), access)
    manifest = run_job(backups, Show("latest"))
    with pytest.raises(KeyboardInterrupt):
        restore_by_files(backups, access, manifest, print, options=RestoreOptions(replace=True))

    restored(stack.script("restore", "--json", *way_out))

    stack.wait_healthy(access, 60)
    assert lost(access, backed_up) == []


def test_a_rehearsal_sends_its_files_as_a_restore_does(stack, backed_up):
    told = restored(stack.script("backup", "rehearse", "--json"))
    assert (told["method"], told["digest_keys"]) == ("streamed-files", len(backed_up.acknowledged))


def test_a_new_stack_on_these_hosts_loads_the_files_of_a_backup(stack, backed_up):
    with beside(stack, "copy", {**SPEC, "restore_from": {"stack": stack.name}}) as copy:
        assert "copying every key" not in copy.script("up").ok().text
        assert lost(copy.access(), backed_up) == []
