"""Gathers all facts about a stack for `status`, `ls` and `verify`: also kept files, backups, monitoring and the other site.

`up`, `repair` and the drills use `health/gather.py` alone, because they must not wait for a person's decision about these.
"""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from topologies.health.facts import Facts
from topologies.health.gather import gather
from topologies.health.observation import Observation, look
from topologies.hosts.kept_files import list_kept_files
from topologies.servers.node_connections import Fleet
from topologies.spec.checks.standby import can_be_site
from topologies.stack.inventory import Access


def examine(fleet: Fleet, access: Access, observation: Observation) -> Facts:
    inventory, declared = access.inventory, access.inventory.declared
    with ThreadPoolExecutor(1) as pool:
        kept = pool.submit(list_kept_files, inventory, [node.name for node in observation.answering])
        facts = gather(fleet, access, observation)
    facts = replace(facts, kept=kept.result().folders, notes=(*facts.notes, *kept.result().warnings))
    # These imports are slow, and not every stack needs them.
    if can_be_site(declared):
        from topologies.standby.other_site import add_other_site  # noqa: PLC0415

        facts = add_other_site(facts, access)
    if declared.backup.needs_agent:
        from topologies.backup.agent.notes import look_at_backups  # noqa: PLC0415

        if backups := look_at_backups(inventory):
            facts = replace(facts, backups=backups.problems, backup_summary=backups.summary, notes=(*facts.notes, *backups.hints))
    if declared.monitoring is not None:
        from topologies.monitoring.stack_facts import add_monitoring  # noqa: PLC0415

        facts = add_monitoring(facts)
    return facts


def examine_now(access: Access) -> Facts:
    """Run `examine` on new connections."""
    with Fleet(access) as fleet:
        return examine(fleet, access, look(fleet, access.inventory))
