"""The judges of values and of time, who look at the application that never stops. Pure."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf

from tests.explore.history import Allowed, Audited, Event, Finding, Looked, Ran, Struck
from tests.explore.values import write_of, wrong_keys
from topologies.drills.events import Operation
from topologies.drills.judge.machine_stalls import MachineStalls
from topologies.drills.judge.outages import Outage, WriteTimes
from topologies.drills.judge.verdict import SECOND

SHORTEST_PAUSE = 1.0
"""Shorter pauses are for the drills to judge, which have the machine to themselves."""
CLIENT_SECONDS = 0.7
"""A client may wait this long for a dead address before it tries the right one."""
NOTICE_SECONDS = 5
"""An old primary may acknowledge writes for this long after it could have learned of its successor."""
LONGEST_STEP = 0.1
"""A lost write counts for the time since its client's previous one, but for no longer: a pause is no loss."""
EXCUSED = "stalled"
"""The kind of a missed limit that a stall of the machine can explain. It is counted, but fails no scenario."""


def no_value_is_wrong(history: Sequence[Event]) -> Iterator[Finding]:
    """`kept merge` may apply lost writes without their journal, and a server that evicts may drop any key."""
    for earlier, audit in _audits(history):
        merges = [event.command for event in earlier if isinstance(event, Ran) and " kept merge " in event.command]
        is_merged = bool(merges)
        has_added_missing = any("--add-missing" in command for command in merges)
        if any(isinstance(event, Struck) and (event.evicts or (is_merged and event.destroyed)) for event in earlier):
            return
        for (client, tag), (journal, found) in audit.lanes.items():
            sent = {write.value for write in _writes(audit) if (write.client, write.lane) == (client, tag)}
            merged = {write_of(number)[1] for number in sent - set(journal)} if is_merged else set()
            for key, text in wrong_keys(journal, found).items():
                is_added = has_added_missing and key.startswith(("item", "brief")) and key in found
                if key not in merged and not is_added:
                    yield Finding("wrong-value", f"{audit.clients[client]}:{{{tag}}}:{key} is {text}")


def no_loss_is_too_large(history: Sequence[Event]) -> Iterator[Finding]:
    for earlier, audit in _audits(history):
        allowed = _allowances(earlier)
        free_until = max((one.until + NOTICE_SECONDS * SECOND for one in allowed if one.lost == inf), default=0)
        budget = sum(one.lost for one in allowed if one.lost < inf)
        kept = {lane: set(journal) for lane, (journal, _) in audit.lanes.items()}
        lost, seconds, previous = [], Counter(), {}
        for write in (write for write in _writes(audit) if write.outcome == "ok" and kept):
            if write.value not in kept[write.client, write.lane] and write.end > free_until:
                lost.append(write)
                seconds[write.client] += min(LONGEST_STEP, (write.end - previous.get(write.client, 0)) / SECOND)
            previous[write.client] = write.end
        for client, span in seconds.most_common(1):
            if span > budget:
                first, last = lost[0].end, lost[-1].end
                stalled = _stalls(audit).seconds(first, last) if budget else 0
                text = f"the {audit.clients[client]} client lost {span:.1f} s of writes between {_at(first)} and {_at(last)}"
                yield Finding("lost-writes" if span > budget + stalled else EXCUSED, f"{text}; allowed: {budget:g} s")


def no_pause_is_too_long(history: Sequence[Event]) -> Iterator[Finding]:
    for earlier, audit in _audits(history)[-1:]:
        allowed, stalls = _allowances(earlier), _stalls(audit)
        for start, end in _without(_outages(audit), [one for one in allowed if one.pause == inf]):
            reasons = [one for one in allowed if one.pause < inf and one.at < end and start < one.until]
            limit = max(SHORTEST_PAUSE, sum(one.pause for one in reasons))
            if (excess := (end - start) / SECOND - limit - CLIENT_SECONDS) > 0:
                stalled = max(stalls.seconds(start, end), min(limit, stalls.waited_seconds(start, end)))
                why = " and ".join(one.what for one in reasons) or "no reason"
                text = f"writes stopped for {(end - start) / SECOND:.1f} s from {_at(start)}; allowed for {why}: {limit:.1f} s"
                yield Finding("long-pause" if excess > stalled else EXCUSED, f"{text}; the machine stalled for {stalled:.1f} s")


def status_agrees(history: Sequence[Event]) -> Iterator[Finding]:
    """`status` looks at some moment of its run, so only what holds during all of it can contradict the result."""
    for earlier, audit in _audits(history)[-1:]:
        outages, stalls = _outages(audit), _stalls(audit)
        for look in (event for event in earlier if isinstance(event, Looked)):
            during = [write for write in _writes(audit) if write.end > look.at and write.start < look.until]
            errors = [write.error for write in during if write.error]
            is_refused = any(one.start < look.at and look.until + SECOND < one.end for one in outages)
            if look.state == "ok" and is_refused:
                kind = EXCUSED if stalls.seconds(look.at, look.until) * SECOND > (look.until - look.at) / 2 else "ok-in-an-outage"
                yield Finding(kind, f"status was ok at {_at(look.until)}, but no write succeeded: {errors[-1:]}")
            kept = {w.lane for w in during if w.value in audit.lanes.get((w.client, w.lane), ((),))[0]}
            is_smooth = not errors and all(write.end - write.start < SECOND / 4 for write in during)
            if look.state == "down" and is_smooth and kept and kept == {tag for _, tag in audit.lanes}:
                yield Finding("down-in-service", f"status was down at {_at(look.until)}, but all writes succeeded, and were kept")


def _audits(history: Sequence[Event]) -> list[tuple[Sequence[Event], Audited]]:
    return [(history[:place], event) for place, event in enumerate(history) if isinstance(event, Audited)]


def _allowances(history: Sequence[Event]) -> list[Allowed]:
    """With a time in each `until`."""
    return [
        replace(event, until=next((later.at for later in history[place:] if isinstance(later, event.until)), inf))
        if isinstance(event.until, type)
        else event
        for place, event in enumerate(history)
        if isinstance(event, Allowed)
    ]


def _writes(audit: Audited) -> list[Operation]:
    return [record for record in audit.records if isinstance(record, Operation)]


def _stalls(audit: Audited) -> MachineStalls:
    stalls = MachineStalls()
    for record in audit.records:
        stalls.add(record)
    return stalls


def _outages(audit: Audited) -> list[Outage]:
    """The times in which the first shard acknowledged no client's write."""
    times = WriteTimes()
    for write in (write for write in _writes(audit) if write.lane == audit.watched):
        times.acknowledge(write.end) if write.outcome == "ok" else times.refuse(write.start, write.end)
    return [outage._replace(end=outage.end or times.latest) for outage in times.outages()]


def _without(outages: Sequence[Outage], free: Sequence[Allowed]) -> list[tuple[int, int]]:
    """The parts of the outages that lie outside these allowances."""
    parts = [(outage.start, outage.end) for outage in outages]
    for one in free:
        halves = (half for start, end in parts for half in ((start, min(end, one.at)), (max(start, one.until), end)))
        parts = [(start, end) for start, end in halves if start < end]
    return parts


def _at(moment: int) -> str:
    """A time as in log.txt."""
    return f"[{moment / SECOND:.1f}]"
