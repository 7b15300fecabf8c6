from dataclasses import replace

import pytest

from tests.explore.history import Advice, Compared, Confirmed, Inspected, Probed, Ran, Recovered, ReportedOk, Struck
from tests.explore.judges import judge

OLD, NEW, NOTHING = frozenset({"a", "b"}), frozenset({"c"}), frozenset()
WRITTEN = (Confirmed(OLD, in_every_copy=True), Confirmed(NEW))
CONSENT = Ran("restore --accept-loss", 0, gives_up_data=True)
ADVISED = Ran("up", 0, was_advised=True)
ADVISED_LOSS = Ran("repair --accept-loss", 0, gives_up_data=True, was_advised=True)
KEEPING, LOSING = Advice("up"), Advice("repair --accept-loss", gives_up_data=True)

HISTORIES = {
    "all is served": ([Struck("kill"), ADVISED, Recovered(), Inspected(OLD | NEW), Probed("a crash")], []),
    "a key is gone": ([Struck("kill"), Inspected(OLD)], ["lost-keys"]),
    "an accident took its last copy": ([Struck("wipe", NEW), Inspected(OLD)], []),
    "an accident took other keys": ([Struck("wipe", NEW), Inspected(NOTHING)], ["lost-keys"]),
    "a later accident excuses nothing": ([Inspected(OLD), Struck("wipe", NEW), Inspected(OLD)], ["lost-keys"]),
    "the user gave up recent keys": ([CONSENT, Inspected(OLD)], []),
    "consent does not cover what every copy has": ([CONSENT, Inspected(NOTHING)], ["lost-keys"]),
    "consent does not cover later keys": ([CONSENT, Confirmed(frozenset("d")), Inspected(OLD)], ["lost-keys"]),
    "a key is only in a kept file": ([Inspected(OLD, kept=NEW)], ["unserved-keys"]),
    "kept files repeat served keys": ([Inspected(OLD | NEW, kept=NEW)], []),
    "ok refuses writes": ([Inspected(OLD | NEW, refusal="NOREPLICAS")], ["ok-without-service"]),
    "both sites take writes": ([ReportedOk("shop"), ReportedOk("shop", writable_sites=2)], ["two-writable-sites"]),
    "exit 0 without the effect": ([Ran("switchover", 0, broken_promise="another node is primary")], ["no-effect"]),
    "the promised fault is not survived": ([Probed("a crash", "CLUSTERDOWN")], ["not-survived"]),
    "a refusal": ([Ran("up", 10, advice=(KEEPING, LOSING)), Ran("up", 130, was_interrupted=True)], []),
    "the loss is advised first": ([Ran("up", 10, advice=(LOSING, KEEPING))], ["loss-comes-first"]),
    "exit 30": ([Ran("up", 30)], ["exit-30"]),
    "a traceback": ([Ran("up", 1, "Traceback (most recent call last):")], ["traceback"]),
    "a hang": ([Ran("up", None)], ["hang"]),
    "the advice ends in trouble": ([ADVISED, Recovered(("no primary",))], ["no-way-out"]),
    "five commands, twice": ([*[ADVISED] * 5, Recovered()] * 2, []),
    "six commands": ([*[ADVISED] * 6, Recovered()], ["long-way"]),
    "a loss after a harmless accident": ([Struck("stop", harmless=True), ADVISED_LOSS], ["needless-loss"]),
    "a loss after a harmful accident": ([Struck("wipe"), Struck("stop", harmless=True), ADVISED_LOSS], []),
    "a decision about conflicts": ([Ran("redis-topologies kept merge --stack a", 10, "--overwrite"), ADVISED_LOSS], []),
    "an older copy is advised": ([Struck("wipe"), replace(ADVISED_LOSS, passed_over="node-2")], ["older-copy"]),
    "a module answers wrongly": ([Inspected(OLD | NEW, wrong_answers=("TS.RANGE",))], ["wrong-answer"]),
    "an accident took its data": ([Struck("wipe", OLD), Inspected(NEW, wrong_answers=("TS.RANGE",))], []),
    "the stack is as new": ([Compared("its beginning", ())], []),
    "something is left": ([Compared("its beginning", ("hz of node-1 is 20 instead of 10",))], ["not-as-fresh"]),
    "finishing what the user has consented to": ([CONSENT, ADVISED_LOSS], []),
}


@pytest.mark.parametrize(("events", "kinds"), HISTORIES.values(), ids=HISTORIES)
def test_the_judges(events, kinds) -> None:
    assert [finding.kind for finding in judge([*WRITTEN, *events])] == kinds


def test_a_finding_counts_the_keys_and_is_reported_once() -> None:
    (finding,) = judge([*WRITTEN, Inspected(NEW), Inspected(NOTHING)])
    assert finding.text.startswith("2 of 3 confirmed keys (a, b")
