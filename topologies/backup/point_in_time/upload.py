"""Stores copied append-only files in the repository: new bytes, and bases beside them, so that neither waits.

While the repository is unreachable, the files wait on the agent's volume. The index in the newest segment says what was
stored, so an agent that was killed continues there, even on another machine.
"""

import contextlib
import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from topologies.backup.point_in_time.aof_copier import annotations_of, increment_of, read_archive
from topologies.backup.point_in_time.aof_scanner import UNREAD, Annotations, scan
from topologies.backup.point_in_time.archive_repository import ArchiveRepository
from topologies.backup.point_in_time.missing_pieces import describe_missing, missing_files, without_files
from topologies.backup.point_in_time.restore_plan import Increment, NodeArchive, obsolete, restorable
from topologies.backup.point_in_time.segments import (
    FANOUT,
    ArchiveIndex,
    Piece,
    StoredFile,
    bases_of,
    join_adjacent,
    mergeable,
    mergeable_numbers,
    removable_segments,
    retained,
    with_history,
)

SEGMENT_BYTES = 128 << 20
IDLE_SECONDS = 30.0
"""How often an idle stack is noted as such."""
SPOOL_SECONDS = 3600.0
"""How long stored files stay on the volume: segments are merged from them."""
PRUNE_SECONDS = 3600.0
LISTING_SECONDS = 60.0
"""How often the index is compared with the entries of the repository."""


class Uploader:
    """Stores what is new in the copies below `folder` of the nodes in `shards` (name to shard).

    Create another one after a failure, because only the repository knows what was stored. `slow` is held while a base is stored.
    Everything that was written before `current_until`, by the servers' clocks, can be restored; 0: nothing.
    """

    def __init__(
        self, store: ArchiveRepository, folder: Path, shards: Mapping[str, int], keep_seconds: float, slow: threading.Lock
    ) -> None:
        self._store, self._folder, self._shards, self._keep_seconds = store, folder, dict(shards), keep_seconds
        self.index = store.load()
        self.current_until = 0.0
        self._bases_here: tuple[str, ...] = ()
        self._pieces: dict[int, Sequence[Piece]] = {}
        self._stored_at = self._pruned_at = time.monotonic()
        self._slow = slow
        self._tidying_failed = False
        self._listed_at = time.monotonic()
        self._missing = self._missing_files()

    def step(self) -> bool:
        """Store what is new; returns whether there is more."""
        if time.monotonic() - self._listed_at > LISTING_SECONDS:
            self.look_for_losses()
        found, pieces, whole = self._collect()
        is_news = bool(pieces) or any(_differ(one, self.index.archives.get(folder)) for folder, one in found.items())
        if is_news or time.monotonic() - self._stored_at > IDLE_SECONDS:
            self._add(found, pieces)
            self.current_until = self._restorable_until()
        elif self._is_restorable_to_its_end():
            self.current_until = max(self.current_until, self._covered(found.values()))
        return not whole

    def look_for_losses(self) -> None:
        """Find the files that the repository has lost, unless a base is just being stored."""
        if not self._slow.acquire(blocking=False):
            return
        try:
            self._store.list_entries()
            self._listed_at = time.monotonic()
            missing = self._missing_files()
        finally:
            self._slow.release()
        if missing != self._missing:
            self._missing = missing
            self.current_until = self._restorable_until()

    def tidy(self) -> None:
        """Remove what is not needed any more, unless a base is just being stored."""
        if not self._slow.acquire(blocking=False):
            return
        try:
            if self._tidying_failed:  # only the repository knows what was removed
                self._store.load()
            self._tidying_failed = True
            segments = removable_segments(self._store.segments, self.index)
            waiting = {*bases_of(self.index.archives.values()), *self._bases_here}
            bases = [name for name in self._store.bases if name not in waiting]
            if len(segments) >= FANOUT or bases or self._store.strays:
                self._clear()  # first: the volume must not fill up because the repository refuses to delete
                self._store.forget(segments, bases)
                small = mergeable_numbers(self._store.segments)
                self._pieces = {number: pieces for number, pieces in self._pieces.items() if number in small}
            if time.monotonic() - self._pruned_at > PRUNE_SECONDS:
                self._store.prune()
                self._pruned_at = time.monotonic()
            self._tidying_failed = False
        finally:
            self._slow.release()

    def store_bases(self) -> None:
        """Store new bases, and merge small segments; both may take long."""
        with self._slow:
            for name in self._bases_here:
                if name not in self._store.bases:
                    self._store.add_base(name, self._folder)
            run = mergeable(list(self._store.segments), list(self._pieces), self.index.sequence)
            if not run:
                return
            numbers = range(run[0].first, run[-1].last + 1)
            pieces = join_adjacent(piece for number in numbers for piece in self._pieces[number])
            if all((self._folder / one.name).exists() for one in pieces):
                self._store.add(pieces, self._folder, numbers[0], numbers[-1], None)
            else:
                for number in numbers:
                    del self._pieces[number]

    def restorable(self) -> tuple[int, int] | None:
        """The first and last second of the latest period that can be restored."""
        found = restorable(without_files(self._own_archives(), self._missing))
        return found[-1] if found else None

    def problems(self) -> list[str]:
        """Lost files, and nodes whose newest files cannot be cut at a second."""
        lost = [describe_missing(self._missing)] if self._missing else []
        return lost + [
            f"what {node} wrote after second {archive.increments[-1].last} cannot be restored until its next rewrite: its file "
            "is damaged, or has no times (aof-timestamp-enabled)"
            for node, archive in self._newest().items()
            if node in self._shards and archive.increments and archive.increments[-1].damaged
        ]

    # ---- steps ------------------------------------------------------------------------------------------------------

    def _missing_files(self) -> list[str]:
        # Reading the segments of earlier releases would hold up the archive. `backup check` does that.
        return missing_files(self.index, self._store.segments, self._store.bases, lambda segment: segment.pieces)

    def _own_archives(self) -> list[NodeArchive]:
        return [archive for archive in self.index.archives.values() if archive.node in self._shards]

    def _restorable_until(self) -> float:
        period = self.restorable()
        return period[1] + 1.0 if period else 0.0

    def _is_restorable_to_its_end(self) -> bool:
        """Whether the last second that the index promises can be restored."""
        period = self.restorable()
        return period is not None and period[1] == restorable(self._own_archives())[-1][1]

    def _collect(self) -> tuple[dict[str, NodeArchive], list[Piece], bool]:
        """What the archives will be once the pieces are stored, by folder; and whether there is nothing beyond them."""
        pieces: list[Piece] = []
        whole, found, here = True, dict[str, NodeArchive](), dict[str, NodeArchive]()
        for stored in read_archive(self._folder, self._shards, self._stored):
            archive = stored
            new = list(self._new(archive))
            taken = list(_up_to(new, SEGMENT_BYTES - sum(one.size for one in pieces)))
            pieces += taken
            here[archive.folder] = archive
            known = self.index.archives.get(archive.folder)
            if taken != new:
                whole = False
                archive = replace(archive, covered=known.covered if known else archive.looks[0].at)
            found[archive.folder] = with_history(self._as_stored(archive, taken), known)
        self._bases_here = tuple(bases_of(self._retained(ArchiveIndex(0, here)).archives.values()))
        return found, pieces, whole

    def _add(self, found: Mapping[str, NodeArchive], pieces: Sequence[Piece]) -> None:
        number = self.index.sequence + 1
        files = dict(self.index.files)
        for one in pieces:
            first = files[one.name].first if one.name in files else number
            files[one.name] = StoredFile(one.offset + one.size, first, number)
        index = self._retained(ArchiveIndex(number, {**self.index.archives, **found}, files))
        self._store.add(pieces, self._folder, number, number, index)
        self.index, self._pieces[number] = index, pieces
        self._stored_at = time.monotonic()

    def _retained(self, index: ArchiveIndex) -> ArchiveIndex:
        return retained(index, time.time() - self._keep_seconds)

    def _new(self, archive: NodeArchive) -> Iterator[Piece]:
        for one in archive.increments:
            name = f"{archive.folder}/{one.name}"
            start = self.index.files[name].size if name in self.index.files else 0
            size = (self._folder / name).stat().st_size - start
            if size > 0:
                yield Piece(name, start, size)

    def _stored(self, path: Path) -> Annotations:
        """What stands in the part of an increment that is in the repository."""
        archive = self.index.archives.get(str(path.parent.relative_to(self._folder)))
        known = [one for one in archive.increments if one.name == path.name] if archive else []
        return annotations_of(known[0]) if known else UNREAD

    def _as_stored(self, archive: NodeArchive, pieces: Sequence[Piece]) -> NodeArchive:
        """An archive with the bases that are in the repository, and its increments read up to where they will be there."""
        ends = {one.name: one.offset + one.size for one in pieces}
        known = self.index.archives.get(archive.folder)
        increments: list[Increment] = []
        second: int | None = None
        for one in archive.increments:
            annotations = before = annotations_of(one)
            if (name := f"{archive.folder}/{one.name}") in ends:
                annotations = scan(self._folder / name, before, ends[name])
            # A server repeats no second at the head of the next file, so what stands there has the last one of the file before.
            second = second if annotations.last is None else annotations.last
            is_damaged = annotations.damaged or _is_untimed(before, annotations, second, known)
            increments.append(increment_of(one.name, replace(annotations, damaged=is_damaged)))
        bases = tuple(one for one in archive.bases if f"{archive.folder}/{one.name}" in self._store.bases)
        return replace(archive, bases=bases, increments=tuple(increments))

    def _covered(self, archives: Iterable[NodeArchive]) -> float:
        """Up to when the files of every shard are known, by the node that is known furthest."""
        furthest: dict[int, float] = {}
        for one in archives:
            furthest[one.shard] = max(furthest.get(one.shard, 0.0), one.covered)
        return min((furthest.get(shard, 0.0) for shard in set(self._shards.values())), default=0.0)

    def _newest(self) -> dict[str, NodeArchive]:
        """Of each node the archive that is known furthest."""
        return {one.node: one for one in sorted(self.index.archives.values(), key=lambda one: one.covered)}

    def _clear(self) -> None:
        """Remove files from the volume that are in the repository and that no recent second needs."""
        since = time.time() - SPOOL_SECONDS
        newest = self._newest()
        for folder, archive in self.index.archives.items():
            is_over = folder != newest[archive.node].folder and archive.covered < since
            names = obsolete(archive, since)
            if is_over:
                names = [*(one.name for one in archive.bases), *(one.name for one in archive.increments)]
            for name in names:
                path = self._folder / folder / name
                shipped = self.index.files.get(f"{folder}/{name}")
                with contextlib.suppress(FileNotFoundError):
                    if f"{folder}/{name}" in self._store.bases or (shipped and shipped.size == path.stat().st_size):
                        path.unlink()


def _up_to(pieces: Iterable[Piece], room: int) -> Iterator[Piece]:
    """As much of the pieces as there is room for, in their order."""
    for one in pieces:
        if room <= 0:
            return
        yield replace(one, size=min(one.size, room))
        room -= one.size


def _is_untimed(before: Annotations, annotations: Annotations, second: int | None, known: NodeArchive | None) -> bool:
    """Whether commands came after what is `known` was complete, and no second of then before them: the server writes none.

    `second` is the last one before the newest command, in whichever file.
    """
    is_more = known is not None and annotations.whole > before.whole and annotations.clock_back == before.clock_back
    return is_more and known is not None and (second or 0) < int(known.covered) - 1


def _differ(one: NodeArchive, known: NodeArchive | None) -> bool:
    """Whether more than the clock went on."""
    return known is None or replace(one, covered=0.0, clock_offset_seconds=0.0) != replace(
        known, covered=0.0, clock_offset_seconds=0.0
    )
