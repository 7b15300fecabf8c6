"""A cluster on three Docker hosts that an earlier release has created has working spreaders, and keeps its nodes."""

import pytest

from tests.live.docker_hosts import HOSTS, SPEC, stack_on
from tests.live.ledger import Load, lost
from tests.live.releases import check_out, up_with
from tests.live.stack.test_release_upgrade import RELEASES
from tests.waiting import wait_until
from topologies.health.diagnosing.guarantees import host_loss_problems
from topologies.health.observing.observation import observe_stack
from topologies.operations.switchover import switchover

pytestmark = [pytest.mark.full, pytest.mark.may_skip]
HANG_SECONDS = 150


def started_nodes(machines):
    found = {host: machines.names(host, "container", "--filter", "label=redis-topologies.node") for host in HOSTS}
    return [machines.docker(host, "inspect", "-f", "{{.Id}} {{.State.StartedAt}}", *names) for host, names in found.items()]


@pytest.mark.parametrize("version", ["0.4", "0.6"])  # 0.4 had no spreaders
def test_it_heals_by_itself_after_one_up(version, machines, tmp_path, tmp_path_factory, pytestconfig):
    spec = {name: value for name, value in SPEC.items() if name != "healing"}
    with stack_on(machines, "release-hosts", tmp_path, pytestconfig, spec) as stack:
        stack.build_image()
        stack.script("hosts", "join").ok()
        up_with(check_out(RELEASES[version], tmp_path_factory.mktemp("release")), stack)
        before = started_nodes(machines)
        with Load(stack.access(), "during", pause=0.02) as load:
            stack.up().ok()
            access = stack.access()
            switchover(access, shard=1)

            def exposure():
                return "; ".join(problem.text for problem in host_loss_problems(observe_stack(access), access.inventory))

            assert "2 of 3 primaries" in exposure()
            wait_until("a safe layout", exposure, HANG_SECONDS, 1)
        assert started_nodes(machines) == before
        assert lost(access, load.ledger) == []
