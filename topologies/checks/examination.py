"""Gathers all facts about a stack for `status`, `ls` and `verify`: also kept files, backups, monitoring and the other site.

`repair` leaves out all but the other site, because it must not wait for a person's decision about the rest.
"""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from topologies.docker.volumes.kept_files import list_kept_files
from topologies.errors import ToolkitError
from topologies.health.diagnosing.problem_types import UnassignedSlots
from topologies.health.diagnosing.problems import find_problems
from topologies.health.gather import gather_node_facts
from topologies.health.observing.backups import has_backup_home
from topologies.health.observing.drill_marks import find_drill_marks
from topologies.health.observing.facts import Facts
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.slots import cluster_slots
from topologies.health.observing.unmerged_writes import new_links
from topologies.operations.reshard.journal import Journal
from topologies.servers.hidden_keys import count_all_keys
from topologies.servers.node_connections import Fleet
from topologies.spec.checks.standby import can_be_site
from topologies.stack.inventory import Access, Inventory
lazy from topologies.backup.agent.health import BackupHealth
lazy from topologies.backup.agent.notes import look_at_backups
lazy from topologies.monitoring.stack_facts import add_monitoring
lazy from topologies.operations.standby.other_site import add_other_site


def gather_site_facts(fleet: Fleet, access: Access, observation: Observation) -> Facts:
    """Gather the facts of this site and of the other one. Without those, a diagnosis would miss the copy that it may have."""
    facts = _with_slot_keys(access, gather_node_facts(fleet, access, observation))
    if not can_be_site(access.inventory.declared):
        return facts
    return add_other_site(facts, access)


def _with_slot_keys(access: Access, facts: Facts) -> Facts:
    """If slots have lost their owner, count keys as `repair` does. It can give these slots only to a node with their keys."""
    problems = find_problems(facts.observation, facts.inventory)
    if not any(isinstance(problem, UnassignedSlots) and problem.lost_with for problem in problems):
        return facts
    slots: set[int] = set()
    try:
        for name in cluster_slots(facts.observation, facts.inventory).primaries:
            slots.update(slot for slot, count in count_all_keys(access, name).items() if count)
    except ToolkitError as error:
        return replace(facts, notes=(*facts.notes, f"it is unknown whether a node has keys of the unowned slots: {error!s}"))
    return replace(facts, slots_with_keys=frozenset(slots))


def _with_stopped_move(fleet: Fleet, facts: Facts) -> Facts:
    """Read the journal of a whole cluster. In any other, the move could not go on, or its open slots are a problem already."""
    if facts.inventory.topology != "cluster" or find_problems(facts.observation, facts.inventory):
        return facts
    journal = Journal(fleet, facts.inventory)
    journal.start_at(facts.observation)
    try:
        move = journal.stopped_move()
    except ToolkitError as error:
        return replace(facts, notes=(*facts.notes, f"it is unknown whether a slot migration has stopped: {error!s}"))
    return replace(facts, stopped_move=f"a slot migration ({move.goal}), begun at {move.since}, has stopped") if move else facts


def gather_all_facts(fleet: Fleet, access: Access, observation: Observation) -> Facts:
    """Gather the facts of both sites, and those of slot migrations, kept files, drills, backups and monitoring."""
    inventory, declared = access.inventory, access.inventory.declared
    with ThreadPoolExecutor(3) as pool:
        of_backups = pool.submit(_backup_health, inventory)
        drills = pool.submit(find_drill_marks, inventory)
        answering = [node.name for node in observation.answering]
        kept = pool.submit(list_kept_files, inventory, answering, new_links(fleet, observation))
        facts = _with_stopped_move(fleet, gather_site_facts(fleet, access, observation))
    facts = replace(facts, kept=kept.result().folders, notes=(*facts.notes, *kept.result().warnings))
    facts = replace(facts, abandoned_drills=drills.result().abandoned, notes=(*facts.notes, *drills.result().notes))
    if backups := of_backups.result():
        facts = replace(facts, backups=backups.problems, backup_summary=backups.summary, notes=(*facts.notes, *backups.hints))
    if declared.monitoring is not None:
        facts = add_monitoring(facts)
    return facts


def _backup_health(inventory: Inventory) -> BackupHealth | None:
    """None for a stack that has never had a backup, which saves a slow import."""
    if inventory.declared.backup.needs_agent or has_backup_home(inventory.stack):
        return look_at_backups(inventory)
    return None


def examine_stack(access: Access) -> Facts:
    """Connect to a stack, observe it, and gather all facts about it."""
    with Fleet(access) as fleet:
        return gather_all_facts(fleet, access, observe_fleet(fleet, access.inventory))
