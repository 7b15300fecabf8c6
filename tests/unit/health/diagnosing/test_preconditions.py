"""Refusals that depend on a stack's settings: the command raises them, and the diagnosis gives other advice."""

from dataclasses import replace

import pytest

from tests.unit.health.diagnosing.test_diagnosis import HOSTS, KEPT, judged
from tests.unit.observations import inventory_of, observed, primary, replica, replicated, silent
from topologies.docker.volumes.node_volumes import Volume
from topologies.errors import ExitCode, ToolkitError
from topologies.health.diagnosing.preconditions import require_loadable, require_rebuildable
from topologies.remedies import Remedy
from topologies.servers.tls_handshake import ServedCertificate

STANDBY = inventory_of("standalone", standby_of={"stack": "main"})
FOLLOWING = replica("node-1", "192.0.2.9", keys=5)
FOLLOWING = replace(
    FOLLOWING, info=replace(FOLLOWING.info, replication=replace(FOLLOWING.replication, is_standby=True, standby_lag_seconds=0))
)


def refusal(require, inventory, states, *more):
    with pytest.raises(ToolkitError) as raised:
        require(observed(inventory, states), inventory, *more)
    return raised.value.exit_code, [step.remedy for step in raised.value.advice]


def test_loading_data_needs_a_primary_site_all_hosts_and_all_disks():
    assert refusal(require_loadable, STANDBY, {"node-1": FOLLOWING}) == (ExitCode.USAGE, [Remedy.PROMOTE])
    on_hosts = inventory_of("replication", hosts=HOSTS, tls="required")
    away = refusal(require_loadable, on_hosts, replicated(on_hosts), ["c"])
    assert away == (ExitCode.UNREACHABLE, [Remedy.BY_HAND, Remedy.FORGET_HOST])
    in_folder = inventory_of("standalone", data={"folder": "/mnt/redis"})
    unmounted = replace(silent("node-1"), volume=Volume(is_unmounted=True))
    assert refusal(require_loadable, in_folder, {"node-1": unmounted}) == (ExitCode.MISSED, [Remedy.UP])


def test_the_nodes_of_a_standby_are_rebuilt_only_after_its_promotion():
    assert refusal(require_rebuildable, STANDBY, {}) == (ExitCode.USAGE, [Remedy.UP])
    require_rebuildable(observed(STANDBY, {"node-1": primary("node-1")}), STANDBY)


def test_a_closed_standby_is_not_advised_to_restore():
    found = judged(STANDBY, {"node-1": replace(FOLLOWING, closed_for="20261230T164900.971Z")})
    assert found.advice[0].remedy is Remedy.ABANDON_RESTORE


@pytest.mark.parametrize(
    ("source", "remedies"),
    [({}, [Remedy.MERGE_KEPT]), ({"outputs": "main.json"}, [Remedy.DOCKER, Remedy.DISCARD_KEPT])],
)
def test_kept_files_of_a_standby_are_merged_only_into_a_site_of_this_project(source, remedies):
    inventory = inventory_of("standalone", standby_of={"stack": "main", **source})
    found = judged(inventory, {"node-1": FOLLOWING}, kept=(replace(KEPT, node="node-1"),))
    assert [step.remedy for step in found.causes[-1].advice] == remedies


@pytest.mark.parametrize(("tls", "needs_a_person"), [({}, False), ({"ca": "pki"}, True)])
def test_up_renews_expired_certificates_alone_only_with_its_own_authority(tls, needs_a_person):
    inventory = inventory_of("standalone", tls={"mode": "required", **tls})
    expired = replace(primary("node-1"), certificate=ServedCertificate("ab", -2000.0, -1000.0))
    advice = judged(inventory, {"node-1": expired}).advice[0]
    assert (advice.remedy, bool(advice.first)) == (Remedy.UP, needs_a_person)
