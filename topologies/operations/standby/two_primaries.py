"""Which of two sites that both have a primary was promoted last, and how a person ends that state."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from topologies.health.diagnosing.site_causes import both_writable
from topologies.health.observing.observation import Observation
from topologies.operations.standby.record import Record
from topologies.operations.standby.site import Site, answering
from topologies.remedies import Message


class Claim(NamedTuple):
    """A site's claim to take the writes; the greater one wins.

    Release 0.4 recorded no time. Then a forced promotion wins, and a site that knows the other one wins over a rebuilt site.
    """

    promoted_at: int
    was_forced: bool
    is_linked: bool


def claim_of(records: Mapping[str, Record], other: str) -> Claim:
    """What the nodes of a site have recorded about its promotions over the site `other`."""
    known = [record for record in records.values() if record.other_site == other]
    promoted_at = max((record.promoted_at for record in known), default=0)
    return Claim(promoted_at, any(record.was_forced for record in known), bool(known))


@dataclass(frozen=True)
class TwoPrimaries:
    """The claims of `stack` and of the `other` site."""

    stack: str
    other: str
    own_claim: Claim
    other_claim: Claim

    @property
    def latest(self) -> str | None:
        """The site that was promoted last; None if that is unknown."""
        if self.own_claim == self.other_claim:
            return None
        return self.stack if self.own_claim > self.other_claim else self.other

    @property
    def outdated(self) -> str | None:
        return self.latest and (self.other if self.latest == self.stack else self.stack)

    @property
    def message(self) -> Message:
        return both_writable(self.stack, self.other, self.latest)


def compare_sites(stack: str, records: Mapping[str, Record], other: Site, there: Observation) -> TwoPrimaries | None:
    """Compare the `records` of `stack` with those of the other site; None if that site has no primary."""
    if not any(node.is_primary for node in there.nodes):
        return None
    return TwoPrimaries(stack, other.name, claim_of(records, other.name), claim_of(other.read(answering(there)), stack))
