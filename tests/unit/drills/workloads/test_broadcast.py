"""The judge of publish/subscribe."""

from tests.unit.drills.workloads.judging import broken, event, judged
from topologies.drills.judge.verdict import Verdict


def test_messages_that_everybody_heard_pass() -> None:
    events = [event("publish", "c", 3, value=1), event("publish", "c", 4, value=2)]
    heard = [event("receive", "c", at, actor=who, value=number) for who in (1, 2) for number, at in ((1, 3.1), (2, 5))]
    finding = judged("broadcast", [*events, *heard])
    assert (finding.verdict, finding.figures["missed"]) == (Verdict.TRUE, 0)
    assert finding.sentence.startswith("0 of 4 deliveries missed (2 messages to 2 subscribers)")


def test_a_message_that_one_subscriber_missed_is_found() -> None:
    events = [event("publish", "c", 3, value=1), event("receive", "c", 3.1, actor=1, value=1), event("publish", "c", 6, value=2)]
    events += [event("receive", "c", 3.1, actor=2, value=1), event("receive", "c", 6.1, actor=2, value=2)]
    assert broken(judged("broadcast", events)) == {"missed"}
    assert broken(judged("broadcast-careless", events)) == {"missed"}


def test_who_cannot_read_on_need_not_hear_what_was_said_before_it_joined_or_at_the_very_end() -> None:
    events = [event("publish", "c", 1, value=1), event("publish", "c", 3, value=2), event("publish", "c", 19.5, value=3)]
    events += [event("receive", "c", 3.1, actor=1, value=2)]
    assert judged("broadcast-careless", events).verdict is Verdict.TRUE
    assert judged("broadcast", events).verdict is Verdict.FALSE


def test_a_subscriber_that_never_hears_anything_misses_everything_of_its_channels_and_of_no_other() -> None:
    events = [event("publish", "c", 3, value=1), event("publish", "d", 3, value=2), event("receive", "c", 3.1, actor=1, value=1)]
    assert judged("broadcast", [*events, event("join", "c", 1, actor=1)]).verdict is Verdict.TRUE
    for use in ("broadcast", "broadcast-careless"):
        finding = judged(use, [*events, event("join", "c", 1, actor=2)])
        assert (broken(finding), finding.figures["missed"]) == ({"missed"}, 1)


def test_what_is_read_on_after_the_load_is_heard_and_does_not_prolong_a_silence() -> None:
    events = [event("publish", "c", at, value=at) for at in (3, 4, 19)]
    events += [event("receive", "c", at, actor=1, value=value) for at, value in ((3.1, 3), (4.1, 4), (60, 19))]
    finding = judged("broadcast", events)
    assert (finding.verdict, finding.figures["silence_seconds"]) == (Verdict.TRUE, 15.899)
