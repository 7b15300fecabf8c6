"""Gathers the facts about the other site of a standby pair."""

from collections.abc import Mapping
from dataclasses import replace

from topologies.errors import ToolkitError, Unreachable
from topologies.health.diagnosing.replication_problems import standby_link_problems
from topologies.health.observing.facts import Facts, OtherSite
from topologies.health.observing.observation import Observation, observe_stack
from topologies.operations.standby.record import Record
from topologies.operations.standby.site import Site, answering, foreign_source, other_site
from topologies.operations.standby.source import Source
from topologies.operations.standby.two_primaries import TwoPrimaries, claim_of
from topologies.stack.inventory import Access


def add_other_site(facts: Facts, access: Access) -> Facts:
    """A standby that follows its source need not ask it."""
    here = facts.observation
    try:
        records = Site(access).read(answering(here))
        if here.is_standby:
            facts = replace(facts, standby_decisions={name: record.decision for name, record in records.items()})
            if not any(standby_link_problems(here)):
                return facts
        elif source := foreign_source(access):
            return _add_former_source(facts, source) if _has_primary(here) else facts
        other = other_site(access, records)
        return replace(facts, other_site=_read(other, here, records)) if other else facts
    except ToolkitError as error:
        return replace(facts, notes=(*facts.notes, f"whether another site follows is unknown: {error!s}"))


def _read(other: Site, here: Observation, records: Mapping[str, Record]) -> OtherSite:
    there, latest = observe_stack(other.access), None
    may_be_outdated = _has_primary(there) and (_has_primary(here) or not here.is_standby)
    if may_be_outdated or all(map(_is_whole_standby, (here, there))):
        theirs = other.read(answering(there))
        latest = TwoPrimaries(here.stack, other.name, claim_of(records, other.name), claim_of(theirs, here.stack)).latest
    return OtherSite(other.name, _has_primary(there), there, latest)


def _add_former_source(facts: Facts, source: Source) -> Facts:
    try:
        source.primaries()
    except Unreachable:
        return replace(facts, notes=(*facts.notes, f"{source.name} is away; if it stays down, remove standby_of"))
    return replace(facts, other_site=OtherSite(source.name, has_primary=True, latest=facts.stack))


def _has_primary(site: Observation) -> bool:
    return any(node.is_primary for node in site.nodes)


def _is_whole_standby(site: Observation) -> bool:
    return all(node.reachable and (node.sentinel or node.is_standby) for node in site.nodes)
