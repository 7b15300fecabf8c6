"""A decision of convergence as a value (actions and waits), and the function that carries actions out.

The functions that decide are pure and need one observation alone. So they can decide again at any moment: after an interruption,
or when the servers have changed something themselves.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from topologies.errors import ToolkitError
from topologies.servers.node_connections import Command, Fleet, Link
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Credentials


@dataclass(frozen=True)
class PasswordOf:
    """Takes the place of a user's password in a command until the command is sent."""

    user: str


Word = str | int | PasswordOf


@dataclass(frozen=True)
class Action:
    """Commands for one node, sent together.

    `text` tells the user what changes; None for messages between nodes. What needs time to take effect is not sent again before
    `again_after_seconds`.
    """

    node: str
    commands: tuple[tuple[Word, ...], ...]
    text: str | None
    again_after_seconds: float = 0.0


@dataclass(frozen=True)
class Wait:
    """Something that the servers do by themselves. After `patience_seconds` the next decision gets its key as overdue."""

    key: str
    text: str
    patience_seconds: float | None = None


@dataclass(frozen=True)
class Decision:
    """What to do now and what to wait for; without either, the goal is reached."""

    actions: tuple[Action, ...] = ()
    waits: tuple[Wait, ...] = ()

    @property
    def is_done(self) -> bool:
        return not self.actions and not self.waits


CONFIRMED = "confirmed"
"""The key of the wait for a primary that came back and takes no writes yet: until then nobody may set its parameters."""

Overdue = frozenset[str]
"""Keys of waits whose patience is over."""

Addresses = frozenset[str]
"""Addresses of nodes inside their network."""


def decision(actions: Iterable[Action] = (), waits: Iterable[Wait] = ()) -> Decision:
    return Decision(tuple(actions), tuple(waits))


def act(fleet: Fleet, actions: Iterable[Action], credentials: Credentials) -> list[str]:
    """Carry out actions on all nodes at once, in order on each; returns a sentence for each command that a server refused.

    A refusal is not an error: the next observation shows whether the goal was missed. Raises NotOurs, before anything is written,
    when a server answers that is not of this stack.
    """
    per_node: dict[str, list[Command]] = {}
    for action in actions:
        per_node.setdefault(action.node, []).extend(_resolved(command, credentials) for command in action.commands)

    def send(link: Link) -> list[str]:
        link.ensure_ours()
        commands = per_node[link.node.name]
        replies = link.try_all(commands)
        return [
            f"{link.node.name} refused {' '.join(str(word) for word in command[:3])}: {reply}"
            for command, reply in zip(commands, replies, strict=True)
            if isinstance(reply, Refused)
        ]

    refusals: list[str] = []
    for answer in fleet.each(send, per_node).values():
        refusals += [str(answer)] if isinstance(answer, ToolkitError) else answer
    return refusals


def _resolved(command: tuple[Word, ...], credentials: Credentials) -> Command:
    return [credentials.password(word.user) if isinstance(word, PasswordOf) else word for word in command]
