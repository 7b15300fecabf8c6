"""Backups"""

from topologies.backup.agent.notes import agent_problem
from topologies.stack.inventory import Inventory


def test_the_backup_agent_works(inventory: Inventory) -> None:
    problem = agent_problem(inventory)
    assert not problem, problem
