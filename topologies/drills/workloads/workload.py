"""What a workload consists of: a player, which simulates an application, and a judge, which says what users noticed."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from topologies.drills.workloads.judgement import Facts, Finding, unknown
from topologies.drills.workloads.player import UNRECOVERED, Player
from topologies.util.plural import plural

if TYPE_CHECKING:
    from topologies.stack.inventory import Inventory


@dataclass(frozen=True)
class Workload:
    """One workload. `naive_version_of` names the workload that does the same job well; a drill must break the naive version.

    `unsupported` says why a stack cannot run it, or returns None.
    """

    name: str
    title: str
    player: type[Player]
    judge: Callable[[Facts], Finding]
    naive_version_of: str | None = None
    unsupported: "Callable[[Inventory], str | None]" = lambda _inventory: None

    def examine(self, facts: Facts) -> Finding:
        """The judge's finding, labelled with the name of this workload."""
        finding = self.judge(facts)
        if failing := facts.of(UNRECOVERED):  # an application that does nothing breaks no promise
            text = f"{plural(len(failing), 'instance')} still got errors when the load ended"
            outcomes = (*finding.outcomes, unknown("recovered", text))
            finding = replace(finding, sentence=f"{finding.sentence}; {text}", outcomes=outcomes)
        outcomes = tuple(
            replace(one, name=f"{self.name}: {one.name}", text=f"{self.name}: {one.text}") for one in finding.outcomes
        )
        return replace(finding, workload=self.name, title=self.title, outcomes=outcomes)
