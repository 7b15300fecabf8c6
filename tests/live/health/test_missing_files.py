"""Data files are deleted under a running server. `status` says so, and its advice saves the data."""

import pytest

from tests.live.following import follow
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_fleet
from topologies.operations.converge.data_files import save_changes
from topologies.operations.saving import await_idle, save_snapshot
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet

ACCIDENTS = {
    "aof": ("rm /data/appendonlydir/*.aof", "rm /data/appendonlydir/*.manifest", "rm -r /data/appendonlydir"),
    "rdb": ("rm /data/dump.rdb",),
}


@pytest.mark.release
@pytest.mark.parametrize("policy", ACCIDENTS)
def test_the_advice_and_a_planned_stop_save_the_data(policy, tmp_path, pytestconfig):
    spec = {"topology": "standalone", "persistence": {"policy": policy}}
    with running_stack("files", spec, tmp_path, pytestconfig) as stack, Fleet(stack.access()) as fleet:
        inventory = stack.access().inventory
        ((name, link),) = fleet.links.items()
        container = stack.container(name)
        link.ask("SET", "first", 1)
        stack.script("status").ok()  # no snapshot was due yet
        assert save_snapshot(link)

        for accident in ACCIDENTS[policy]:
            assert container.exec_run(["sh", "-c", accident]).exit_code == 0
            status = stack.script("status").failed(ExitCode.MISSED).says("files missing", "has its data only in memory")
            follow(Remedy.CLI, status, stack.env).ok()
            await_idle(link)
            stack.script("status").ok()

        link.ask("SET", "last", 2)
        container.exec_run(["sh", "-c", ACCIDENTS[policy][0]])
        stack.script("verify").failed(ExitCode.MISSED).says("has its data only in memory")
        save_changes(fleet, inventory, observe_fleet(fleet, inventory), [name])
        container.restart(timeout=0)
        wait_until("the server", lambda: observe_fleet(fleet, inventory).of(name).problem, 30)
        await_idle(link)
        assert link.ask("MGET", "first", "last") == ["1", "2"]
