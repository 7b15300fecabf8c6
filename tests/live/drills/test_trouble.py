"""What goes wrong around a drill: it is refused before anything is touched, or what it broke is put back."""

import os
import secrets
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from tests.drills.drilling import DRILL_SECONDS, drill, heal, run_drill
from tests.live.following import follow
from tests.live.harness import ROOT, Result, Stack, engine, module_stack, run
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.docker.containers import owned_objects
from topologies.drills.events import Operation, Start
from topologies.drills.faults.containers import PURPOSE, StackContainers
from topologies.drills.faults.heal import nodes_that_stop
from topologies.drills.faults.network import HAS_RULES
from topologies.drills.faults.process import signal_server
from topologies.drills.history import read_history
from topologies.drills.lock import lock_name, mark_unhealed
from topologies.drills.report import journal as journals
from topologies.errors import ExitCode, ToolkitError
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.observing.drill_marks import PURPOSE as MARK
from topologies.remedies import Remedy
from topologies.servers.node_connections import Link
from topologies.stack.inventory import Access

SPEC = {"topology": "replication", "replicas": 1}
HEALTHY_SECONDS = 60
STAGE_SECONDS = 60

standing = module_stack(running_stack, "drill-trouble", SPEC)


@pytest.fixture(scope="module")
def access(standing: Stack) -> Access:
    return standing.access()


@pytest.fixture
def stack(standing: Stack, access: Access) -> Iterator[Stack]:
    """The stack as declared before and after, with nothing of a drill beside it."""
    standing.wait_healthy(access, HEALTHY_SECONDS)
    yield standing
    standing.wait_healthy(access, HEALTHY_SECONDS)
    assert drill_containers(standing) == []


def drill_containers(stack: Stack) -> list[str]:
    return sorted(one.name for purpose in (PURPOSE, MARK) for one in owned_objects.find(engine(), purpose, stack.name))


def writes(access: Access) -> dict[str, int]:
    """How many writes each node that answers has served since it started."""
    found: dict[str, int] = {}
    for node in access.inventory.data_nodes:
        link = Link(access, node)
        try:
            lines = str(link.ask("INFO", "commandstats")).splitlines()
        except ToolkitError:  # it is down on purpose
            lines = []
        finally:
            link.close()
        calls = (line for line in lines if line.partition(":")[0] in ("cmdstat_set", "cmdstat_setrange", "cmdstat_append"))
        found[node.name] = sum(int(line.partition("calls=")[2].partition(",")[0]) for line in calls)
    return found


def refused(stack: Stack, access: Access, report: Path, result: Result, code: ExitCode, before: dict[str, int]) -> None:
    """It ended with `code`, nothing was written, nothing was left, and there is no report of what never was."""
    result.failed(code)
    assert writes(access) == before, "a drill that was refused wrote to the stack"
    assert drill_containers(stack) == []
    assert not (report / "journal.json").exists()


@contextmanager
def running(stack: Stack, name: str, report: Path, stage: str, *options: str) -> Iterator[tuple[subprocess.Popen[str], Path]]:
    """A drill in a process of its own that has reached a stage; with what it has told so far."""
    command = [sys.executable, "scripts/drill.py", "run", name, "--stack", stack.name, "--report", str(report), *options]
    with at_stage(command, stack, report, stage) as found:
        yield found


@contextmanager
def at_stage(command: list[str], stack: Stack, report: Path, stage: str) -> Iterator[tuple[subprocess.Popen[str], Path]]:
    told = report.with_name(f"{report.name}.log")
    with told.open("w") as log:
        process = subprocess.Popen(command, cwd=ROOT, env=stack.env, stdout=log, stderr=log, text=True, start_new_session=True)
    try:

        def missing() -> str:
            text = told.read_text()
            assert process.poll() is None, f"the drill ended before it could be disturbed:\n{text}"
            return "" if f"{stage}: " in text else f"not yet {stage}; so far: {text[-300:]}"

        wait_until(f"the stage {stage} of the drill", missing, STAGE_SECONDS, poll_seconds=0.02)
        yield process, told
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGINT)
            process.wait(120)


# ---- refused before anything is touched ------------------------------------------------------------------------------------


def test_a_drill_that_does_not_exist_is_refused_with_those_that_do(stack: Stack, access: Access, tmp_path: Path) -> None:
    before = writes(access)
    result = run_drill(stack, "crash-everything", tmp_path).says("there is no drill 'crash-everything'", "crash-primary")
    refused(stack, access, tmp_path, result, ExitCode.USAGE, before)


@pytest.mark.parametrize("command", [("run", "crash-primary"), ("run-all",), ("heal",)], ids=lambda words: words[0])
def test_a_stack_that_does_not_exist_is_named(command: tuple[str, ...], tmp_path: Path) -> None:
    (tmp_path / "state").mkdir()
    (tmp_path / "passphrase").write_text("of an empty backend")
    nobody = Stack("t-nobody", tmp_path, tmp_path / "spec.yaml")
    drill(nobody, *command).failed(ExitCode.UNREACHABLE).says("no stack t-nobody", "redis-topologies up t-nobody.yaml")


def test_a_stack_whose_nodes_are_all_down_is_refused(stack: Stack, access: Access, tmp_path: Path) -> None:
    containers = [stack.container(node.name) for node in access.inventory.nodes]
    for container in containers:
        container.stop()
    try:
        run_drill(stack, "crash-primary", tmp_path).failed().says("no node answers")
        assert not (tmp_path / "journal.json").exists()
        assert [stack.container(node.name).status for node in access.inventory.nodes] == ["exited", "exited"]
    finally:
        for container in containers:
            container.start()


def test_a_stack_that_is_not_well_beforehand_is_refused_and_left_as_it_is(stack: Stack, access: Access, tmp_path: Path) -> None:
    replica = stack.container("node-2")
    replica.stop()
    try:
        before = writes(access)
        result = run_drill(stack, "crash-primary", tmp_path).says("is not in its steady state", "node-2")
        refused(stack, access, tmp_path, result, ExitCode.MISSED, before)
        replica.reload()
        assert replica.status == "exited", "a drill that was refused started a node"
    finally:
        replica.start()


def test_a_stranger_on_the_port_of_a_node_is_refused_before_any_write(stack: Stack, access: Access, tmp_path: Path) -> None:
    """A server that accepts any password and would take every write."""
    node = access.inventory.node("node-2")
    own = stack.container(node.name)
    own.stop()
    anybody = ("on", "nopass", "~*", "&*", "+@all")
    server = ["redis-server", "--bind", "* -::*", "--protected-mode", "no", "--save", ""]
    stranger: Any = engine().containers.create(
        own.attrs["Config"]["Image"], [*server, "--user", "admin", *anybody, "--user", "app", *anybody], entrypoint="",
        name=f"{stack.name}-stranger-{secrets.token_hex(2)}", ports={"6379/tcp": ("127.0.0.1", node.host_port)},
    )  # fmt: skip
    try:
        stranger.start()
        link = Link(access, node)
        wait_until("the stranger", lambda: "" if _answers(link) else "no answer", 20)
        link.close()
        before = writes(access)
        result = run_drill(stack, "crash-primary", tmp_path).says("is not node-2 of stack", "nothing was written to it")
        assert result.code != ExitCode.OK
        refused(stack, access, tmp_path, result, ExitCode(result.code), before)
        assert before["node-2"] == 0, "somebody wrote to the stranger"
    finally:
        stranger.remove(force=True)
        own.start()


def _answers(link: Link) -> bool:
    try:
        return link.ask("PING") == "PONG"
    except ToolkitError:
        return False


def elsewhere(stack: Stack, home: Path) -> Stack:
    """The same stack as another machine sees it: own home and temporary folders, a copy of its outputs."""
    shutil.copytree(stack.folder, home / "state-of-the-stack")
    env = {"HOME": str(home), "XDG_STATE_HOME": str(home / "state"), "TMPDIR": str(home)}
    pulumi_home = os.environ.get("PULUMI_HOME", str(Path.home() / ".pulumi"))  # for --keep-failed
    return replace(stack, folder=home / "state-of-the-stack", extra_env={**env, "PULUMI_HOME": pulumi_home})


# ---- ended in the middle ---------------------------------------------------------------------------------------------------


def test_heal_starts_a_node_that_docker_was_told_to_stop_before_but_that_ends_only_now(stack: Stack, access: Access) -> None:
    """As after a drill that was killed while it stopped nodes. The primary is frozen, so that it ends after `heal` resumes it."""
    [node] = [node for node in access.inventory.data_nodes if "role:master" in str(Link(access, node).ask("INFO", "replication"))]
    containers = StackContainers(access.inventory)
    signal_server(containers, node, "STOP")
    assert nodes_that_stop(containers) is None
    with ThreadPoolExecutor(1) as pool:
        stopped = pool.submit(engine().api.stop, node.container, timeout=60)
        wait_until("the stop", lambda: "" if nodes_that_stop(containers) == f"{node.name} is still stopping" else "not seen", 5)
        assert not stopped.done()
        heal(stack).ok().says(f"{node.name} was stopped by a signal: resumed")
        stopped.result()
    stack.wait_healthy(access, 5)


def cut_off_still(stack: Stack) -> list[str]:
    """Helper containers of the dead drill in whose network its rules are in force."""
    found = [engine().containers.get(name) for name in drill_containers(stack) if "-drill-network-" in name]
    return [str(helper.name) for helper in found if helper.exec_run(["sh", "-c", HAS_RULES]).exit_code == 0]


SCRIPT = """
import sys
from topologies import open_stack
open_stack(sys.argv[1]).drill("hang-primary", report=sys.argv[2], rate=50, progress=lambda line: print(line, flush=True))
"""


def test_a_python_script_heals_after_sigterm_also_if_more_signals_follow(stack: Stack, access: Access, tmp_path: Path) -> None:
    with at_stage([sys.executable, "-c", SCRIPT, stack.name, str(tmp_path)], stack, tmp_path, "evidence") as (process, told):
        process.terminate()
        wait_until("the heal", lambda: "" if "healing after" in told.read_text() else "not yet", 30, poll_seconds=0.005)
        process.terminate()
        assert process.wait(90) == -signal.SIGINT, told.read_text()
    assert journals.load(tmp_path).result == "interrupted"
    assert all(_answers(Link(access, node)) for node in access.inventory.nodes)


def status(stack: Stack, *options: str) -> Result:
    return run([sys.executable, "-m", "topologies.commands", "status", "--stack", stack.name, *options], stack.env, 60)


def follow_status_out_of_the_drill(stack: Stack) -> None:
    status(stack, "--json").failed(ExitCode.MISSED).says(ProblemKind.ABANDONED_DRILL)
    follow(Remedy.HEAL_DRILL, status(stack), stack.env).ok()
    assert ProblemKind.ABANDONED_DRILL not in status(stack, "--json").output


def test_status_reports_the_slow_link_of_a_killed_drill_with_a_light_load(stack: Stack, tmp_path: Path) -> None:
    with running(stack, "slow-link", tmp_path, "evidence", "--rate", "2", "--clients", "2") as (process, _):
        os.killpg(process.pid, signal.SIGKILL)
        process.wait(30)
    assert cut_off_still(stack)
    stack.script("verify").failed(ExitCode.MISSED).says("drill heal")
    follow_status_out_of_the_drill(stack)


def test_status_reports_a_fault_that_a_living_script_could_not_heal(stack: Stack, access: Access) -> None:
    mark_unhealed(StackContainers(access.inventory), "slow-link")
    follow_status_out_of_the_drill(stack)


# ---- nowhere to write --------------------------------------------------------------------------------------------------------


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of its own that is soon full."""
    folder = tmp_path / "small"
    folder.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256k", "tmpfs", str(folder)], check=False).returncode:
        pytest.skip("this user may not mount a small file system")
    yield folder
    subprocess.run(["umount", str(folder)], check=True)


def test_a_report_that_fills_its_disk_ends_the_drill_and_heals(stack: Stack, access: Access, small_disk: Path) -> None:
    result = run_drill(stack, "crash-replica", small_disk).failed(ExitCode.BROKEN)
    result.says("No space left on device", str(small_disk))
    assert drill_containers(stack) == []
    stack.wait_healthy(access, HEALTHY_SECONDS)
    heal(stack).ok().says("nothing of a drill was left")


def test_a_report_that_cannot_be_written_is_refused_before_anything_is_touched(
    stack: Stack, access: Access, tmp_path: Path
) -> None:
    before = writes(access)
    (tmp_path / "file").write_text("not a folder")
    result = run_drill(stack, "crash-replica", tmp_path / "file" / "report").says("cannot hold the report", "--report")
    refused(stack, access, tmp_path / "no-report", result, ExitCode.INVALID, before)


@pytest.mark.timed
class TestInTime:
    def test_a_second_drill_is_refused_while_one_runs_also_from_another_machine(self, stack: Stack, tmp_path: Path) -> None:
        other = elsewhere(stack, tmp_path / "other-machine")
        with running(stack, "crash-replica", tmp_path / "first", "evidence") as (first, told), ThreadPoolExecutor() as pool:
            # At the same time, because the first drill ends soon.
            second = pool.submit(run_drill, stack, "crash-primary", tmp_path / "second")
            third = pool.submit(run_drill, other, "crash-primary", tmp_path / "third")
            second.result().failed(ExitCode.BUSY).says(
                f"a drill runs on stack {stack.name} already",
                "crash-replica",
                f"process {first.pid}",
                "redis-topologies drill heal",
            )
            third.result().failed(ExitCode.BUSY).says("crash-replica")
            # On a busy machine, the drill cannot tell whether that was fast enough.
            assert first.wait(DRILL_SECONDS) in (ExitCode.OK, ExitCode.UNKNOWN), told.read_text()
        for name in ("second", "third"):
            assert not list((tmp_path / name).glob("**/journal.json"))

    def test_what_a_killed_drill_left_is_put_back_by_heal_and_its_history_is_kept(
        self, stack: Stack, access: Access, tmp_path: Path
    ) -> None:
        with running(stack, "isolate-primary", tmp_path, "evidence") as (process, _):
            os.killpg(process.pid, signal.SIGKILL)
            process.wait(30)
        assert lock_name(stack.name) in drill_containers(stack)
        assert cut_off_still(stack), "the fault is gone, so there is nothing to heal"
        refusal = run_drill(stack, "crash-primary", tmp_path / "next").failed(ExitCode.BUSY).says("if it is dead")
        follow(Remedy.HEAL_DRILL, refusal, stack.env).ok().says("rules in the network of", "removed", "keys of drills on")
        stack.wait_healthy(access, HEALTHY_SECONDS)
        assert drill_containers(stack) == []
        records = list(read_history(tmp_path / "history.jsonl"))
        assert isinstance(records[0], Start) and sum(isinstance(record, Operation) for record in records) > 500
        heal(stack).ok().says("nothing of a drill was left")
        again = run_drill(stack, "switchover", tmp_path / "again").ok()
        assert journals.load(tmp_path / "again").result == "met", again.told()

    @pytest.mark.parametrize(("name", "number"), [("isolate-primary", signal.SIGINT), ("crash-replica", signal.SIGTERM)])
    def test_an_interrupted_drill_heals_before_it_ends(
        self, stack: Stack, access: Access, tmp_path: Path, name: str, number: signal.Signals
    ) -> None:
        """Ctrl-C, and what `docker stop` or a CI system sends."""
        with running(stack, name, tmp_path, "evidence") as (process, told):
            began = time.monotonic()
            os.killpg(process.pid, number)
            code = process.wait(90)
        text = told.read_text()
        assert code == ExitCode.INTERRUPTED, text
        assert "Traceback" not in text
        assert time.monotonic() - began < 60
        assert drill_containers(stack) == []
        assert journals.load(tmp_path).result == "interrupted"
        stack.wait_healthy(access, HEALTHY_SECONDS)
        heal(stack).ok().says("nothing of a drill was left")

    @pytest.mark.parametrize("name", ["lossy-link", "flapping"])
    def test_a_network_fault_is_proven_with_hardly_any_load(self, stack: Stack, tmp_path: Path, name: str) -> None:
        result = run_drill(stack, name, tmp_path, "--rate", "2", "--clients", "2")
        assert journals.load(tmp_path).problems == (), result.told()
