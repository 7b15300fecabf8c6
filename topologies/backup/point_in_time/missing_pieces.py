"""Compares the index of an archive with the entries that the repository really has. Pure.

The index says what was stored, not what is still there. Only seconds whose files are all there can be restored.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace

from topologies.backup.point_in_time.restore_plan import Increment, NodeArchive
from topologies.backup.point_in_time.segments import ArchiveIndex, Piece, Segment, StoredFile, bases_of

PiecesOf = Callable[[Segment], Sequence[Piece] | None]
"""Returns the pieces in a segment; None if they are not known."""


def missing_files(index: ArchiveIndex, segments: Sequence[Segment], bases: Collection[str], pieces_of: PiecesOf) -> list[str]:
    """The paths of the files that the index names, and of which the repository lacks at least a part."""
    missing = bases_of(index.archives.values()) - set(bases)
    for name, stored in index.files.items():
        if not _is_stored(name, stored, segments, pieces_of):
            missing.add(name)
    return sorted(missing)


def _is_stored(name: str, stored: StoredFile, segments: Sequence[Segment], pieces_of: PiecesOf) -> bool:
    during = [segment for segment in segments if segment.first <= stored.last and stored.first <= segment.last]
    uploads = [(segment.first, segment.last + 1) for segment in during]
    if _end_without_gap(uploads, stored.first) > stored.last:
        return True
    # Segments of idle times are removed, and the file may grow afterwards. So only its bytes can tell.
    byte_ranges = []
    for segment in during:
        pieces = pieces_of(segment)
        if pieces is None:
            return True
        byte_ranges += [(piece.offset, piece.offset + piece.size) for piece in pieces if piece.name == name]
    return _end_without_gap(byte_ranges, 0) >= stored.size


def _end_without_gap(ranges: Iterable[tuple[int, int]], start: int) -> int:
    """The first number from `start` on that none of the half-open ranges holds."""
    end = start
    for low, high in sorted(ranges):
        if low <= end:
            end = max(end, high)
    return end


def without_files(archives: Iterable[NodeArchive], missing: Collection[str]) -> list[NodeArchive]:
    """The archives as a restore finds them: without the missing bases, and with nothing in the missing increments."""
    found = []
    for archive in archives:
        bases = tuple(base for base in archive.bases if f"{archive.folder}/{base.name}" not in missing)
        increments = []
        for increment in archive.increments:
            if f"{archive.folder}/{increment.name}" in missing:
                increments.append(Increment(increment.name, increment.sequence, None, None, leads=False, damaged=True))
            else:
                increments.append(increment)
        found.append(replace(archive, bases=bases, increments=tuple(increments)))
    return found


def describe_missing(missing: Sequence[str]) -> str:
    """Say what is missing, and what ends the problem."""
    more = f" and of {len(missing) - 1} more files" if len(missing) > 1 else ""
    return (
        f"the repository has lost a part of {missing[0]}{more}, so the seconds in them cannot be restored. Put the lost files "
        "back; or send BGREWRITEAOF to each node, and wait until backup.retention.point_in_time_hours have passed"
    )
