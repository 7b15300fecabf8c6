"""A restore that fails or is interrupted when it closes the stack leaves it open, also after its nodes have started again."""

import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.live.backup.test_archive_agent import moment_of, servers_second, wait_archived
from tests.live.following import follow
from tests.live.harness import ROOT, Stack, throw_away_stack
from tests.live.ledger import fill, lost
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Remedy
from topologies.servers.closed_for_restore import FILE
from topologies.servers.node_connections import Fleet

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC: dict[str, Any] = {
    "topology": "replication", "replicas": 1, "memory": {"maxmemory": "64mb"},
    "replication": {"backlog": "8mb", "replica_buffer": "16mb"}, "backup": {"point_in_time": True},
}  # fmt: skip
CLOSING = "closing the stack to applications"


@pytest.fixture(scope="module")
def stack(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with throw_away_stack("closing", SPEC, tmp_path_factory.mktemp("closing"), request.config) as made:
        made.up().ok()
        made.wait_healthy(made.access(), 60)
        yield made


@pytest.fixture(scope="module")
def moment(stack: Stack) -> tuple[int, Any]:
    """A second of the archive, and what was written until then."""
    access = stack.access()
    wait_archived(stack, servers_second(access))
    found = moment_of(access, "before")
    fill(access, "later", 1)
    wait_archived(stack, found[0])
    return found


def restore_until(stack: Stack, phase: str, do: Callable[["subprocess.Popen[str]"], None], *options: str) -> tuple[int, str]:
    """Begin a restore, and `do` something when it says `phase`. Returns exit code and output."""
    command = [sys.executable, "-u", "scripts/restore.py", "--stack", stack.name, "--accept-loss", *options]
    process = subprocess.Popen(command, cwd=ROOT, env=stack.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert process.stdout is not None
    said = []
    for line in process.stdout:
        said.append(line)
        if phase in line:
            do(process)
    print(text := "".join(said))
    return process.wait(60), text


def interrupt(process: "subprocess.Popen[str]") -> None:
    process.send_signal(signal.SIGINT)


def restart(stack: Stack) -> None:
    """As after a reboot of the Docker host."""
    nodes = [stack.container(node.name) for node in stack.access().inventory.data_nodes]
    for node in nodes:
        if node.status == "running":
            node.kill()
    for node in nodes:
        node.start()
    stack.wait_healthy(stack.access(), 60)


def closed_volumes(stack: Stack) -> list[str]:
    nodes = [node.name for node in stack.access().inventory.data_nodes]
    return [name for name in nodes if stack.container(name).exec_run(["test", "-e", f"/data/{FILE}"]).exit_code == 0]


def test_a_restore_starts_a_stopped_replica(stack: Stack, moment: tuple[int, Any]) -> None:
    second, before = moment
    later = fill(stack.access(), "more", 50)
    stack.container("node-2").stop()
    stack.script("restore", "--at", str(second)).failed(64).says("--accept-loss gives them up")
    assert lost(stack.access(), later) == []
    stack.container("node-2").stop()
    stack.script("restore", "--at", str(second), "--accept-loss").ok().says("found the same")
    assert lost(stack.access(), before) == []
    assert len(lost(stack.access(), later)) == 50
    restart(stack)


def test_a_node_that_stops_before_the_closing_leaves_the_stack_open(stack: Stack, moment: tuple[int, Any]) -> None:
    later = fill(stack.access(), "more", 50)

    def stop_replica(restore):
        restore.send_signal(signal.SIGSTOP)  # a container that is still stopping gives another exit code
        try:
            stack.container("node-2").stop()
        finally:
            restore.send_signal(signal.SIGCONT)

    code, text = restore_until(stack, "loading 1 snapshot", stop_replica, "--at", str(moment[0]))
    assert (code, "node-2" in text) == (10, True)
    assert lost(stack.access(), later) == []
    restart(stack)
    assert lost(stack.access(), later) == []
    stack.script("restore", "--at", str(moment[0])).failed(64).says("--accept-loss gives them up")
    assert lost(stack.access(), later) == []


def test_ctrl_c_while_the_stack_is_closed_opens_it_again(stack: Stack, moment: tuple[int, Any]) -> None:
    later = fill(stack.access(), "more", 50)
    code, _ = restore_until(stack, CLOSING, interrupt, "--at", str(moment[0]))
    assert code == 130
    assert closed_volumes(stack) == []
    assert lost(stack.access(), later) == []
    restart(stack)
    stack.script("restore", "--at", str(moment[0])).failed(64).says("--accept-loss gives them up")
    assert lost(stack.access(), later) == []


def test_a_restore_that_is_killed_later_keeps_the_stack_closed_and_goes_on(stack: Stack, moment: tuple[int, Any]) -> None:
    code, _ = restore_until(stack, "copying keys", lambda process: process.kill(), "--at", str(moment[0]))
    assert code == -signal.SIGKILL
    assert closed_volumes(stack) == ["node-1", "node-2"]
    stack.script("status").failed().says("closed to applications")
    stack.script("restore", "--at", str(moment[0])).ok().says("found the same")
    assert lost(stack.access(), moment[1]) == []
    assert closed_volumes(stack) == []


def test_a_restore_by_files_that_is_interrupted_goes_on(stack: Stack) -> None:
    access = stack.access()
    before = fill(access, "kept", 50)
    stack.script("backup", "create").ok()
    later = fill(access, "after-the-backup", 50)
    stack.script("restore").failed(64).says("--accept-loss")
    assert lost(access, later) == []
    code, _ = restore_until(stack, "exchanging the files", interrupt)
    assert code == 130
    stack.script("restore").ok()
    assert (lost(access, before), len(lost(access, later))) == ([], 50)
    assert closed_volumes(stack) == []
    restart(stack)
    assert lost(access, before) == []


def test_a_restore_that_is_interrupted_can_be_given_up(stack: Stack) -> None:
    access = stack.access()
    before = fill(access, "kept", 50)
    stack.script("backup", "create").ok()
    code, output = restore_until(stack, "exchanging the files", interrupt)
    assert code == 130
    stack.container("node-1").stop()  # the signal comes before or after the restore has killed it
    follow(Remedy.ABANDON_RESTORE, output, stack.env).ok()
    assert closed_volumes(stack) == []
    stack.wait_healthy(access, 60)
    assert lost(access, before) == []


def test_a_new_stack_that_lacks_the_backup_of_its_spec_gets_it_with_up(stack: Stack, tmp_path, pytestconfig) -> None:
    before = fill(stack.access(), "kept", 50)
    stack.script("backup", "create").ok()
    mistyped = {"topology": "standalone", "restore_from": {"stack": stack.name, "backup": "1999"}}
    with throw_away_stack("copy", mistyped, tmp_path, pytestconfig) as copy:
        copy.script("up").failed()
        status = copy.script("status").failed().says("closed to applications")
        copy.write_spec({**mistyped, "restore_from": {"stack": stack.name}})
        follow(Remedy.UP, status, copy.env).ok()
        assert lost(copy.access(), before) == []
        copy.script("status").ok()


def test_giving_up_starts_no_node_of_a_stack_that_is_not_closed(stack: Stack) -> None:
    stack.container("node-1").stop()
    stack.script("restore", "--abandon").ok().says("is not closed")
    assert stack.container("node-1").status == "exited"
    stack.container("node-1").start()
    stack.wait_healthy(stack.access(), 60)


def test_a_replica_that_joins_a_shard_during_its_restore_is_opened_with_it(make: Callable[[dict[str, Any]], Stack]) -> None:
    """A cluster moves a spare replica to the restored primary when its own replicas start late."""
    stack = make({**SPEC, "topology": "cluster", "replicas": 2, "backup": {"schedule": "never"}})
    access = stack.access()
    ledger = fill(access, "kept")
    stack.script("backup", "create").ok()
    with Fleet(access) as fleet:
        primary = str(fleet.links["node-1-1"].ask("CLUSTER", "MYID"))

        def move_replica(_restore: object) -> None:
            fleet.links["node-2-3"].ask("CLUSTER", "REPLICATE", primary)

        code, output = restore_until(stack, "loading", move_replica, "--shard", "1")
    assert code == 0
    assert "node-2-3 closed to applications" in output
    assert [node.name for node in observe_stack(access).closed_nodes] == []
    assert lost(access, ledger) == []
    stack.script("verify").ok()
