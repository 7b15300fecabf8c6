"""The restic repository of a point-in-time archive. It is separate from the backups, so that neither waits for the other's locks.

A segment is an entry with a line of JSON (its pieces, and the index of the archive), followed by the bytes of the pieces.
Its tags name the pieces, too, so that the list of entries shows whether one is missing.
Each base has an entry of its own. Every entry has the owner id of its stack: several stacks of one name may use the repository,
and the agent of each writes and removes its own entries only.
"""

import contextlib
import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict
from functools import cache
from pathlib import Path
from typing import Any

from topologies.backup.point_in_time.missing_pieces import missing_files
from topologies.backup.point_in_time.segments import ArchiveIndex, Piece, Segment, segments_with
from topologies.backup.repository.restic import PIPE_BYTES, NoRepository, Repository, RepositoryEntry
from topologies.errors import CheckFailed, ToolkitError
from topologies.util.plural import plural
from topologies.util.progress import Report

SEGMENT_FILE, BASE_FILE = "segment", "base"
PIECE_TAG = "piece:"
"""The beginning of the tag of a piece: `piece:PATH@OFFSET=SIZE`."""
ANSWER_SECONDS = 60.0
STORE_SECONDS, STORE_BYTES_PER_SECOND = 30.0, 1e5
"""Limits for storing an entry, which allow for a slow link that backups use too. restic would retry for 15 minutes."""
FETCH_TRIES = 3
NO_REPACK = ("prune", "--max-repack-size", "0")
"""Removes whole packs only. That is enough, because each segment has packs of its own."""


class ArchiveRepository:
    """The archive of one stack. `segments` and `bases` (path to entry) are as last loaded; `strays` are duplicates, which
    were stored because the agent did not learn that the first attempt had succeeded.

    `owner` is the stack's owner id; "" for entries of earlier releases, which stored none. `unlock` removes locks that killed
    processes of this stack have left; `require_new` raises when a missing repository must not be created.
    """

    def __init__(
        self, repository: Repository, stack: str, owner: str, unlock: Callable[[], None] = lambda: None,
        require_new: Callable[[], None] = lambda: None,
    ) -> None:  # fmt: skip
        self._repository = repository
        self._stack = stack
        self._owner = owner
        self.unlock = unlock
        self._require_new = require_new
        self.segments: list[Segment] = []
        self.bases: dict[str, str] = {}
        self.strays: list[str] = []

    def prepare(self) -> None:
        """Create the repository if there is none. Raises CheckFailed when it belongs to a stack of another name."""
        try:
            self._repository.run("cat", "config", "--no-lock", seconds=ANSWER_SECONDS)
        except NoRepository:
            self._require_new()
            self._repository.init(ANSWER_SECONDS)
        others = {one.tags["stack"] for one in self._repository.snapshots(ANSWER_SECONDS) if "stack" in one.tags}
        if others and self._stack not in others:
            raise CheckFailed(
                f"the archive at {self._repository.place} belongs to stack {', '.join(sorted(others))}; give stack "
                f"{self._stack} a backup.repository of its own, for which another folder is enough"
            )

    def adopt_unowned(self) -> None:
        """Make the entries of earlier releases this stack's own, which wrote them."""
        if unowned := unowned_entries(self._repository.snapshots(ANSWER_SECONDS, stack=self._stack), self._owner):
            self._repository.run("tag", "--add", f"owner={self._owner}", *unowned, seconds=10 * ANSWER_SECONDS)

    def list_entries(self) -> None:
        """Load the list of entries."""
        every = self._repository.snapshots(ANSWER_SECONDS, stack=self._stack)
        found = [one for one in every if one.tags.get("owner", "") == self._owner]
        segments = {(one.first, one.last): one for one in map(_segment, _of_kind(found, "segment"))}
        self.segments = sorted(segments.values(), key=lambda one: one.last)
        self.bases = {one.tags["name"]: one.id for one in _of_kind(found, "base")}
        kept = {*(one.entry for one in self.segments), *self.bases.values()}
        self.strays = [one.id for one in found if one.id not in kept]

    def load(self) -> ArchiveIndex:
        """Load the list of entries; returns the newest index, an empty one for an archive without segments."""
        self.list_entries()
        if not self.segments:
            return ArchiveIndex()
        newest = min((one for one in self.segments if one.last == self.segments[-1].last), key=lambda one: -one.first)
        index = self._header(newest)["catalogue"]
        if index is None:  # a merged segment, which is always older than the newest one
            raise CheckFailed(f"the archive at {self._repository.place} has lost its newest segments, and with them its index")
        return ArchiveIndex.of_data(index)

    def load_with_missing(self) -> tuple[ArchiveIndex, list[str]]:
        """Return the newest index, and the files that it names and that the repository lacks."""
        pieces_of = cache(self._pieces_of)

        def look() -> tuple[ArchiveIndex, list[str]]:
            index = self.load()
            return index, missing_files(index, self.segments, self.bases, pieces_of)

        # The agent may merge and remove segments during the first look.
        with contextlib.suppress(CheckFailed):
            index, missing = look()
            if not missing:
                return index, missing
        return look()

    def _pieces_of(self, segment: Segment) -> Sequence[Piece]:
        if segment.pieces is not None:
            return segment.pieces
        return [Piece(**piece) for piece in self._header(segment)["pieces"]]

    def _header(self, segment: Segment) -> dict[str, Any]:
        with _Reader(self._repository.read(segment.entry, SEGMENT_FILE)) as reader:
            return reader.header()

    def add(self, pieces: Sequence[Piece], folder: Path, first: int, last: int, index: ArchiveIndex | None) -> Segment:
        """Store pieces of the files below `folder`. The newest segment contains the index."""
        header = {"pieces": [asdict(one) for one in pieces], "catalogue": index.to_data() if index else None}
        size = sum(one.size for one in pieces)
        tags = {"stack": self._stack, "owner": self._owner, "kind": "segment", "first": str(first), "last": str(last)}
        tags["pieces"] = str(len(pieces))
        for piece in pieces:
            tags[f"{PIECE_TAG}{piece.name}@{piece.offset}"] = str(piece.size)
        with self._repository.store(SEGMENT_FILE, tags, _patience(size)) as upload:
            upload.write(json.dumps(header).encode() + b"\n")
            for one in pieces:
                for chunk in _read(folder / one.name, one.offset, one.size):
                    upload.write(chunk)
            made = Segment(upload.finish(), first, last, tuple(pieces))
        self.segments.append(made)
        return made

    def add_base(self, name: str, folder: Path) -> None:
        """Store a whole base."""
        size = (folder / name).stat().st_size
        tags = {"stack": self._stack, "owner": self._owner, "kind": "base", "name": name}
        with self._repository.store(BASE_FILE, tags, _patience(size)) as upload:
            for chunk in _read(folder / name, 0, size):
                upload.write(chunk)
            self.bases[name] = upload.finish()

    def forget(self, segments: Sequence[Segment], bases: Sequence[str]) -> None:
        """Remove entries; `prune` frees their space. The stack may store nothing meanwhile: its locks are removed first."""
        self.unlock()
        entries = [*(one.entry for one in segments), *(self.bases[name] for name in bases), *self.strays]
        self._repository.forget(entries, ANSWER_SECONDS)
        self.segments = [one for one in self.segments if one not in segments]
        for name in bases:
            del self.bases[name]
        self.strays = []

    def prune(self) -> None:
        """Free the space of removed entries. Raises Busy while another stack is storing something."""
        self._repository.run(*NO_REPACK, seconds=10 * ANSWER_SECONDS)

    def fetch_moment(self, wanted: Mapping[str, int], bases: Collection[str], folder: Path, report: Report) -> None:
        """As `fetch`, from the present segments; repeated when the agent merged and removed one during the reading."""
        for tries_left in reversed(range(FETCH_TRIES)):
            segments = segments_with(wanted, self.load(), self.segments)
            report(f"reading {plural(len(segments), 'segment')} and the bases out of the repository")
            try:
                self.fetch(segments, wanted, bases, folder)
            except ToolkitError:
                self.load()
                if not tries_left or {one.entry for one in segments} <= {one.entry for one in self.segments}:
                    raise
                report("the agent has merged segments meanwhile: reading again")
            else:
                return

    def fetch(self, segments: Iterable[Segment], wanted: Mapping[str, int], bases: Iterable[str], folder: Path) -> None:
        """Write files below `folder`: the first bytes of each in `wanted`, and whole bases. Raises CheckFailed when a part is
        missing."""
        for name in (*wanted, *bases):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_bytes(b"")
        there = dict.fromkeys(wanted, 0)
        for segment in segments:
            with _Reader(self._repository.read(segment.entry, SEGMENT_FILE)) as reader:
                for entry in reader.header()["pieces"]:
                    piece = Piece(**entry)
                    if piece.name not in wanted or piece.offset >= wanted[piece.name]:
                        reader.skip(piece.size)
                        continue
                    with (folder / piece.name).open("r+b") as file:
                        file.seek(piece.offset)
                        for chunk in reader.take(piece.size):
                            file.write(chunk)
                    if piece.offset <= there[piece.name]:  # else something before it is missing
                        there[piece.name] = max(there[piece.name], piece.offset + piece.size)
        if missing := [name for name, size in there.items() if size < wanted[name]]:
            raise CheckFailed(f"the archive in the repository has not all of {', '.join(missing)}")
        for name in bases:
            if name not in self.bases:
                raise CheckFailed(f"{name} is gone from the repository")
            with (folder / name).open("wb") as file:
                for chunk in self._repository.read(self.bases[name], BASE_FILE):
                    file.write(chunk)


def owners(repository: Repository, stack: str) -> list[str]:
    """The owner ids of all stacks called `stack` that have an archive here."""
    return sorted({one.tags.get("owner", "") for one in repository.snapshots(ANSWER_SECONDS, stack=stack)})


def unowned_entries(found: Sequence[RepositoryEntry], owner: str) -> list[str]:
    """The entries of an earlier release that have no copy with an owner yet. Pure.

    A server that only takes new entries keeps the former ones beside their copies.
    """

    def content(one: RepositoryEntry) -> tuple[str | None, ...]:
        return tuple(one.tags.get(name) for name in ("kind", "first", "last", "name"))

    copied = {content(one) for one in found if one.tags.get("owner") == owner}
    return [one.id for one in found if "owner" not in one.tags and content(one) not in copied]


def _of_kind(found: Iterable[RepositoryEntry], kind: str) -> list[RepositoryEntry]:
    """In the order in which they were stored."""
    return [one for one in found if one.tags.get("kind") == kind]


def _segment(entry: RepositoryEntry) -> Segment:
    pieces = []
    for tag, size in entry.tags.items():
        if tag.startswith(PIECE_TAG):
            name, _, offset = tag.removeprefix(PIECE_TAG).rpartition("@")
            pieces.append(Piece(name, int(offset), int(size)))
    has_all_tags = entry.tags.get("pieces") == str(len(pieces))
    return Segment(entry.id, int(entry.tags["first"]), int(entry.tags["last"]), tuple(pieces) if has_all_tags else None)


def _patience(size: int) -> float:
    return STORE_SECONDS + size / STORE_BYTES_PER_SECOND


def _read(path: Path, offset: int, size: int) -> Iterator[bytes]:
    """Bytes of a file; raises CheckFailed when it ends earlier."""
    with path.open("rb") as file:
        file.seek(offset)
        while size:
            data = file.read(min(size, PIPE_BYTES))
            if not data:
                raise CheckFailed(f"{path.name} is shorter than it was")
            size -= len(data)
            yield data


class _Reader:
    """The line of JSON and the pieces of a segment, in the order in which they come."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._rest = b""

    def header(self) -> dict[str, Any]:
        parts = []
        while (end := self._rest.find(b"\n")) < 0:
            parts.append(self._rest)
            self._rest = self._next()
        parts.append(self._rest[:end])
        self._rest = self._rest[end + 1 :]
        found: dict[str, Any] = json.loads(b"".join(parts))
        return found

    def take(self, size: int) -> Iterator[bytes]:
        while size:
            self._rest = self._rest or self._next()
            data, self._rest = self._rest[:size], self._rest[size:]
            size -= len(data)
            yield data

    def skip(self, size: int) -> None:
        for _ in self.take(size):
            pass

    def _next(self) -> bytes:
        try:
            return next(self._chunks)
        except StopIteration:
            raise CheckFailed("a segment of the archive ends before all of its pieces") from None

    def __enter__(self) -> "_Reader":
        return self

    def __exit__(self, *_: object) -> None:
        self._chunks.close()  # type: ignore[attr-defined]
