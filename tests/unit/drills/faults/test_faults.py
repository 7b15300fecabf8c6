"""What faults are made of, as far as no Docker host is needed."""

from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from tests.unit.drills.stacks import inventory
from topologies.backup.restore.by_files import FileRestoreResult
from topologies.commands._restore_output import as_common_data
from topologies.data.copy.copy_snapshots import CopyResult
from topologies.data.digest import Comparison
from topologies.docker.containers.node_containers import run_script, uptime_seconds
from topologies.drills.faults import accidental_flush
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.data_loss import LoseData, describe_restore
from topologies.drills.faults.disk import lost_bytes
from topologies.drills.faults.fault import Scene
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.network import CHAIN_IN, CHAIN_OUT, flap_script
from topologies.drills.faults.node_loss import advice_for_empty_shards
from topologies.drills.faults.process import signal_server
from topologies.stack.inventory import Access, Credentials


def test_a_flapping_link_is_left_up() -> None:
    script = flap_script(["10.0.0.5"], times=3, down=1.0, up=1.5)
    assert f"-A {CHAIN_IN} -s 10.0.0.5 -j DROP" in script
    assert "seq 2 3" in script
    assert script.rstrip("; done").endswith(f"iptables -w -D OUTPUT -j {CHAIN_OUT}")
    # the first time by the rules themselves, then once per turn
    assert script.count(f"-I INPUT -j {CHAIN_IN}") == 2
    assert script.count(f"-D INPUT -j {CHAIN_IN}") == 2


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("2026-11-26T23:29:50.123456789Z", 50.123456), ("2026-11-26T23:29:50Z", 50.0), ("2026-11-27T01:29:50.5+02:00", 50.5)],
)
def test_an_uptime_counts_by_the_clock_of_the_docker_host(text: str, seconds: float) -> None:
    engine = SimpleNamespace(info=lambda: {"SystemTime": text})
    assert uptime_seconds(engine, {"StartedAt": "2026-11-26T23:29:00Z"}) == pytest.approx(seconds)


class Ended:
    """A container whose scripts end with a status; each prints one of `outputs` in turn, the last one from then on."""

    def __init__(self, status: int, *outputs: bytes) -> None:
        self.status = status
        self.outputs = outputs or (b"20\n",)
        self.runs = 0

    def exec_run(self, _command: list[str]) -> Any:
        self.runs += 1
        return SimpleNamespace(output=self.outputs[min(self.runs, len(self.outputs)) - 1], exit_code=self.status)


def containers_ending_with(status: int, monkeypatch: pytest.MonkeyPatch) -> StackContainers:
    containers = StackContainers(inventory("cluster"))
    monkeypatch.setattr(containers, "of", lambda _node: Ended(status))
    return containers


def test_a_shell_that_ends_with_the_server_that_it_killed_has_succeeded(monkeypatch: pytest.MonkeyPatch) -> None:
    assert signal_server(containers_ending_with(137, monkeypatch), inventory("cluster").nodes[0], "KILL") == "20"


def test_any_other_end_of_a_shell_is_a_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    for status, signal in ((1, "KILL"), (137, "STOP")):
        with pytest.raises(FaultFailed, match="a step in"):
            signal_server(containers_ending_with(status, monkeypatch), inventory("cluster").nodes[0], signal)


def test_a_fault_that_loses_everything_removes_nothing_without_a_backup_of_its_own() -> None:
    stack = inventory("standalone")
    fault = LoseData(Scene(Access(inventory=stack, credentials=Credentials(passwords={}))), [stack.nodes[0]])
    with pytest.raises(FaultFailed, match="nothing is removed"):
        fault.inject()
    assert fault.heal() == "nothing was lost"


def test_a_flush_waits_until_the_archive_has_what_is_there(monkeypatch: pytest.MonkeyPatch) -> None:
    """While the archive is interrupted, it would delete what nobody can bring back."""
    stack = inventory("cluster")
    flush = accidental_flush.Flush(Scene(Access(inventory=stack, credentials=Credentials(passwords={}))), stack.nodes)
    archived = [[100, 200], [800, 900]]
    monkeypatch.setattr(flush, "_seconds", lambda: [1000, 1001])
    monkeypatch.setattr(accidental_flush, "ARCHIVE_SECONDS", 0.0)
    monkeypatch.setattr(accidental_flush, "origin_of", lambda _: None)
    monkeypatch.setattr(accidental_flush, "run_script", lambda *_: {"all": archived})
    with pytest.raises(FaultFailed, match="second 1001 in the archive"):
        flush.prepare()
    archived.append([901, 1001])
    flush.prepare()


def test_a_flush_waits_for_an_archive_that_does_not_exist_yet(monkeypatch):
    stack = inventory("cluster")
    flush = accidental_flush.Flush(Scene(Access(inventory=stack, credentials=Credentials(passwords={}))), stack.nodes)
    missing = FaultFailed("there is no archive yet")
    monkeypatch.setattr(flush, "_seconds", lambda: [1000])
    monkeypatch.setattr(flush, "_last_archived_second", Mock(side_effect=[missing, 1000, missing]))
    flush.prepare()
    monkeypatch.setattr(accidental_flush, "ARCHIVE_SECONDS", 0.0)
    with pytest.raises(FaultFailed, match="not seen within 0 s; there is no archive yet"):
        flush.prepare()


COMPARED = Comparison(differences=(), compared=7, left_out=0, certain=True)


@pytest.mark.parametrize(
    ("done", "steps"),
    [
        (
            FileRestoreResult("b", "s", {}, {"node-1": 4, "node-2": 3}, 1.0, 2.0, 4.0, 3.0, 5.0, COMPARED),
            "fetched after 1.0 s, loaded after 2.0 s, verified after 3.0 s, redundant after 4.0 s, open after 5.0 s",
        ),
        (
            CopyResult(7, 70, 1.0, 2.0, 3.0, 4.0, COMPARED, resumed=False),
            "loaded after 1.0 s, copied after 2.0 s, redundant after 3.0 s, verified after 4.0 s",
        ),
    ],
)
def test_a_restore_is_described_with_its_steps_whichever_way_it_took(done: FileRestoreResult | CopyResult, steps: str) -> None:
    description = describe_restore({"backup": "b", **as_common_data(done)})
    assert description == f"backup b restored, 7 keys, digest compared over 7 keys; since the beginning: {steps}"


def test_a_script_whose_output_got_lost_runs_again_but_not_for_ever() -> None:
    whole = b"20\n\n-- end --\n"
    once, twice, never = Ended(0, whole), Ended(0, b"", whole), Ended(0, b"")
    assert [run_script(one, "x") for one in (once, twice, never)] == [(0, "20"), (0, "20"), (0, "")]
    assert (once.runs, twice.runs, never.runs) == (1, 2, 3)


def test_a_script_that_failed_or_may_run_only_once_is_not_repeated() -> None:
    failed, single = Ended(1, b"no server runs"), Ended(0, b"")
    assert run_script(failed, "x") == (1, "no server runs")
    assert run_script(single, "x", tries=1) == (0, "")
    assert (failed.runs, single.runs) == (1, 1)


def test_nodes_that_were_all_copies_of_a_shard_come_back_empty_and_the_user_is_told() -> None:
    cluster = inventory("cluster")
    assert advice_for_empty_shards(cluster, [cluster.node("node-1-1"), cluster.node("node-2-2")]) == ""
    advice = advice_for_empty_shards(cluster, [cluster.node("node-2-1"), cluster.node("node-2-2")])
    assert "all copies of shard 2" in advice
    assert "redis-topologies restore --stack s --accept-loss" in advice


def test_a_power_cut_shortens_files_or_removes_them() -> None:
    before = {"a.incr.aof": 1_000, "a.manifest": 80, "temp": 5}
    assert lost_bytes(before, {"a.incr.aof": 900, "a.manifest": 80, "grown": 1}) == {"a.incr.aof": 100, "temp": 5}
