"""Did a read return a value that nobody wrote, or whose write certainly failed?"""

from itertools import islice

from topologies.drills.judge.checker import HistoryQuality
from topologies.drills.judge.lost_writes import WriteLedger
from topologies.drills.judge.verdict import EXAMPLES, Check, Verdict
from topologies.util.plural import plural


def check_phantom_values(ledger: WriteLedger, quality: HistoryQuality) -> Check:
    """Judges the final read and the reads during the drill."""
    counts = ledger.counts
    certain = counts.refused_but_present + counts.never_attempted_but_present + counts.read_but_refused + counts.wrong_content
    doubtful = counts.unrecorded_but_present + counts.read_but_never_attempted
    figures = {
        "refused_but_present": counts.refused_but_present + counts.read_but_refused,
        "never_attempted_but_present": counts.never_attempted_but_present + counts.read_but_never_attempted,
        "attempt_not_recorded": counts.unrecorded_but_present,
        "wrong_content": counts.wrong_content,
    }
    details = tuple(f"lane {lane} value {value}: {what}" for lane, value, what in islice(ledger.phantoms(), EXAMPLES))
    if quality.is_complete:
        certain, doubtful = certain + doubtful, 0
    if certain:
        return Check("phantom", Verdict.FALSE, f"{plural(certain, 'value')} should not be there", figures, details)
    if doubtful:
        reason = f"{plural(doubtful, 'value')} may belong to writes that the incomplete history does not show"
        return Check("phantom", Verdict.UNKNOWN, reason, figures, details)
    read = counts.kept + counts.unknown_kept
    if not read:
        return Check("phantom", Verdict.UNKNOWN, "nothing was read, so nothing is proven", figures)
    return Check("phantom", Verdict.TRUE, f"each of {plural(read, 'value')} read was written", figures)
