"""What a user asks of a restore, on the command line or in Python. An option that cannot be honoured is refused. Pure."""

from collections.abc import Set
from dataclasses import dataclass

from topologies.backup.repository.catalogue import LATEST
from topologies.backup.stored_data import utc_time
from topologies.data.copy.key_filter import ALL_KEYS, KeyFilter
from topologies.errors import UsageError

FILTERS = {"--match", "--exclude"}
_OF_SOME_KEYS = {*FILTERS, "--backup", "--at", "--owner", "--into", "--accept-loss", "--dry-run"}
GOES_WITH: dict[str, set[str]] = {
    "--abandon": {"--accept-loss"},
    "--merge": _OF_SOME_KEYS,
    **{option: {*_OF_SOME_KEYS, "--merge", "--shards"} for option in ("--match", "--exclude", "--dry-run")},
    "--at": {*FILTERS, "--into", "--accept-loss", "--shards", "--rebuild", "--owner", "--merge", "--dry-run"},
    "--shard": {"--backup", "--into", "--accept-loss", "--rebuild", "--open-early", "--compare-digest"},
    "--compare-digest": {"--backup", "--into", "--accept-loss", "--rebuild", "--shard", "--shards"},
}
"""The only options that each of these can be combined with."""


@dataclass(frozen=True, kw_only=True)
class RestoreRequest:
    """The options of `restore`; `at` is a Unix second."""

    backup: str = LATEST
    at: int | None = None
    owner: str | None = None
    into: str | None = None
    shards: int | None = None
    key_filter: KeyFilter = ALL_KEYS
    merge: bool = False
    dry_run: bool = False
    accept_loss: bool = False
    rebuild: bool = False
    shard: int | None = None
    open_early: bool = False
    compare_digest: bool = False

    def __post_init__(self) -> None:
        if self.shards is not None and self.shards < 1:
            raise UsageError(f"--shards is {self.shards}; use at least 1")

    @property
    def given(self) -> set[str]:
        """The names of the options that differ from their defaults."""
        is_given = {
            "--backup": self.backup != LATEST,
            "--at": self.at is not None,
            "--owner": self.owner is not None,
            "--into": self.into is not None,
            "--shards": self.shards is not None,
            "--match": bool(self.key_filter.match),
            "--exclude": bool(self.key_filter.exclude),
            "--merge": self.merge,
            "--dry-run": self.dry_run,
            "--accept-loss": self.accept_loss,
            "--rebuild": self.rebuild,
            "--shard": self.shard is not None,
            "--open-early": self.open_early,
            "--compare-digest": self.compare_digest,
        }
        return {option for option, value in is_given.items() if value}

    @property
    def choice(self) -> list[str]:
        """The words of the command line that choose the data."""
        words = [] if self.backup == LATEST else ["--backup", self.backup]
        if self.at is not None:
            words += ["--at", utc_time(self.at)]
        if self.owner is not None:
            words += ["--owner", self.owner]
        return [*words, *self.key_filter.options]


def refuse_combinations(given: Set[str]) -> None:
    if "--owner" in given and "--at" not in given:
        raise UsageError("--owner chooses the archive for --at; add --at TIME, or leave --owner out")
    for option, others in GOES_WITH.items():
        if option in given and (extra := given - others - {option}):
            raise UsageError(f"{option} does not go together with {', '.join(sorted(extra))}")
