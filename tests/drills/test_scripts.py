"""A user's own scenario: the Python block on sandboxes and deployed stacks, and drill files."""

import shlex
import signal
import sys

import pytest

from tests.drills.drilling import journal_of, run_drill
from tests.live.drills.test_trouble import at_stage, drill_containers
from tests.live.harness import module_stack
from tests.live.sandboxes import running_stack
from topologies import CheckFailed, ExitCode, UsageError, open_stack
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.network import remove_rules
from topologies.drills.report import journal as journals
from topologies.testing import sandbox

LIGHT = {"rate": 100, "clients": 4, "progress": print}
HEALTHY_SECONDS = 60
OWN_LOAD = """
import os, time, redis
client = redis.Redis.from_url(os.environ["REDIS_URL"])
for _ in range(120):
    try:
        client.get("cart")
    except redis.RedisError:
        pass
    time.sleep(0.05)
print("done")
"""

cluster = module_stack(running_stack, "drill-scripts", {"topology": "cluster", "cluster": {"node_timeout_seconds": 2}})


def opened(stack):
    return open_stack(outputs=stack.folder / "outputs.json")


def test_a_sandbox_measures_two_faults_in_a_row_and_judges_only_what_has_a_limit(tmp_path):
    with sandbox("cluster") as stack:
        with stack.under_load(report=tmp_path / "two", **LIGHT) as drill:
            with pytest.raises(UsageError):
                drill.report  # noqa: B018
            stack.crash("replica")
            stack.crash("primary")
        assert drill.report.result == "met", drill.report.summary
        assert drill.report.figures["writes refused"][0] > 0
        assert len(drill.report.fault_windows()) == 1

        with stack.under_load(max_downtime_seconds=0.1, report=tmp_path / "strict", **LIGHT) as drill:
            stack.hang()
        assert drill.report.figures["writes refused"][0] > 2, "the block waits for the failover"
        assert drill.report.exit_code in (ExitCode.MISSED, ExitCode.UNKNOWN), "a machine that stalls can excuse it"
        assert stack.client().dbsize(target_nodes="primaries") == 0


def test_the_ledger_finds_what_the_scripts_own_work_has_deleted(tmp_path):
    with sandbox() as stack:
        stack.client().mset({f"old:{number}": number for number in range(1000)})
        with stack.under_load(max_loss_seconds=3, report=tmp_path, **LIGHT) as drill:
            stack.client().flushall()
    assert drill.report.result == "missed"
    assert drill.report.figures["lost"][0] >= 100
    assert (drill.report.figures["keys before"], drill.report.figures["keys after"]) == ((1000,), (0,))


def test_an_exception_leaves_the_block_after_the_heal_and_the_report(cluster, tmp_path):
    stack = opened(cluster)
    with pytest.raises(ZeroDivisionError), stack.under_load(report=tmp_path, **LIGHT) as drill:
        stack.slow_link("primary")
        stack.crash("replica of shard 2")
        raise ZeroDivisionError
    assert drill.report.result == "broken"
    assert drill_containers(cluster) == []
    access = cluster.access()
    assert not remove_rules(StackContainers(access.inventory), access.inventory.node(stack.primary()))
    cluster.wait_healthy(access, HEALTHY_SECONDS)


SCRIPT = """
import sys, time
from topologies import open_stack
stack = open_stack(sys.argv[1])
with stack.under_load(report=sys.argv[2], rate=50, progress=lambda line: print(line, flush=True)):
    stack.hang("replica")
    time.sleep(100)
"""


def test_sigterm_leaves_the_block_after_the_heal_and_the_report(cluster, tmp_path):
    with at_stage([sys.executable, "-c", SCRIPT, cluster.name, str(tmp_path)], cluster, tmp_path, "evidence") as (process, told):
        process.terminate()
        assert process.wait(90) == -signal.SIGINT, told.read_text()
    assert journals.load(tmp_path).result == "interrupted"
    assert drill_containers(cluster) == []
    cluster.wait_healthy(cluster.access(), HEALTHY_SECONDS)


def test_the_last_copy_of_data_in_memory_is_not_crashed(tmp_path):
    with running_stack("memory", {"topology": "replication", "replicas": 1, "persistence": "none"}, tmp_path) as made:
        stack = opened(made)
        stack.client().set("cart", "full")
        with stack.under_load(report=tmp_path / "report", **LIGHT) as drill:
            stack.crash_process("primary")
            with pytest.raises(CheckFailed):
                stack.crash("replica")
        assert drill.report.result == "met", drill.report.summary
        assert stack.client().get("cart") == b"full"


@pytest.mark.parametrize(
    "fault", ["crash", *(pytest.param(name, marks=pytest.mark.full) for name in ("packet-loss", "reshard", "rolling-restart"))]
)
def test_a_file_with_one_line_runs(cluster, tmp_path, fault):
    """A fault of a node, of a link, of the slots and of all nodes. The catalogue's drills have the other faults."""
    cluster.wait_healthy(cluster.access(), HEALTHY_SECONDS)
    file = tmp_path / "mine.yaml"
    file.write_text(f"fault: {{do: {fault}}}\n")
    result = run_drill(cluster, str(file), tmp_path / "report", "--rate", "100", "--clients", "3")
    journal = journal_of(result, tmp_path / "report")
    assert (journal.drill.name, journal.problems) == ("mine", ()), result.told()
    assert journal.result == "met" or journal.is_void, journal.summary


def test_python_repeats_a_file_with_a_workload_and_the_users_own_load(cluster, tmp_path):
    cluster.wait_healthy(cluster.access(), HEALTHY_SECONDS)
    file = tmp_path / "mine.yaml"
    file.write_text("fault: {do: switchover}\nmax_loss_seconds: 0\n")
    command = shlex.join([sys.executable, "-c", OWN_LOAD])
    report = opened(cluster).drill(
        file, report=tmp_path / "report", repeat=2, workloads=["leaderboard"], with_command=command, **LIGHT
    )
    assert report.result == "met", report.summary
    assert report.figures["lost"] == (0, 0)
    assert (tmp_path / "report" / "command.log").read_text() == "done\n" * 2


def test_a_target_that_the_stack_lacks_is_refused(cluster, tmp_path):
    cluster.wait_healthy(cluster.access(), HEALTHY_SECONDS)
    (tmp_path / "mine.yaml").write_text("fault: {do: crash, target: primary of shard 9}\n")
    run_drill(cluster, str(tmp_path / "mine.yaml"), tmp_path / "report").failed(ExitCode.USAGE)
    assert not (tmp_path / "report").exists()
