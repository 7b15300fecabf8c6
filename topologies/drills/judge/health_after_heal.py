"""Did the stack become healthy again after the heal, as `status` sees it?"""

from topologies.drills.events import Fault, Record
from topologies.drills.judge.checker import SinglePassChecker
from topologies.drills.judge.verdict import Check, Verdict


class HealthAfterHeal(SinglePassChecker):
    """Clients do not notice every problem, for example a replica that is closed to them."""

    def __init__(self) -> None:
        self._problem: str | None = None

    def add(self, record: Record) -> None:
        if isinstance(record, Fault) and record.stage == "unhealthy":
            self._problem = record.text

    def check(self) -> Check | None:
        """None unless the drill waited in vain."""
        return None if self._problem is None else Check("health", Verdict.FALSE, self._problem)
