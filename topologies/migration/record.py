"""What every process that works on a migration has to know, kept in the container of the first relay.

It holds the login for the source, so it is where only administrators of the Docker engine can read it.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from topologies.errors import CheckFailed, ToolkitError
from topologies.migration.relay import TO_STACK, prepared_file, read_file, relay_containers, write_file
from topologies.migration.source import Source
from topologies.migration.source_server import Login
from topologies.migration.target import stack_login
from topologies.remedies import Remedy
from topologies.stack.find_project import load_access

FILE = "record.json"

State = Literal["copying", "moved", "returned"]


@dataclass(frozen=True)
class Record:
    """`state` says where the data is that counts: at the source until the cut-over, and again after a return.

    `users` are the lines of ACL LIST of each server of the source, as they were before it refused writes; none while it accepts
    them. `is_mirrored`: the source accepts no replica (mirror.py). `memory_limits` are the source's own values of the
    limits that a return has raised (source_memory.py).
    """

    source: Source
    state: State = "copying"
    users: Mapping[str, Sequence[str]] = field(default_factory=dict)
    is_mirrored: bool = False
    memory_limits: Mapping[str, int] = field(default_factory=dict)

    def with_state(self, state: State) -> "Record":
        return replace(self, state=state)

    def with_login(self, login: Login) -> "Record":
        return replace(self, source=replace(self.source, login=login))

    def with_users(self, users: Mapping[str, Sequence[str]]) -> "Record":
        return replace(self, users=users)

    def with_writers(self, writers: Mapping[str, Sequence[str]]) -> "Record":
        """Users who may write again were changed by somebody since then, and have to get back what they have now."""
        return self.with_users({**self.users, **{name: [*self.users.get(name, ()), *lines] for name, lines in writers.items()}})


def read_record(stack: str) -> Record | None:
    """The record of the last migration into a stack; None when there is none."""
    container = relay_containers(stack, TO_STACK).get(1)
    data: dict[str, Any] | None = read_file(container, FILE) if container else None
    if not data:
        return None
    source = _with_present_login(Source.of_data(data["source"]))
    return Record(source, data["state"], data["users"], data["is_mirrored"], data.get("memory_limits", {}))


def _with_present_login(source: Source) -> Source:
    """The passwords and the authority of a stack may have been replaced since the migration began."""
    if source.stack:
        with suppress(ToolkitError):  # it is down, or was made by another project
            return replace(source, login=stack_login(load_access(source.stack)))
    return source


def refuse_during_return(record: Record | None, stack: str) -> None:
    """Raises CheckFailed when a return was killed at its very end, when the source could be open already."""
    if record and record.state == "returned":
        raise CheckFailed("a return was interrupted", Remedy.MIGRATE_BACK(stack, when="to end it first"))


def write_record(stack: str, record: Record) -> None:
    """Write it down; raises Unreachable."""
    write_file(relay_containers(stack, TO_STACK)[1], FILE, _to_data(record))


def prepared_record(stack: str, record: Record) -> AbstractContextManager[Callable[[], None]]:
    """Yields what writes it down at once, for the time in which writes pause; raises Unreachable."""
    return prepared_file(relay_containers(stack, TO_STACK)[1], FILE, _to_data(record))


def _to_data(record: Record) -> dict[str, Any]:
    return {
        "source": record.source.to_data(),
        "state": record.state,
        "users": record.users,
        "is_mirrored": record.is_mirrored,
        "memory_limits": record.memory_limits,
    }
