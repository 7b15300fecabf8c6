"""The interface between a drill and the Redis that it runs against: one of our stacks, or anybody's servers."""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any

from topologies.drills.events import State
from topologies.drills.history import HistoryFile
from topologies.drills.load.processes import LoadProcesses
from topologies.errors import ToolkitError


@dataclass(frozen=True)
class Description:
    """What a report says about the target."""

    name: str
    topology: str
    engine: str
    versions: Mapping[str, str] = field(default_factory=dict)
    spec: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class LoadStart:
    """Where the load of one repetition goes in the history. `origin` is the zero of its clock, if that is set already."""

    run_id: str
    history: HistoryFile
    origin: int | None
    first_lane: int


class Target(ABC):
    """A Redis for the time of one repetition."""

    recovery_seconds: float = 60.0
    """How long to wait for writes after a heal."""
    misrouting_seconds: float = 0.0
    """How long new connections may still lead to an outdated server when the target looks healthy."""

    @property
    @abstractmethod
    def description(self) -> Description: ...

    @property
    @abstractmethod
    def shards(self) -> tuple[int, ...]: ...

    @abstractmethod
    def start_load(self, start: LoadStart) -> AbstractContextManager[LoadProcesses]:
        """Start the client processes, and end them when the block exits."""

    @abstractmethod
    def wait_until_healthy(self, settle_seconds: float) -> str | None:
        """Wait until the target has been healthy for `settle_seconds`. Returns what is still wrong, if that fails the drill."""

    def node_states(self, _moment: str, _at: int) -> list[State]:
        """The role and the view of every node, if the drill may ask for them."""
        return []

    @abstractmethod
    def count_keys(self) -> int | None:
        """How many keys all primaries hold, or None if one of them does not tell."""

    def may_have_evicted(self) -> bool:
        """Whether a key of the drill can be missing because a server has evicted it."""
        return False

    def show_phase(self, _name: str) -> None:
        """Tell the target's monitoring which phase begins."""
        return

    def note_unhealed(self, fault: str, error: ToolkitError) -> str:
        """Make known that a fault stays in force. Returns the sentence for the report."""
        return f"{fault} could not be healed: {error!s}"

    def remove_leftovers(self) -> list[str]:
        """Remove the keys of clients that ended early. Returns notes about what is left."""
        return []
