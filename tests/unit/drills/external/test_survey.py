"""What a drill concludes from the little that an external Redis shows."""

from dataclasses import replace

import pytest

from topologies.drills.events import FinalRead
from topologies.drills.external.address import Address
from topologies.drills.external.scenario import judge_effect
from topologies.drills.external.survey import ServerView, Survey, changes, eviction_risk, unsettled
from topologies.drills.judge.verdict import Verdict
from topologies.drills.load.final_read import without_evictable
from topologies.servers.connect import ANY_NAME

ONE, TWO = ("10.0.0.1", 6379), ("10.0.0.2", 6379)
PRIMARY = ServerView(run_id="a", is_primary=True, replicas_online=1, evicted_keys=5, evicts_any_key=True)
REPLICA = replace(PRIMARY, run_id="b", is_primary=False, replicas_online=0)
HIDDEN = ServerView.of({})


def survey(primary, one, two=None):
    views = {server: view for server, view in ((ONE, one), (TWO, two)) if view is not None}
    return Survey(frozenset([primary] if primary else []), views)


FIRST = survey(ONE, PRIMARY, REPLICA)
PROMOTED = replace(REPLICA, is_primary=True)
CASES = {
    "nothing happened": (FIRST, False, True),
    "the primary restarted": (survey(ONE, replace(PRIMARY, run_id="c"), REPLICA), True, True),
    "the primary is silent": (survey(ONE, None, REPLICA), True, False),
    "the replica is gone": (survey(ONE, replace(PRIMARY, replicas_online=0)), True, False),
    "the former primary goes on": (survey(TWO, PRIMARY, replace(PROMOTED, replicas_online=1)), True, False),
    "the former primary hides its role": (survey(TWO, HIDDEN, replace(PROMOTED, replicas_online=1)), True, False),
    "the address leads to a replica": (survey(ONE, replace(PRIMARY, is_primary=False), REPLICA), True, False),
    "a complete failover": (survey(TWO, replace(PRIMARY, is_primary=False), replace(PROMOTED, replicas_online=1)), True, True),
    "no sentinel answers": (survey(None, PRIMARY, REPLICA), False, False),
}


@pytest.mark.parametrize(("now", "has_changed", "is_settled"), CASES.values(), ids=CASES)
def test_effects_and_the_end_of_a_failover_are_seen(now, has_changed, is_settled):
    assert bool(changes(FIRST, now)) is has_changed
    assert (unsettled(FIRST, now) is None) is is_settled


def test_a_login_without_info_shows_no_effect_and_keeps_nobody_waiting():
    hidden = survey(ONE, HIDDEN)
    assert (changes(hidden, hidden), unsettled(hidden, hidden)) == ([], None)


@pytest.mark.parametrize(
    ("view", "is_risky"),
    [
        (PRIMARY, False),
        (HIDDEN, True),
        (replace(PRIMARY, evicted_keys=6), True),
        (replace(PRIMARY, run_id="c", evicted_keys=1), True),
        (replace(PRIMARY, run_id="c", evicted_keys=0), False),
        (replace(PRIMARY, is_nearly_full=True), True),
        (ServerView.of({"maxmemory_policy": "volatile-lru", "maxmemory": 9, "used_memory": 9, "evicted_keys": 99}), False),
    ],
)
def test_an_eviction_is_ruled_out_only_by_evidence(view, is_risky):
    assert (eviction_risk(FIRST, survey(ONE, view)) is not None) is is_risky


@pytest.mark.parametrize(("present", "first"), [((), 1000), (((1, 5), (9, 20)), 1), (((7, 8), (12, 20)), 7)])
def test_only_a_gap_at_the_beginning_of_a_stream_is_excused(present, first):
    later = FinalRead(0, 0, 1000, 1999, ((1500, 1600),))
    reads = list(without_evictable([FinalRead(0, 0, 1, 999, present), later]))
    assert reads == [FinalRead(0, 0, first, 999, present), later if present else later._replace(first=1500)]


@pytest.mark.parametrize(
    ("evidence", "failed", "unseen", "has_lost_writes", "verdict"),
    [
        (["seen"], [], [], False, Verdict.TRUE),
        ([], [], ["first"], True, Verdict.TRUE),
        ([], [], ["first"], False, Verdict.UNKNOWN),
        (["seen"], [], ["second"], True, Verdict.UNKNOWN),
        (["seen"], ["second"], [], True, Verdict.UNKNOWN),
        ([], [], [], False, Verdict.UNKNOWN),
    ],
)
def test_every_command_must_work_and_have_an_effect(evidence, failed, unseen, has_lost_writes, verdict):
    damage = "writes were lost" if has_lost_writes else None
    assert judge_effect(evidence=evidence, failed=failed, unseen=unseen, damage=damage)[0] is verdict


@pytest.mark.parametrize(
    ("host", "is_private_ca", "name"),
    [
        ("cache.test", True, "cache.test"),
        ("10.0.0.1", True, ANY_NAME),
        ("10.0.0.1", False, "cache.test"),
        ("node-1.cache.test", False, "node-1.cache.test"),
    ],
)
def test_any_name_is_accepted_only_from_a_private_ca_and_for_a_discovered_server(host, is_private_ca, name):
    assert Address(host="cache.test", port=6379, is_private_ca=is_private_ca).tls_for(host).name == name
