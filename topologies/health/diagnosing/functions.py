"""Function libraries that not every shard of a cluster has. Pure.

A server copies its libraries to its replicas and to nobody else, so a call fails or works depending on the shard of its keys.
"""

from dataclasses import dataclass

from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.observing.observation import Observation
from topologies.health.observing.shards import live_shards
from topologies.stack.inventory import Inventory


@dataclass(frozen=True)
class LibraryDifference:
    """A library that some primaries lack, or of which they have different versions (`versions` maps primary to code digest)."""

    library: str
    versions: dict[str, str]
    missing_on: tuple[str, ...]

    kind = ProblemKind.FUNCTIONS
    state = StackState.DEGRADED

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(self.versions) if self.is_ambiguous else self.missing_on

    @property
    def is_ambiguous(self) -> bool:
        """Only the user can know which version is right."""
        return len(set(self.versions.values())) > 1

    @property
    def text(self) -> str:
        if self.is_ambiguous:
            return f"function library {self.library} is not the same on {', '.join(self.versions)}"
        return f"function library {self.library} is missing on {', '.join(self.missing_on)}"


def library_differences(observation: Observation, inventory: Inventory) -> tuple[LibraryDifference, ...]:
    """Differences between the primaries that answer; always none outside a cluster, where there is one primary."""
    if inventory.topology != "cluster":
        return ()
    primaries = [shard.primary for shard in live_shards(observation, inventory).values() if shard.primary]
    libraries = {name: observation.of(name).libraries for name in primaries}
    found = []
    for library in sorted({library for owned in libraries.values() for library in owned}):
        versions = {name: owned[library] for name, owned in libraries.items() if library in owned}
        difference = LibraryDifference(library, versions, tuple(name for name in primaries if name not in versions))
        if difference.missing_on or difference.is_ambiguous:
            found.append(difference)
    return tuple(found)
