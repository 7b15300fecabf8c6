"""The one table of engine versions: which are tested, when their support ends, and what they can do."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import date
from typing import Literal

EngineName = Literal["redis", "valkey"]
Ability = Literal["field_expiry", "vector_sets", "arrays", "slot_migration_login", "shard_ids"]


@dataclass(frozen=True)
class Release:
    """A major.minor version of an engine.

    `end_of_life` is an ISO date or a year; empty while none is announced. `debian_suite` is the one that packages this version.
    `caveat` is what its release notes mean for this toolkit, for a version that was only read about.
    """

    name: str
    version: str
    is_tested: bool = False
    end_of_life: str = ""
    debian_suite: str = ""
    caveat: str = ""

    def __str__(self) -> str:
        return f"{self.name} {self.version}"

    def can(self, ability: Ability) -> bool:
        first = FIRST_WITH[ability].get(self.name)
        return first is not None and version_key(self.version) >= version_key(first)

    def has_ended(self, today: date) -> bool:
        return bool(self.end_of_life) and today.isoformat()[: len(self.end_of_life)] > self.end_of_life


RELEASES = (
    Release("redis", "7.0", is_tested=True, end_of_life="2024", debian_suite="bookworm"),
    Release("redis", "7.2", end_of_life="2029"),
    Release("redis", "7.4", is_tested=True, end_of_life="2029"),
    Release("redis", "8.0", is_tested=True, end_of_life="2026-12-01", debian_suite="trixie"),
    Release("redis", "8.2", end_of_life="2030"),
    Release("redis", "8.8", is_tested=True),
    Release("redis", "8.10"),
    Release(
        "redis",
        "8.12",
        caveat="copies by key (migrate, replay, a restore into other shards) drop the expiry of set members and BLESS marks, "
        "and a digest does not compare them",
    ),
    Release("valkey", "8.1", is_tested=True, end_of_life="2030", debian_suite="trixie"),
    Release("valkey", "9.1", is_tested=True, debian_suite="forky"),
    Release("valkey", "9.2"),
)
"""Oldest first."""
TESTED = tuple(known for known in RELEASES if known.is_tested)

FIRST_WITH: Mapping[Ability, Mapping[str, str]] = {
    "field_expiry": {"redis": "7.4", "valkey": "9.0"},
    "shard_ids": {"redis": "7.2", "valkey": "7.2"},
    "vector_sets": {"redis": "8.0"},
    "arrays": {"redis": "8.8"},
    "slot_migration_login": {"valkey": "9.0"},  # a shard moves slots by logging in to another one as a replica would
}
KEEP_STALE_VOTES = ("valkey",)
"""Engines with versions whose sentinels count the votes of an earlier outage (topologies/node/stale_votes.sh)."""
OLDEST_VERSIONS = {"redis": "7.0", "valkey": "7.2"}
"""Before Redis 7.0 there is no CLUSTER ADDSLOTSRANGE and there are no ACL selectors. Valkey starts with 7.2."""
UNRECORDED_VERSIONS = {"redis": "8.0", "valkey": "8.1"}
"""What state and volumes without a recorded version mean. Changing it would upgrade those stacks."""
LAST_REDIS_FOR_VALKEY = "7.2"
"""Valkey forked from this version, and reads no later file format of Redis."""


def version_key(version: str) -> tuple[int, int]:
    """Major and minor as numbers, so that 8.10 comes after 8.8."""
    major, minor, *_ = (*version.split("."), "0")
    return int(major), int(minor)


def release(name: str, version: str) -> Release:
    """The release of an exact or a major.minor version, also one that the table does not have."""
    short = "{}.{}".format(*version_key(version))
    return next((known for known in RELEASES if (known.name, known.version) == (name, short)), Release(name, short))


def tested_versions(name: str) -> tuple[str, ...]:
    """Newest first."""
    return tuple(known.version for known in reversed(TESTED) if known.name == name)


def reads_data_of(reader: Release, writer: Release) -> bool:
    """Whether one server loads the files and the replication stream of another."""
    if reader.name == writer.name:
        return version_key(writer.version) <= version_key(reader.version)
    return writer.name == "redis" and version_key(writer.version) <= version_key(LAST_REDIS_FOR_VALKEY)


def oldest_readers(writer: Release) -> list[Release]:
    """The oldest version of each engine that loads the files of `writer`."""
    first_valkey = release("valkey", OLDEST_VERSIONS["valkey"])
    if writer.name == "redis" and reads_data_of(first_valkey, writer):
        return [writer, first_valkey]
    return [writer]


def version_notes(name: str, version: str, today: date | None = None) -> Iterator[str]:
    """What a user should know about running this version. These are no warnings: a spec must not turn invalid with the date."""
    found, tested = release(name, version), tested_versions(name)
    if found.has_ended(today or date.today()):
        yield (
            f"{found} reached its end of life ({found.end_of_life}) and gets no security fixes; "
            f'to upgrade, set engine.version to "{tested[0]}"'
        )
    if not found.is_tested:
        yield f"{found} is untested with this toolkit; tested are {', '.join(reversed(tested))}"
    if found.caveat:
        yield f"with {found}, {found.caveat}"
