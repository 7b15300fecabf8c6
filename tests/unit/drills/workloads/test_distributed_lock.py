"""The judge of locks, and an instance whose tokens a failover forgot."""

from pathlib import Path

import pytest

from tests.unit.drills.workloads.judging import broken, event, judged
from tests.unit.drills.workloads.test_player import recorded, settings_for
from topologies.drills.judge.verdict import Verdict
from topologies.drills.workloads.distributed_lock import LockPlayer, Memory
from topologies.drills.workloads.player import Instance
from topologies.recipes import distributed_lock as module
from topologies.recipes.distributed_lock import FencedCounter, Lease, StaleToken

FAULT = (5.0, 10.0)


def test_holders_one_after_the_other_pass() -> None:
    events = [event("hold", "a", 1, 2, actor=1), event("hold", "a", 2, 19, actor=2), event("hold", "b", 1.5, 19, actor=3)]
    events += [event("write", "a", 1.5, other=0), event("write", "a", 2.5, other=1)]
    finding = judged("lock", events)
    assert finding.verdict is Verdict.TRUE
    assert finding.sentence.startswith("0 of 3 lock grants overlapped; 0 of 2 changes")


def test_two_holders_at_once_without_a_fault_are_an_overlap() -> None:
    finding = judged("lock", [event("hold", "a", 1, 3, actor=1), event("hold", "a", 2.5, 19, actor=2)])
    assert broken(finding) == {"overlaps without a fault"}
    assert finding.figures["longest_overlap_seconds"] == 0.5


def test_a_hold_within_a_longer_one_overlaps_for_all_of_its_time() -> None:
    finding = judged("lock", [event("hold", "a", 1, 19, actor=1), event("hold", "a", 2, 3, actor=2), event("hold", "a", 4, 5)])
    assert finding.figures["overlaps"] == 2
    assert finding.figures["longest_overlap_seconds"] == 1.0


def test_an_overlap_in_a_fault_is_measured_unless_replicas_confirmed() -> None:
    events = [event("hold", "a", 5.5, 8, actor=1), event("hold", "a", 7, 19, actor=2)]
    assert judged("lock", events, FAULT).verdict is Verdict.TRUE
    assert broken(judged("lock", events, FAULT, waits=True)) == {"overlaps"}


def test_two_changes_made_from_the_same_number_lose_one_of_them() -> None:
    events = [event("hold", "a", 1, 19), event("write", "a", 2, other=7), event("write", "a", 3, other=7, actor=2)]
    assert broken(judged("lock", events, FAULT)) == {"overwritten"}


def test_a_stale_holder_that_was_refused_lost_nothing() -> None:
    events = [event("hold", "a", 1, 19), event("write", "a", 2, other=7), event("write", "a", 3, other=7, outcome="fail")]
    finding = judged("lock", events)
    assert finding.verdict is Verdict.TRUE
    assert "1 of stale holders refused" in finding.sentence


def test_a_lock_that_nobody_gets_any_more_is_found() -> None:
    events = [event("hold", "a", 1, 2), event("hold", "b", 19, 19.5)]
    assert broken(judged("lock", events)) == {"locked for ever"}


def test_a_lock_is_not_called_dead_for_the_time_of_a_fault() -> None:
    assert judged("lock", [event("hold", "a", 4, 5)], FAULT, stopped=13).verdict is Verdict.TRUE


def test_nothing_is_said_of_stuck_locks_if_the_load_ends_too_soon_to_see_one() -> None:
    finding = judged("lock", [event("hold", "a", 4, 5)], FAULT, stopped=11)
    assert [outcome.name for outcome in finding.outcomes if "for ever" in outcome.name] == []


def test_without_a_grant_nothing_is_known() -> None:
    assert judged("lock", []).verdict is Verdict.UNKNOWN


class ForgetfulPrimary:
    """A new primary that knows no token and no holder."""

    def execute_command(self, _command: str, digest: str, _keys: int, *arguments: int) -> int:
        assert digest == module._ACQUIRE.digest
        return max(1, arguments[-1] + 1)


def test_an_instance_that_was_refused_continues_above_the_newest_token_of_the_resource(tmp_path: Path) -> None:
    resource = FencedCounter(tmp_path / "numbers.sqlite")
    resource.write("a", Lease("before", 90, 0.0), 7)
    player = LockPlayer("lock", settings_for())
    instance = Instance(player, 1)
    instance._client, instance.state = ForgetfulPrimary(), Memory(resource, grants=9)
    tokens = []
    for _ in range(2):
        lock = player.lock(instance, "a")
        lease = lock.acquire()
        tokens.append(lease.token)
        player.work(instance, lock, "a", lease)
    assert (tokens, [event.outcome for event in recorded(player)]) == ([1, 91], ["fail", "ok"])


def test_a_lease_that_had_ended_when_its_holder_woke_up_overlaps_nothing() -> None:
    assert judged("lock", [event("hold", "a", 18, 19), event("hold", "a", 18.5, 18.5, actor=2)]).verdict is Verdict.TRUE


def test_the_resource_refuses_older_tokens_and_a_second_owner_of_the_same_one(tmp_path):
    resource, first, second = FencedCounter(tmp_path / "numbers.sqlite"), Lease("first", 5, 0.0), Lease("second", 6, 0.0)
    assert resource.read("a", first) == 0
    resource.write("a", first, 7)
    assert resource.read("a", second) == 7
    for stale in (first, Lease("twin", 6, 0.0)):
        with pytest.raises(StaleToken) as refusal:
            resource.write("a", stale, 8)
        assert refusal.value.newest == 6
    assert (resource.read("a", second), resource.read("b", first)) == (7, 0)


def test_a_holder_that_is_paused_between_two_statements_locks_nobody_out(tmp_path):
    resource, in_transaction = FencedCounter(tmp_path / "numbers.sqlite"), []
    resource._database.set_trace_callback(lambda _statement: in_transaction.append(resource._database.in_transaction))
    resource.write("a", Lease("first", 1, 0.0), 1)
    assert set(in_transaction) == {False}
