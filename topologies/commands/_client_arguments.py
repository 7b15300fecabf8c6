"""What the arguments of redis-cli and valkey-cli ask for. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass

FILE_OPTIONS = frozenset({"--rdb", "--functions-rdb"})
"""These write a snapshot to the file that follows, or with `-` to standard output."""
KEY_LISTINGS = frozenset({"--scan", "--bigkeys", "--memkeys", "--keystats", "--hotkeys"})
WITHOUT_COMMAND = frozenset(
    {
        *FILE_OPTIONS,
        *KEY_LISTINGS,
        *("--stat", "--latency", "--latency-history", "--latency-dist", "--intrinsic-latency", "--lru-test"),
        *("--eval", "--replica", "--version"),
    }
)
"""With one of these, the client needs no command, so it reads none from standard input."""
WITH_VALUE = frozenset(
    {
        *FILE_OPTIONS,
        *("-n", "-r", "-i", "-t", "-d", "-D", "--pattern", "--quoted-pattern", "--count", "--cursor", "--top"),
        *("--memkeys-samples", "--keystats-samples", "--intrinsic-latency", "--lru-test", "--eval", "--show-pushes"),
    }
)
FLAGS = frozenset({"--raw", "--no-raw", "--csv", "--json", "--quoted-json", "--quoted-input", "-2", "-3", "-e", "-c"})
WITHOUT_INPUT = WITHOUT_COMMAND | WITH_VALUE | FLAGS
"""Any other option may read standard input, as `-x` and `--pipe` do."""


@dataclass(frozen=True)
class ClientArguments:
    """`options` are those before the command, each with its value or an empty text."""

    options: dict[str, str]
    command: list[str]

    @classmethod
    def of(cls, arguments: Sequence[str]) -> "ClientArguments":
        options: dict[str, str] = {}
        words = iter(arguments)
        for word in words:
            if not word.startswith("-"):
                return cls(options, [word, *words])
            options[word] = next(words, "") if word in WITH_VALUE else ""
        return cls(options, [])

    @property
    def snapshot_targets(self) -> list[str]:
        """The files that the client is to write snapshots to; `-` is standard output."""
        targets = [value for name, value in self.options.items() if name in FILE_OPTIONS]
        if "--cluster" in self.options and self.command[:1] == ["backup"]:
            targets.append(self.command[-1])
        return targets


def uses_input(arguments: Sequence[str], terminal: bool) -> bool:
    """Whether the client may need standard input: at a terminal, without a command, or with an option such as `-x`."""
    given = ClientArguments.of(arguments)
    if terminal or given.options.keys() - WITHOUT_INPUT:
        return True
    return not given.command and WITHOUT_COMMAND.isdisjoint(given.options)
