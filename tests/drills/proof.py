"""What the journal of a drill has measured, and whether it proves anything."""

from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.journal import Journal

SECONDS_PER_DRILL = 480


def figures(journal: Journal) -> str:
    """What was measured in seconds, as min / median / max, and how many requests failed in a change that nobody may notice."""
    seconds = [
        f"{one.name} {one.least:.3f} / {one.middle:.3f} / {one.most:.3f}{'' if one.limit is None else f' of {one.limit:.2f}'} s"
        for one in journal.figures
        if one.unit == "s" and one.name in ("writes refused", "gap on other shards", "two primaries", "time to redundancy")
    ]
    unnoticed = [check.summary for repetition in journal.repetitions if (check := repetition.check("unnoticed"))]
    return ", ".join((*seconds, *unnoticed))


def missing_proof(journal: Journal) -> list[str]:
    """What is missing for a proof: evidence of the fault, acknowledged writes, checks and objectives that are not true.

    Lost writes and two primaries are false as checks where an objective allows for some of them.
    """
    missing = [] if journal.result == "met" and not journal.problems else [journal.summary, *journal.problems]
    for repetition in journal.repetitions:
        marks = repetition.drawing["marks"]
        stages = {mark["stage"] for mark in marks if mark["what"] == "fault"}
        missing += [f"no {stage} of the fault" for stage in ("inject", "evidence", "heal") if stage not in stages]
        if not sum(window.acknowledged for window in repetition.windows):
            missing.append("no write was acknowledged")
        allowed = {"lost", "split-brain"}
        missing += [
            f"{check.name}: {check.summary}"
            for check in repetition.checks
            if check.verdict is not Verdict.TRUE and not (check.name in allowed and check.verdict is Verdict.FALSE)
        ]
        missing += [outcome.text for outcome in repetition.outcomes if outcome.verdict is not Verdict.TRUE]
        missing += [] if repetition.outcomes else ["nothing was compared with an objective"]
    return missing
