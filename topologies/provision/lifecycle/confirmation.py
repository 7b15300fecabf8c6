"""Says what a command is about to destroy, and asks a user at a terminal. Scripts are told, but not asked."""

import sys
from collections.abc import Sequence

from topologies.errors import ExitCode, ToolkitError, UsageError
from topologies.remedies import Remedy
from topologies.stack.stack import Stack
from topologies.util.plural import plural
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.health.observing.shards import live_shards

YES_OPTIONS = frozenset({"--yes", "--yes=true", "-y"})


class Declined(ToolkitError):
    """The user has answered no."""

    exit_code = ExitCode.INTERRUPTED


def has_yes(options: Sequence[str]) -> bool:
    return not YES_OPTIONS.isdisjoint(options)


def confirm(statement: str, question: str, yes: bool) -> None:
    """Print `statement`, and at a terminal ask `question` unless `yes` is set. Raises Declined.

    Both go to stderr, so that they are seen when the result goes to a pipe.
    """
    print(statement, file=sys.stderr, flush=True)
    if yes or not (sys.stdin.isatty() and sys.stderr.isatty()):
        return
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Declined("nothing was changed")


def require_meant(stack: Stack) -> None:
    """Raises UsageError if the current folder points to another stack than the one that is about to lose something."""
    if doubt := stack.doubt():
        raise UsageError(
            f"{doubt}, so nothing was changed. If you mean that stack, run the command in {stack.source.parent}",
            Remedy.LIST_STACKS(when="to see the spec of each stack"),
        )


def confirm_replacing(stack: Stack, yes: bool) -> None:
    """For commands that overwrite the data of a running stack. Raises UsageError and Declined."""
    require_meant(stack)
    confirm(f"this replaces the data of {describe(stack)}", "Replace it?", yes)


def describe(stack: Stack) -> str:
    """The name of a stack, where it is declared, and how many keys it holds."""
    return f"stack {stack} ({stack.source_kind} {stack.source}): {_keys(stack)}"


def _keys(stack: Stack) -> str:
    try:
        access = stack.access()
    except ToolkitError:  # a state that cannot be read must not keep its data from being deleted
        return "all keys on its volumes, which can be counted only while it is up"
    observation = observe_stack(access)
    shards = [[observation.of(name) for name in shard.nodes] for shard in live_shards(observation, access.inventory).values()]
    keys = plural(sum(max((node.keys for node in nodes), default=0) for nodes in shards), "key")
    is_complete = all(any(node.reachable and not node.loading for node in nodes) for nodes in shards)
    return keys if is_complete else f"{keys}, and those of the nodes that do not answer"
