"""What `up` does for two sites: it checks the source, links the standby's nodes, and passes new secrets and addresses on."""

import logging
from collections.abc import Collection
from pathlib import Path

from topologies.docker.containers.node_containers import DATA, Containers
from topologies.errors import CheckFailed, InvalidInput, ToolkitError, Unreachable
from topologies.health.diagnosing.site_causes import refusal_to_follow
from topologies.health.observing.data_work import DataWork
from topologies.health.observing.observation import PLACEHOLDER, Observation, observe_fleet, observe_stack
from topologies.operations.converge.replication import decide_replication
from topologies.operations.converge.silent_nodes import SilentNodes
from topologies.operations.converge.standby_roles import demote, is_blank, out_of_standby, send
from topologies.operations.standby.compatibility import require_compatible, require_fits_server, require_same_encoding
from topologies.operations.standby.record import recorded_site
from topologies.operations.standby.site import Site, answering, foreign_source, other_site
from topologies.operations.standby.source import Source, read_source
from topologies.operations.standby.two_primaries import TwoPrimaries, claim_of, compare_sites
from topologies.remedies import Remedy, advised
from topologies.servers.node_connections import Fleet
from topologies.spec.checks.standby import can_be_site
from topologies.spec.fields.stack import Spec
from topologies.stack.find_project import find_project
from topologies.stack.inventory import Access, Inventory
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import Deadline, wait_until

LINK_SECONDS = 30.0
POLL_SECONDS = 0.5
FOLLOW_NOBODY = f"echo 'replicaof {PLACEHOLDER[0]} {PLACEHOLDER[1]}' >> {DATA}/server.conf"

log = logging.getLogger(__name__)


def require_source(stack: str, spec: Spec) -> None:
    """Before a new standby is created: raises ToolkitError unless its source fits, answers and has no other standby."""
    if spec.standby_of is None:
        return
    if spec.standby_of.stack == stack:
        raise InvalidInput(f"standby_of.stack is {stack}, which is this stack; give the standby another name")
    if spec.standby_of.is_managed_elsewhere:
        _require_new_fit(stack, spec, read_source(spec.standby_of, Path()), needs_all_nodes=bool(spec.standby_of.addresses))
        return
    source = Site(find_project(spec.standby_of.stack).stack(spec.standby_of.stack).access())
    _require_new_fit(stack, spec, Source.of(source.access))
    if named := source.inventory.declared.standby_of:
        if named.stack != stack:
            unlink = Remedy.UP(source.name, first="remove its standby_of")
            raise InvalidInput(advised(f"stack {source.name} is linked to {named.stack}", unlink))
    elif (present := other_site(source.access, source.read(answering(observe_stack(source.access))))) and present.name != stack:
        raise InvalidInput(f"stack {source.name} has the standby {present.name} already, and can have only one")


def _require_new_fit(stack: str, spec: Spec, source: Source, needs_all_nodes: bool = False) -> None:
    """Like `_require_fit`, and with the same encoding of values. Only an upgrade, which tries the data first, may change that."""
    _require_fit(stack, spec, source, needs_all_nodes)
    for primary in source.primaries(needs_all_nodes).values():
        require_same_encoding(stack, spec, (primary.engine, primary.version))


def _require_fit(stack: str, spec: Spec, source: Source, needs_all_nodes: bool = False) -> None:
    """Raises InvalidInput unless `stack` can log in to `source` and hold its data, and Unreachable without a primary there."""
    if source.inventory:
        require_compatible(stack, spec, source.inventory)
    primaries = source.primaries(needs_all_nodes)
    for primary in () if source.inventory else primaries.values():
        require_fits_server(stack, spec, source.name, primary, len(source.addresses))


def _two_primaries(site: Site, observation: Observation) -> TwoPrimaries | None:
    """The claims of both sites, if the other site has a primary. Raises ToolkitError."""
    records = site.read(answering(observation))
    other = other_site(site.access, records)
    return compare_sites(site.name, records, other, observe_stack(other.access)) if other else None


def _replacement(site: Site, observation: Observation) -> TwoPrimaries | None:
    """Like `_two_primaries`, but only if the other site was promoted after this one."""
    both = _two_primaries(site, observation)
    return both if both and both.outdated == site.name else None


def step_down_if_replaced(fleet: Fleet, access: Access, report: Report) -> None:
    """Demote a site that returns after a forced promotion. Its writes are paused, so it could not converge as it is.

    Raises CheckFailed for an outdated site that nothing has paused, because applications may have written to it.
    """
    site, inventory = Site(access), access.inventory
    if not can_be_site(inventory.declared) or (observation := observe_fleet(fleet, inventory)).is_standby:
        return
    if answering(observation) and is_blank(observation):
        return  # see `assign_site_roles`
    try:
        if _replacement(site, observation) is None:
            return
    except ToolkitError as error:  # `update_standby` warns the user
        log.info("whether another site has taken over is unknown: %s", error)
        return
    _await_all_nodes(fleet, inventory, report)
    observation = observe_fleet(fleet, inventory)
    if is_blank(observation) or (both := _replacement(site, observation)) is None:  # a late node may have a later record
        return
    if not both.other_claim.was_forced and _keys(observation):
        raise CheckFailed(both.message)
    report(f"{both.other} was promoted while {site.name} was away, so {site.name} keeps its data aside and follows it")
    other = other_site(access, site.read(answering(observation)))
    give_way(site, answering(observation), has_other_data=other is not None and _keys(observe_stack(other.access)) > 0)
    demote(fleet, access, observation)


def _await_all_nodes(fleet: Fleet, inventory: Inventory, report: Report) -> None:
    """Wait until all nodes of a replaced site answer. Raises CheckFailed when one cannot start, or the time is over.

    A former primary may be waiting for a successor, which sentinels cannot promote while the site is paused. It is restarted as
    a replica of nobody, from which no node can copy, so that each keeps its data.
    """
    containers, silent_nodes = Containers(inventory), SilentNodes(inventory, report)
    restarted: list[str] = []

    def absent() -> str:
        observation = observe_fleet(fleet, inventory)
        if failed := silent_nodes.check(observation, ignored=restarted):
            others = (node for node in inventory.data_nodes if node.name not in restarted)
            if (waiting := next(filter(containers.waits_for_a_person, others), None)) is None:
                raise CheckFailed(f"stack {inventory.stack} is not complete: ", failed)
            report(f"{waiting.name} waits for a successor, but the other site has taken over: it starts as a replica")
            containers.run(waiting, FOLLOW_NOBODY)
            containers.restart(waiting)
            restarted.append(waiting.name)
        return ", ".join(node.name for node in observation.nodes if not node.reachable or node.loading)

    remedy = Remedy.UP(inventory.stack)
    wait_until(f"all nodes of {inventory.stack}", absent, LINK_SECONDS, POLL_SECONDS, remedy=remedy)


def give_way(site: Site, names: Collection[str], has_other_data: bool) -> None:
    """Prepare the outdated one of two primaries to follow the other site, however many keys each has, unless that is empty."""
    site.forget(names, "state", "forced", "fence")
    if has_other_data:
        site.accept_other_data(names)


def _keys(observation: Observation) -> int:
    return max((node.keys for node in observation.nodes), default=0)


def assign_site_roles(fleet: Fleet, access: Access, observation: Observation, report: Report) -> None:
    """Link a standby to the other site, give a blank stack its role, or attach the nodes that have missed a promotion."""
    site = Site(access)
    if observation.is_standby or (is_blank(observation) and site.inventory.declared.standby_of):
        _link(site, fleet, observation, report)
    elif is_blank(observation):
        _place_blank_source(site, fleet, observation, report)
    else:
        _attach_late_nodes(site, fleet, observation, report)


def _place_blank_source(site: Site, fleet: Fleet, observation: Observation, report: Report) -> None:
    """Follow a standby that was promoted. Otherwise get a primary, unless the standby may have the only copy of the data."""
    if other := other_site(site.access, {}):
        there = observe_stack(other.access)
        if any(node.is_primary for node in there.nodes):
            report(f"{site.name} has no data and {other.name} takes the writes, so {site.name} follows it")
            _link(site, fleet, observation, report)
            return
        if not (site.inventory.declared.change.accept_loss or observation.closed_nodes):  # closed nodes wait for a restore
            require_no_copy(site.name, there, [node.name for node in other.inventory.data_nodes])
    actions = decide_replication(observation, site.inventory).actions
    send(fleet, site.access, actions)
    for text in filter(None, (action.text for action in actions)):
        report(text)


def require_no_copy(stack: str, standby: Observation, data_nodes: Collection[str]) -> None:
    """Raises ToolkitError unless the standby of a blank stack is known to be empty too. Pure."""
    refused = f"stack {stack} has no data, and takes no writes because its standby {standby.stack}"
    start_empty = Remedy.UP_WITH_LOSS(stack, when="to start empty instead", gives_up="that copy")
    if keys := _keys(standby):
        raise CheckFailed(
            f"{refused} has {plural(keys, 'key')}",
            Remedy.PROMOTE_WITH_LOSS(
                standby.stack, when="to go on with them", gives_up="any later writes", then="run `up` again"
            ),
            start_empty,
        )
    if silent := [node for node in map(standby.of, data_nodes) if not node.reachable or node.loading]:
        raise Unreachable(
            f"{refused} may have it: {silent[0].problem or f'{silent[0].name} is loading'}",
            Remedy.UP(standby.stack, when="to bring that site back", then="`up` of this stack again"),
            start_empty,
        )


def _attach_late_nodes(site: Site, fleet: Fleet, observation: Observation, report: Report) -> None:
    primary = next(node.name for node in observation.nodes if node.is_primary)
    late = [node.name for node in observation.nodes if node.is_standby]
    site.follower(late, "stop")
    send(fleet, site.access, [out_of_standby(site.inventory, name, primary, is_current=False) for name in late])
    report(f"{', '.join(late)} missed the promotion, and will follow {primary}")


def _link(site: Site, fleet: Fleet, observation: Observation, report: Report) -> None:
    names = answering(observation)
    records, new = site.read(names), [name for name in names if not observation.of(name).is_standby]
    was_forced = any(record.was_forced for record in records.values())
    if was_forced or any(not observation.of(name).is_unplaced for name in new):
        successor = recorded_site(records) or site.name
        again = Remedy.PROMOTE_WITH_LOSS(site.name) if was_forced else Remedy.PROMOTE(successor)
        raise CheckFailed(f"stack {site.name} has no primary, and a promotion has not reached all its nodes", again)
    try:
        other = other_site(site.access, records)
        if (source := Source.of(other.access) if other else foreign_source(site.access)) is None:
            raise Unreachable(f"stack {site.name} is a standby, but its source is not up, or no `standby_of` links the two")
        _require_fit(site.name, site.inventory.declared, source)
    except Unreachable as error:
        if new:
            raise
        site.follower(names, "start")
        report(f"the standby keeps its data and waits: {error!s}")
        return
    site.write_link(names, source)
    if other:
        there = answering(observe_stack(other.access))
        other.write_link(there, Source.of(site.access))
        other.forget(there, "forced", "fence")
    demote(fleet, site.access, observation)
    accepted = [name for name in names if records[name].has_refused_data and site.inventory.declared.change.accept_loss]
    site.accept_other_data(accepted)
    site.follower(names, "start")
    await_links(site, fleet, names, source.name, report, accepted)


def await_links(
    site: Site, fleet: Fleet, names: Collection[str], source: str, report: Report, accepted: Collection[str] = ()
) -> None:
    """Wait until nodes have the data of the other site. Raises CheckFailed when one refuses it, or cannot reach it."""
    what = f"stack {site.name} to follow {source}"
    quiet = Deadline(what, LINK_SECONDS, POLL_SECONDS)
    work = DataWork(report, awaits_snapshots=True)
    while True:
        observation = observe_fleet(fleet, site.inventory)
        if not (waiting := [name for name in names if not observation.of(name).follows_other_site]):
            report(f"stack {site.name} is the standby of {source}")
            return
        if work.advances(observation):
            quiet.restart()
        for name, record in site.read(waiting).items():
            if record.decision == "older" and name not in accepted:
                raise CheckFailed(f"in stack {site.name}, ", refusal_to_follow(record.decision, name, site.name) or "")
        if not quiet.pause(", ".join(waiting)):
            site.follower(waiting, "probe")
            raise CheckFailed(f"timed out waiting for {what}; it keeps trying", Remedy.STATUS(site.name))


def update_standby(access: Access, observation: Observation, report: Report) -> None:
    """Give the standby of a stack its current addresses, CA and password. A standby that is away does not fail the update."""
    spec = access.inventory.declared
    if observation.is_standby or not can_be_site(spec):
        return
    site, names = Site(access), answering(observation)
    try:
        records = site.read(names)
    except ToolkitError as error:
        report(f"warning: if this stack has a standby, run `up` on that too: {error!s}")
        return
    known = recorded_site(records)
    if spec.standby_of and known != spec.standby_of.stack:
        raise CheckFailed(
            f"stack {site.name} has data of its own, so it does not become a standby. Remove standby_of",
            Remedy.DELETE_DATA(site.name, when="to make it one", gives_up="that data"),
        )
    if known is None:
        return
    try:
        if (other := other_site(access, records)) is None:
            if not spec.standby_of:  # the user has separated the sites
                site.forget(names, "fence")
            return
        site.write_link(names, Source.of(other.access))
        promoted_at = claim_of(records, other.name).promoted_at
        site.record_promotion([name for name in names if records[name].promoted_at < promoted_at], promoted_at)  # new nodes
        there = observe_stack(other.access)
        if both := compare_sites(site.name, records, other, there):
            report(f"warning: {both.message!s}")
            return
        other.write_link(answering(there), Source.of(access))
        if silent := [node.problem for node in there.nodes if node.problem]:
            raise Unreachable(silent[0])
        require_compatible(other.name, other.inventory.declared, site.inventory)
    except ToolkitError as error:
        report(f"warning: the other site needs `{Remedy.UP(known).command()}`: {error!s}")


def await_standby_after_restore(access: Access, report: Report) -> None:
    """Wait until the standby of a stack has the restored data. If it does not follow, warn and say why."""
    if not can_be_site(access.inventory.declared):
        return
    try:
        other = other_site(access, Site(access).read(answering(observe_stack(access))))
        if other is None:
            return
        report(f"waiting for the standby {other.name}, which keeps its data aside before it follows")
        with Fleet(other.access) as fleet:
            await_links(other, fleet, [node.name for node in other.inventory.data_nodes], access.inventory.stack, report)
        report(f"`{Remedy.LIST_KEPT(other.name).command()}` shows the data from before the restore")
    except ToolkitError as error:
        report(f"warning: the backup is restored, but the standby does not follow: {error!s}")


def has_outdated_link(access: Access) -> bool:
    """Whether a standby lacks the other site's current addresses, CA or password, or both sites have a primary."""
    if not can_be_site(access.inventory.declared):
        return False
    observation = observe_stack(access)
    try:
        if not observation.is_standby:
            return _two_primaries(Site(access), observation) is not None
        records = Site(access).read(answering(observation))
        other = other_site(access, records)
        source = Source.of(other.access) if other else foreign_source(access)
    except ToolkitError:  # the convergence of a standby reports it; a source does not depend on its standby
        return observation.is_standby
    return source is None or any(record.link_digest != source.digest for record in records.values())
