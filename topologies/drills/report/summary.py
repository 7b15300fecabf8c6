"""The verdict of a drill in a few sentences."""

from collections.abc import Iterator, Sequence
from typing import Literal

from topologies.drills.judge.evaluate import Repetition, is_within_budget
from topologies.drills.judge.verdict import Check, Verdict
from topologies.util.plural import plural

Result = Literal["met", "missed", "unknown", "broken", "interrupted"]


def summarise_result(result: Result, repetitions: Sequence[Repetition], problems: Sequence[str] = ()) -> str:
    """What happened, the worst first."""
    if result in ("broken", "interrupted") and not repetitions:
        return problems[0] if problems else "The drill ended before it could measure anything."
    if result == "met":
        sentences = [_passed(repetitions)]
    elif result == "missed":
        sentences = _failures(repetitions)[:3] or ["an objective was missed"]
    else:
        sentences = [(*problems, *_unknowns(repetitions), "no reason was recorded")[0]]
    if result in ("met", "missed", "unknown"):
        sentences += _caveats(repetitions)
    if result == "met" and any(repetition.outcome("others-unavailable") for repetition in repetitions):
        sentences.append("the other shards went on")
    return " ".join(map(as_sentence, sentences))


def _checks(repetitions: Sequence[Repetition], name: str) -> list[Check]:
    return [check for repetition in repetitions if (check := repetition.check(name))]


def _number(check: Check, figure: str) -> float:
    return float(check.figures.get(figure) or 0)


def _passed(repetitions: Sequence[Repetition]) -> str:
    verdict = "every objective was met" if judged_objectives(repetitions) else "no objective was set"
    windows = [window for repetition in repetitions for window in repetition.hit]
    stopped = max((window.unavailable for window in windows), default=0.0)
    if unnoticed := _checks(repetitions, "unnoticed"):
        downtime = f"none of {sum(_number(check, 'requests') for check in unnoticed):,.0f} requests failed"
    elif any(window.stopped_until_heal for window in windows):
        downtime = f"writes stopped until the heal, for {stopped:.2f} s"
    else:
        downtime = f"writes stopped for at most {stopped:.2f} s"
    return f"{verdict}: {_data_loss(repetitions)}, and {downtime}"


def _data_loss(repetitions: Sequence[Repetition]) -> str:
    checks = _checks(repetitions, "lost")
    acknowledged = sum(_number(check, "acknowledged") for check in checks)
    lost = sum(_number(check, "lost") for check in checks)
    if not lost:
        return f"all {acknowledged:,.0f} acknowledged writes survived"
    seconds = f"{max(_number(check, 'lost_span_seconds') for check in checks):.2f} s"
    if any(check.figures.get("lost_span_is_minimum") for check in checks):
        seconds = f"at least {seconds}"
    outcome = repetitions[0].outcome("lost")
    limit = f"{outcome.limit_seconds:g} s allowed" if outcome and outcome.limit_seconds is not None else "not judged"
    return f"{lost:,.0f} of {acknowledged:,.0f} acknowledged writes were lost ({seconds}; {limit})"


def _caveats(repetitions: Sequence[Repetition]) -> Iterator[str]:
    """What a reader would not expect from the figures."""
    if any(window.stopped_until_heal for repetition in repetitions for window in repetition.hit):
        yield "no failover brought writes back while the fault lasted"
    for check in _checks(repetitions, "eviction"):
        yield check.summary
    for check in _checks(repetitions, "effect"):
        if check.verdict is Verdict.TRUE and not check.figures.get("has_primary_changed"):
            yield f"no primary was seen to change, although the drill watched for {_number(check, 'watched_seconds'):g} s"
    for check in _checks(repetitions, "lost"):
        before = int(_number(check, "keys_before"))
        after = int(_number(check, "keys_after"))
        if "keys_after" in check.figures and after < before / 2:
            yield f"the servers held {plural(before, 'key')} before the drill, and {after:,} after it"
            return


def judged_objectives(repetitions: Sequence[Repetition]) -> set[str]:
    """The names of the objectives that have a limit."""
    return {outcome.name for repetition in repetitions for outcome in repetition.outcomes if outcome.limit_seconds is not None}


def _unknowns(repetitions: Sequence[Repetition]) -> list[str]:
    unknown = Verdict.UNKNOWN
    return [
        *(outcome.text for repetition in repetitions for outcome in repetition.outcomes if outcome.verdict is unknown),
        *(f"{use.name}: {use.sentence}" for repetition in repetitions for use in repetition.uses if use.verdict is unknown),
        *(check.summary for repetition in repetitions for check in repetition.checks if check.verdict is unknown),
    ]


def _failures(repetitions: Sequence[Repetition]) -> list[str]:
    """Each objective and check that failed, once, as in the repetition in which it was worst."""
    worst_by_name: dict[str, tuple[float, int, str]] = {}
    for repetition in repetitions:
        outcomes = [*repetition.outcomes, *(outcome for use in repetition.uses for outcome in use.outcomes)]
        failures = [(one.name, one.measured or 0.0, one.text) for one in outcomes if one.verdict is Verdict.FALSE]
        failures += [
            (check.name, 0.0, check.summary)
            for check in repetition.checks
            if check.verdict is Verdict.FALSE and not is_within_budget(check)
        ]
        for name, measured, text in failures:
            if name not in worst_by_name or measured > worst_by_name[name][0]:
                worst_by_name[name] = (measured, repetition.number, text)
    several = len(repetitions) > 1
    return [f"{text} (run {number})" if several else text for _, number, text in worst_by_name.values()]


def as_sentence(text: str) -> str:
    return f"{text[:1].upper()}{text[1:].removesuffix('.')}."
