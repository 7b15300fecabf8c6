"""What `up` does for two sites: it checks the source, links the standby's nodes, and passes new secrets and addresses on."""

import logging
from collections.abc import Collection
from pathlib import Path

from topologies.converge.restart_order import is_copying
from topologies.converge.standby_roles import demote, is_or_becomes_standby, out_of_standby, send
from topologies.converge.wait_until_settled import COPY_SECONDS
from topologies.errors import CheckFailed, InvalidInput, ToolkitError, Unreachable
from topologies.health.observation import Observation, look, observe
from topologies.progress import Report
from topologies.servers.node_connections import Fleet
from topologies.spec.checks.standby import can_be_site
from topologies.spec.fields.stack import Spec
from topologies.stack.find_project import find_project
from topologies.stack.inventory import Access
from topologies.standby.compatibility import require_compatible, require_fits_server
from topologies.standby.record import REFUSALS
from topologies.standby.site import Site, answering, foreign_source, other_site
from topologies.standby.source import Source, read_source
from topologies.waiting import Wait, wait_until

LINK_SECONDS = 30.0
POLL_SECONDS = 0.5

log = logging.getLogger(__name__)


def require_source(stack: str, spec: Spec) -> None:
    """Before a new standby is created: raises ToolkitError unless its source fits, answers and has no other standby."""
    if spec.standby_of is None:
        return
    if spec.standby_of.stack == stack:
        raise InvalidInput(f"standby_of.stack is {stack}, which is this stack; give the standby another name")
    if spec.standby_of.is_managed_elsewhere:
        _require_fit(stack, spec, read_source(spec.standby_of, Path()), needs_all_nodes=bool(spec.standby_of.addresses))
        return
    source = Site(find_project(spec.standby_of.stack).stack(spec.standby_of.stack).access())
    _require_fit(stack, spec, Source.of(source.access))
    if named := source.inventory.declared.standby_of:
        if named.stack != stack:
            raise InvalidInput(f"stack {source.name} is linked to {named.stack}; remove its standby_of, and run `up` on it")
    elif (present := other_site(source.access, source.read(answering(observe(source.access))))) and present.name != stack:
        raise InvalidInput(f"stack {source.name} has the standby {present.name} already, and can have only one")


def _require_fit(stack: str, spec: Spec, source: Source, needs_all_nodes: bool = False) -> None:
    """Raises InvalidInput unless `stack` can log in to `source` and hold its data, and Unreachable without a primary there."""
    if source.inventory:
        require_compatible(stack, spec, source.inventory)
    primaries = source.primaries(needs_all_nodes)
    for primary in () if source.inventory else primaries.values():
        require_fits_server(stack, spec, source.name, primary, len(source.addresses))


def _successor(site: Site, observation: Observation) -> str | None:
    """The other site's name, if it was promoted by force while this one was away. Raises ToolkitError."""
    records = site.read(answering(observation))
    if any(record.was_forced for record in records.values()) or not (other := other_site(site.access, records)):
        return None
    primaries = [node.name for node in observe(other.access).nodes if node.is_primary]
    return other.name if any(record.was_forced for record in other.read(primaries).values()) else None


def step_down_if_replaced(fleet: Fleet, access: Access, report: Report) -> None:
    """Demote a site that returns after a forced promotion. Its writes are paused, so it could not converge as it is."""
    site, inventory = Site(access), access.inventory
    if not can_be_site(inventory.declared) or (observation := look(fleet, inventory)).is_standby:
        return
    try:
        successor = _successor(site, observation)
    except ToolkitError as error:  # `update_standby` warns the user
        log.info("whether another site has taken over is unknown: %s", error)
        return
    if successor is None:
        return

    def absent() -> str:
        return ", ".join(node.name for node in look(fleet, inventory).nodes if not node.reachable or node.loading)

    report(f"{successor} was promoted while {site.name} was away, so {site.name} keeps its data aside and follows it")
    wait_until(f"all nodes of {site.name}", absent, LINK_SECONDS, POLL_SECONDS, remedy="run the same command again")
    observation = look(fleet, inventory)
    site.forget(answering(observation), "state")
    demote(fleet, access, observation)


def place_nodes(fleet: Fleet, access: Access, observation: Observation, report: Report) -> None:
    """Link the nodes of a standby to the other site. At a promoted site, attach the nodes that missed the promotion."""
    site = Site(access)
    if is_or_becomes_standby(observation, site.inventory):
        _link(site, fleet, observation, report)
        return
    primary = next(node.name for node in observation.nodes if node.is_primary)
    late = [node.name for node in observation.nodes if node.is_standby]
    site.follower(late, "stop")
    send(fleet, access, [out_of_standby(site.inventory, name, primary, is_current=False) for name in late])
    report(f"{', '.join(late)} missed the promotion, and will follow {primary}")


def _link(site: Site, fleet: Fleet, observation: Observation, report: Report) -> None:
    names = answering(observation)
    records, new = site.read(names), [name for name in names if not observation.of(name).is_standby]
    if any(not observation.of(name).is_unplaced for name in new) or any(record.was_forced for record in records.values()):
        raise CheckFailed(
            f"stack {site.name} has no primary, and a promotion has not reached all its nodes; run that `promote` again"
        )
    try:
        other = other_site(site.access, records)
        if (source := Source.of(other.access) if other else foreign_source(site.access)) is None:
            raise Unreachable(f"stack {site.name} is a standby, but its source is not up, or no `standby_of` links the two")
        _require_fit(site.name, site.inventory.declared, source)
    except Unreachable as error:
        if new:
            raise
        site.follower(names, "start")
        report(f"the standby keeps its data and waits: {error}")
        return
    site.write_link(names, source)
    if other:
        there = answering(observe(other.access))
        other.write_link(there, Source.of(site.access))
        other.forget(there, "forced", "fence")
    demote(fleet, site.access, observation)
    accepted = [name for name in names if records[name].has_refused_data and site.inventory.declared.change.accept_loss]
    site.mark(accepted, "accept")
    site.follower(names, "start")
    await_links(site, fleet, names, source.name, report, accepted)


def await_links(
    site: Site, fleet: Fleet, names: Collection[str], source: str, report: Report, accepted: Collection[str] = ()
) -> None:
    """Wait until nodes have the data of the other site. Raises CheckFailed when one refuses it, or cannot reach it."""
    what = f"stack {site.name} to follow {source}"
    quiet, whole = Wait(what, LINK_SECONDS, POLL_SECONDS), Wait(what, COPY_SECONDS)
    while True:
        observation = look(fleet, site.inventory)
        if not (waiting := [name for name in names if not observation.of(name).follows_other_site]):
            report(f"stack {site.name} is the standby of {source}")
            return
        if is_copying(observation) or any(node.info.persistence.save_in_progress for node in observation.nodes if node.info):
            quiet.restart()
        for name, record in site.read(waiting).items():
            if record.decision == "older" and name not in accepted:
                reason, remedy = REFUSALS[record.decision]
                raise CheckFailed(f"{name} of {site.name} keeps its data, because {reason}; {remedy.format(stack=site.name)}")
        if not (whole.left and quiet.pause(", ".join(waiting))):
            site.follower(waiting, "probe")
            raise CheckFailed(f"timed out waiting for {what}; it keeps trying, see `redis-topologies status --stack {site.name}`")


def update_standby(access: Access, observation: Observation, report: Report) -> None:
    """Give the standby of a stack its current addresses, CA and password. A standby that is away does not fail the update."""
    spec = access.inventory.declared
    if observation.is_standby or not can_be_site(spec):
        return
    site, names = Site(access), answering(observation)
    try:
        records = site.read(names)
    except ToolkitError as error:
        report(f"warning: if this stack has a standby, run `up` on that too: {error}")
        return
    known = next((record.other_site for record in records.values() if record.other_site), None)
    if spec.standby_of and known is None:
        raise CheckFailed(
            f"stack {site.name} has data of its own, so it does not become a standby. Remove standby_of, or delete that data "
            f"first: `redis-topologies down --stack {site.name} --data delete`"
        )
    try:
        if (other := other_site(access, records)) is None:
            if known and not spec.standby_of:  # the user has separated the sites
                site.forget(names, "fence")
            return
        site.write_link(names, Source.of(other.access))
        there = observe(other.access)
        other.write_link(answering(there), Source.of(access))
        if silent := [node.problem for node in there.nodes if node.problem]:
            raise Unreachable(silent[0])
        require_compatible(other.name, other.inventory.declared, site.inventory)
    except ToolkitError as error:
        report(f"warning: the other site needs `redis-topologies up --stack {known}`: {error}")


def has_outdated_link(access: Access) -> bool:
    """Whether a standby lacks the other site's current addresses, CA or password, or a replaced site must become a standby."""
    if not can_be_site(access.inventory.declared):
        return False
    observation = observe(access)
    try:
        if not observation.is_standby:
            return _successor(Site(access), observation) is not None
        records = Site(access).read(answering(observation))
        other = other_site(access, records)
        source = Source.of(other.access) if other else foreign_source(access)
    except ToolkitError:  # the convergence of a standby reports it; a source does not depend on its standby
        return observation.is_standby
    return source is None or any(record.link_digest != source.digest for record in records.values())
