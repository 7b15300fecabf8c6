"""The judges of a history. They know no topology and no accident. Pure."""

from collections.abc import Iterator, Sequence

from tests.explore.history import Compared, Confirmed, Event, Finding, Inspected, Keys, Probed, Ran, Recovered, ReportedOk, Struck
from tests.explore.traffic_judges import EXCUSED, no_loss_is_too_large, no_pause_is_too_long, no_value_is_wrong, status_agrees
from topologies.errors import ExitCode

MOST_ADVISED = 5


def judge(history: Sequence[Event]) -> list[Finding]:
    """The first finding of each kind."""
    found: dict[str, Finding] = {}
    for finding in _findings(history):
        found.setdefault(finding.kind, finding)
    return [finding for finding in found.values() if finding.kind != EXCUSED]


def excused(history: Sequence[Event]) -> list[str]:
    """The limits that were missed while the machine stalled."""
    return list(dict.fromkeys(finding.text for finding in _findings(history) if finding.kind == EXCUSED))


def _findings(history: Sequence[Event]) -> Iterator[Finding]:
    of_traffic = (no_value_is_wrong, no_loss_is_too_large, no_pause_is_too_long, status_agrees)
    for one in (no_key_is_lost, no_false_success, the_advice_works, nothing_is_left_behind, *of_traffic):
        yield from one(history)


def owed_keys(history: Sequence[Event]) -> Keys:
    """The confirmed keys that the stack must serve.

    A user who gives up data chooses between copies, and so does not give up the keys that every copy has.
    """
    owed: Keys = frozenset()
    in_every_copy: Keys = frozenset()
    for event in history:
        if isinstance(event, Confirmed):
            owed |= event.keys
            in_every_copy |= event.keys if event.in_every_copy else frozenset()
        elif isinstance(event, Struck):
            owed -= event.destroyed
        elif isinstance(event, Ran) and event.gives_up_data:
            owed &= in_every_copy
    return owed


def no_key_is_lost(history: Sequence[Event]) -> Iterator[Finding]:
    for owed, inspected in _inspections(history):
        if lost := owed - inspected.served - inspected.kept:
            yield Finding("lost-keys", f"{_some(lost, owed)} are gone, although a copy survived every accident")
    for place, event in enumerate(history):
        if isinstance(event, Inspected) and event.wrong_answers and _first_keys(history) <= owed_keys(history[:place]):
            yield Finding("wrong-answer", f"a module answers {event.wrong_answers[0]} (and {len(event.wrong_answers) - 1} more)")


def _first_keys(history: Sequence[Event]) -> Keys:
    return next(event.keys for event in history if isinstance(event, Confirmed))


def nothing_is_left_behind(history: Sequence[Event]) -> Iterator[Finding]:
    for event in history:
        if isinstance(event, Compared) and event.differences:
            yield Finding("not-as-fresh", f"compared with {event.what}, {'; '.join(event.differences[:5])}")


def no_false_success(history: Sequence[Event]) -> Iterator[Finding]:
    for owed, inspected in _inspections(history):
        if aside := (owed - inspected.served) & inspected.kept:
            yield Finding("unserved-keys", f"status is ok, but {_some(aside, owed)} are only in kept files")
        if inspected.refusal:
            yield Finding("ok-without-service", f"status is ok, but an application gets: {inspected.refusal}")
    for event in history:
        if isinstance(event, ReportedOk) and event.writable_sites > 1:
            yield Finding("two-writable-sites", f"status of {event.site} is ok, but both sites have a primary")
        if isinstance(event, Ran) and event.broken_promise:
            yield Finding("no-effect", f"`{event.command}` ended with 0, but it is not true that {event.broken_promise}")
        if isinstance(event, Probed) and event.failure:
            yield Finding("not-survived", f"status was ok, but after {event.fault}: {event.failure}")


def the_advice_works(history: Sequence[Event]) -> Iterator[Finding]:
    advised: list[Ran] = []
    is_damaged = False
    for event in history:
        if isinstance(event, Struck):
            is_damaged |= not event.harmless
        elif isinstance(event, Ran):
            yield from _ends_properly(event)
            if event.was_advised and event.gives_up_data and not is_damaged:
                yield Finding("needless-loss", f"no copy was damaged, but the only way on was `{event.command}`")
            if event.passed_over:
                yield Finding("older-copy", f"the advice was `{event.command}`, although {event.passed_over} had newer data")
            has_conflicts = " kept merge " in event.command and "--overwrite" in event.text  # one side's writes must go
            is_damaged |= event.gives_up_data or has_conflicts
            advised += [event] if event.was_advised else []
        elif isinstance(event, Recovered):
            yield from _leads_to_health(advised, event)
            advised = []


def _ends_properly(ran: Ran) -> Iterator[Finding]:
    last_words = " ".join(ran.text.split())[-300:]
    if ran.code is None:
        yield Finding("hang", f"`{ran.command}` did not end: {last_words}")
    elif "Traceback (most recent call last)" in ran.text:
        yield Finding("traceback", f"`{ran.command}`: {last_words}")
    elif ran.code == ExitCode.BROKEN:
        yield Finding("exit-30", f"`{ran.command}`: {last_words}")
    if (costs := [advice.gives_up_data for advice in ran.advice]) != sorted(costs):
        yield Finding("loss-comes-first", f"`{ran.command}` advises to give up data before a way that keeps it")


def _leads_to_health(advised: Sequence[Ran], end: Recovered) -> Iterator[Finding]:
    way = ", ".join(f"`{ran.command}` ({ran.code})" for ran in advised) or "no command that can be run"
    repairs = [ran for ran in advised if " kept " not in ran.command]  # whether a crash loses a write is up to chance
    if end.problems:
        yield Finding("no-way-out", f"the advice was {way}, and status still says: {'; '.join(end.problems[:3])}")
    elif len(repairs) > MOST_ADVISED:
        yield Finding("long-way", f"it took {len(advised)} commands: {way}")


def _inspections(history: Sequence[Event]) -> Iterator[tuple[Keys, Inspected]]:
    return ((owed_keys(history[:place]), event) for place, event in enumerate(history) if isinstance(event, Inspected))


def _some(keys: Keys, owed: Keys) -> str:
    return f"{len(keys):,} of {len(owed):,} confirmed keys ({', '.join(sorted(keys)[:3])}, …)"
