"""What `status` says about the other site: why a standby does not follow it, and whether both have a primary."""

from dataclasses import replace

from topologies.errors import ToolkitError, Unreachable
from topologies.health.lost_shards import KIND as LOST_DATA
from topologies.health.observation import Observation, observe
from topologies.health.problem_types import UP, PlainProblem, Problem, with_remedy
from topologies.health.standby_problems import REMEDY, STANDBY_LINK, link_problems, link_summary
from topologies.health.verdict import StackVerdict
from topologies.next_steps import Remedy, advised
from topologies.stack.inventory import Access
from topologies.standby.record import REFUSALS, Record
from topologies.standby.site import Site, answering, foreign_source, other_site
from topologies.standby.source import Source
from topologies.standby.two_primaries import TwoPrimaries, claim_of, compare_sites

BOTH_SITES = "both_sites_writable"
"""A kind of problem; part of the `--json` output."""


def with_other_site(judged: StackVerdict, access: Access, observation: Observation) -> StackVerdict:
    """Add the other site's state to a verdict. A problem of the standby is only a warning for its source."""
    has_primary = any(node.is_primary for node in observation.nodes)
    try:
        records = Site(access).read(answering(observation))
        if observation.is_standby:
            judged = _with_refusals(judged, records)
            return _with_missing_primary(judged, access, observation, records)
        if source := foreign_source(access):
            return _with_former_source(judged, source) if has_primary else judged
        if (other := other_site(access, records)) is None:
            return judged
        there = observe(other.access)
        if has_primary and (both := compare_sites(observation.stack, records, other, there)):
            return _with_two_primaries(judged, both.text, advised(*both.advice))
    except ToolkitError as error:
        return replace(judged, warnings=(*judged.warnings, f"whether another site follows is unknown: {error}"))
    return _with_standby(judged, there)


def _with_missing_primary(
    judged: StackVerdict, access: Access, observation: Observation, records: dict[str, Record]
) -> StackVerdict:
    """If the other site has no primary, say so, because no `up` of the standby can bring its link back. Raises ToolkitError."""
    if not any(link_problems(observation)) or (other := other_site(access, records)) is None:
        return judged
    there, stack, promoted = observe(other.access), observation.stack, None
    if any(node.is_primary for node in there.nodes):
        return judged
    if _is_whole_standby(observation) and _is_whole_standby(there):
        theirs = other.read(answering(there))
        promoted = TwoPrimaries(stack, other.name, claim_of(records, other.name), claim_of(theirs, stack)).latest
    cause = missing_primary(observation, there, promoted)
    advised = (with_remedy(one, cause.remedy) if one.remedy == REMEDY else one for one in judged.problems)
    return replace(judged, problems=(cause, *advised))


def missing_primary(standby: Observation, there: Observation, promoted: str | None) -> Problem:
    """Say why a standby has nobody to follow. If both sites are standbys, `promoted` is the one that was promoted last. Pure."""
    if promoted:
        text = f"neither site takes writes, because the promotion of {promoted} has not ended"
        remedy = f"redis-topologies promote --stack {promoted}"
    else:
        text = f"the other site {there.stack} has no primary that answers"
        remedy = (
            f"{UP.format(stack=there.stack)}; if that site or its data is lost: "
            f"{Remedy.PROMOTE_WITH_LOSS(standby.stack).command()}"
        )
    return PlainProblem(STANDBY_LINK, tuple(answering(standby)), text, remedy=remedy)


def _is_whole_standby(site: Observation) -> bool:
    return all(node.reachable and (node.sentinel or node.is_standby) for node in site.nodes)


def _may_have_data(site: Observation) -> bool:
    return any(node.keys or node.is_primary or node.loading or not node.reachable for node in site.nodes)


def copy_elsewhere(loss: Problem, there: Observation) -> Problem:
    """Describe a site that has lost its volumes, while the other site has the data or may have it. Pure."""
    if any(node.is_primary for node in there.nodes):
        found, remedy = "takes the writes", UP
    elif any(node.keys for node in there.nodes):
        found, remedy = (
            "has a copy",
            f"to go on with that copy and give up any later writes: {Remedy.PROMOTE_WITH_LOSS(there.stack).command()}",
        )
    else:
        found, remedy = "may have a copy, but does not answer", UP.format(stack=there.stack)
    text = f"the volumes of {', '.join(loss.nodes)} are gone or empty; the other site {there.stack} {found}"
    return PlainProblem(LOST_DATA, loss.nodes, text, loss.state, remedy)


def _with_standby(judged: StackVerdict, there: Observation) -> StackVerdict:
    if loss := next((problem for problem in judged.problems if problem.kind == LOST_DATA), None):
        return replace(judged, problems=(copy_elsewhere(loss, there),)) if _may_have_data(there) else judged
    if there.is_standby and not any(link_problems(there)):
        return replace(judged, summary=f"{judged.summary}; {there.stack} is its {link_summary(there)}")
    warning = f"{there.stack} does not follow this stack; see `redis-topologies status --stack {there.stack}`"
    return replace(judged, warnings=(*judged.warnings, warning))


def _with_former_source(judged: StackVerdict, source: Source) -> StackVerdict:
    try:
        source.primaries()
    except Unreachable:
        return replace(judged, warnings=(*judged.warnings, f"{source.name} is away; if it stays down, remove standby_of"))
    text = f"both sites have a primary, and {source.name} is the outdated one"
    return _with_two_primaries(judged, text, f"on its own machine: `redis-topologies down --stack {source.name}`")


def _with_two_primaries(judged: StackVerdict, text: str, remedy: str) -> StackVerdict:
    return replace(judged, problems=(PlainProblem(BOTH_SITES, (), text, remedy=remedy), *judged.problems))


def _with_refusals(judged: StackVerdict, records: dict[str, Record]) -> StackVerdict:
    refusals = {name: REFUSALS[record.decision] for name, record in records.items() if record.decision in REFUSALS}
    others = [problem for problem in judged.problems if problem.kind != STANDBY_LINK or problem.nodes[0] not in refusals]
    explained = [
        PlainProblem(STANDBY_LINK, (name,), f"{name} keeps its data and follows nobody, because {reason}", remedy=remedy)
        for name, (reason, remedy) in refusals.items()
    ]
    return replace(judged, problems=(*others, *explained))
