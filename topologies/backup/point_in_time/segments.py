"""Decides which segments of a point-in-time archive to merge, to remove, and to read for a restore. Pure.

Each upload stores one numbered segment, with the bytes that were appended to the nodes' append-only files since the last upload.
The newest segment also holds the index of the whole archive. Consecutive segments are merged into larger ones to keep their
number small. As in Redis, a "base" is the snapshot with which an append-only file begins, and "increments" are the files of
commands that follow it.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from topologies.backup.point_in_time.restore_plan import NodeArchive, NodeRestorePlan, StackRestorePlan, obsolete, of_data

FANOUT = 32
LEVELS = 2
"""FANOUT segments of one level are merged into one of the next level, up to level LEVELS.

With an upload every 2 s, a segment of level 1 covers about a minute, and one of level 2 about half an hour.
"""


@dataclass(frozen=True)
class Piece:
    """A range of bytes of a file. `name` is the file's path, relative to the archive's folder."""

    name: str
    offset: int
    size: int


@dataclass(frozen=True)
class Segment:
    """The repository's entry for the uploads numbered `first` to `last`. The two are equal unless it was merged.

    `pieces` is what it holds, according to its tags. Releases up to 0.9 wrote that only into the segment itself.
    """

    entry: str
    first: int
    last: int
    pieces: tuple[Piece, ...] | None = field(default=None, compare=False)

    @property
    def level(self) -> int:
        width, found = self.last - self.first + 1, 0
        while width >= FANOUT:
            width, found = width // FANOUT, found + 1
        return found


@dataclass(frozen=True)
class StoredFile:
    """The number of bytes of a file that are stored, and the first and last upload that contain a part of it."""

    size: int
    first: int
    last: int


@dataclass(frozen=True)
class ArchiveIndex:
    """What the repository holds after upload `sequence`. `archives` are keyed by folder, and `files` (increments) by path."""

    sequence: int = 0
    archives: Mapping[str, NodeArchive] = field(default_factory=dict)
    files: Mapping[str, StoredFile] = field(default_factory=dict)

    def to_data(self) -> dict[str, Any]:
        return {
            "sequence": self.sequence,
            "archives": [asdict(one) for one in self.archives.values()],
            "files": {name: asdict(one) for name, one in self.files.items()},
        }

    @classmethod
    def of_data(cls, data: Mapping[str, Any]) -> "ArchiveIndex":
        archives = [of_data(one) for one in data["archives"]]
        files = {name: StoredFile(**one) for name, one in data["files"].items()}
        return cls(int(data["sequence"]), {one.folder: one for one in archives}, files)


def bases_of(archives: Iterable[NodeArchive]) -> set[str]:
    """Return the paths of the base files of these archives."""
    return {f"{archive.folder}/{base.name}" for archive in archives for base in archive.bases}


def with_history(now: NodeArchive, before: NodeArchive | None) -> NodeArchive:
    """Add to a node's archive the files that were stored earlier and have since been removed from its volume."""
    if before is None:
        return now
    bases = {one.name: one for one in (*before.bases, *now.bases)}
    increments = {one.name: one for one in (*before.increments, *now.increments)}
    return replace(
        now,
        bases=tuple(sorted(bases.values(), key=lambda one: one.sequence)),
        increments=tuple(sorted(increments.values(), key=lambda one: one.sequence)),
        databases=max(now.databases, before.databases),
    )


def retained(index: ArchiveIndex, since: float) -> ArchiveIndex:
    """Return the index with only the files that are needed to restore the seconds from `since` (Unix time) on."""
    newest = {archive.node: archive.folder for archive in sorted(index.archives.values(), key=lambda one: one.covered)}
    kept = {}
    for folder, archive in index.archives.items():
        if archive.covered < since and newest[archive.node] != folder:
            continue
        unneeded = set(obsolete(archive, since))
        kept[folder] = replace(
            archive,
            bases=tuple(one for one in archive.bases if one.name not in unneeded),
            increments=tuple(one for one in archive.increments if one.name not in unneeded),
        )
    named = {f"{folder}/{one.name}" for folder, archive in kept.items() for one in archive.increments}
    files = {name: shipped for name, shipped in index.files.items() if name in named}
    return ArchiveIndex(index.sequence, kept, files)


def redundant_segments(segments: Sequence[Segment]) -> list[Segment]:
    """Return the segments that another segment contains. Of identical segments, the last one is kept."""

    def is_outdone(place: int, one: Segment) -> bool:
        return any(
            other.first <= one.first
            and one.last <= other.last
            and (other.last - other.first > one.last - one.first or later > place)
            for later, other in enumerate(segments)
            if later != place
        )

    return [one for place, one in enumerate(segments) if is_outdone(place, one)]


def removable_segments(segments: Sequence[Segment], index: ArchiveIndex) -> list[Segment]:
    """Return the segments that are redundant or hold no file of the index. The newest segment is never removable."""
    needed = [(one.first, one.last) for one in index.files.values()]
    twice = set(redundant_segments(segments))
    return [
        one
        for one in segments
        if one.last < index.sequence and (one in twice or not any(low <= one.last and one.first <= high for low, high in needed))
    ]


def mergeable(segments: Sequence[Segment], known: Iterable[int], newest: int) -> list[Segment]:
    """Return the oldest FANOUT consecutive segments of one level, or an empty list if there are not so many.

    `known` are the numbers of the uploads whose pieces can still be read. Upload `newest` is never merged: it holds the index.
    """
    readable, twice = set(known), set(redundant_segments(segments))
    for level in range(LEVELS):
        run: list[Segment] = []
        candidates = (one for one in segments if one.level == level and one not in twice)
        for one in sorted(candidates, key=lambda one: one.first):
            usable = one.last < newest and all(number in readable for number in range(one.first, one.last + 1))
            run = ([*run, one] if run and run[-1].last + 1 == one.first else [one]) if usable else []
            if len(run) == FANOUT:
                return run
    return []


def mergeable_numbers(segments: Iterable[Segment]) -> set[int]:
    """Return the numbers of the uploads whose segments have not reached the highest level."""
    return {number for one in segments if one.level < LEVELS for number in range(one.first, one.last + 1)}


def join_adjacent(pieces: Iterable[Piece]) -> list[Piece]:
    """Sort pieces by file and offset, and join those that are adjacent."""
    found: list[Piece] = []
    for one in sorted(pieces, key=lambda one: (one.name, one.offset)):
        if found and found[-1].name == one.name and found[-1].offset + found[-1].size == one.offset:
            found[-1] = Piece(one.name, found[-1].offset, found[-1].size + one.size)
        else:
            found.append(one)
    return found


def wanted(plan: StackRestorePlan) -> dict[str, int]:
    """Map the path of each increment that a restore needs to the number of bytes that it needs."""
    return {path: size for node in plan.nodes for path, size in _increments(node)}


def _increments(node: NodeRestorePlan) -> Iterator[tuple[str, int]]:
    for one in node.increments:
        # redis-check-aof fails when it has to cut everything; an empty file is fine.
        is_later = one.leads and one.first is not None and one.first > node.at
        yield f"{node.folder}/{one.name}", 0 if is_later else one.whole_bytes


def segments_with(names: Iterable[str], index: ArchiveIndex, segments: Sequence[Segment]) -> list[Segment]:
    """Return the fewest segments that contain all stored parts of these files.

    A gap between segments is no error here, because the missing segment may have held no part of the file. The caller must
    therefore check that the files are complete.
    """
    found: dict[str, Segment] = {}
    for name in names:
        if name not in index.files:
            continue  # it is empty
        shipped = index.files[name]
        number = shipped.first
        while following := [one for one in segments if number <= one.last and one.first <= shipped.last]:
            start = max(number, min(one.first for one in following))
            best = max((one for one in following if one.first <= start), key=lambda one: one.last)
            found[best.entry] = best
            number = best.last + 1
    return sorted(found.values(), key=lambda one: one.first)
