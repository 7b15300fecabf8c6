"""Copies a node's append-only files into an archive while the server writes them.

Increments only grow, and get a new number at every rewrite, so the copy follows them byte by byte. A file that the server deletes
after a rewrite stays readable through the open handle. When a file no longer begins with what was copied (the server removed
a damaged end), the numbers go back (a restore replaced the files), or an increment was deleted before its end was copied (nobody
had it open during a rewrite), a new chapter begins: a folder that needs nothing from earlier ones.

A new chapter also begins when the server may have been given other data. After a full synchronization a replica writes to a file
that is in no manifest until there is a base for it; then both replace all files at once (`AOF_WAIT_REWRITE` in aof.c). A usual
rewrite ends with the same manifest, but lists the new increment beside the old one while it lasts. When nobody saw that, the new
increment continues the old one only if the server was seen to write to the old one as the primary that it still is.

The notes beside the copies are replaced too often to sync each version to the disk, so a power cut may leave empty ones. Then
the chapter has ended, and what it holds counts only as far as it is in the repository.
"""

import contextlib
import json
import os
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from topologies.backup.point_in_time.aof_scanner import Annotations, scan
from topologies.backup.point_in_time.node_files import NodeFiles, OpenFile
from topologies.backup.point_in_time.restore_plan import (
    Base,
    Increment,
    NodeArchive,
    RoleRecord,
    role_of_data,
)
from topologies.data.file_formats import ManifestLine, created_at, parse_manifest
from topologies.errors import ToolkitError
from topologies.stack.inventory import DEFAULT_DATABASES

MANIFEST = "appendonly.aof.manifest"
INDEX, LOOKS, STATUS = "bases.json", "looks.jsonl", "status.json"
INCREMENTS = "*.incr.aof"
CHUNK_BYTES = 1 << 20
BASE_BYTES_PER_STEP = 64 << 20
"""A base is copied in steps of this size, so that increments do not wait."""
COMPARED_BYTES = 256
TRIES = 5


class Restarted(Exception):
    """What the server has now does not continue what was copied."""


class DamagedChapter(ToolkitError):
    """The notes of a chapter cannot be read, as after a power cut."""


@dataclass
class _Open:
    """A file that is being copied: both handles, and how far it was copied."""

    listed: ManifestLine
    source: OpenFile
    target: int
    position: int

    def step(self, most: int | None = None) -> bool:
        """Copy what is new, at most `most` bytes; returns whether the end was reached. Raises Restarted."""
        before = min(COMPARED_BYTES, self.position)
        if self.source.read(before, self.position - before) != os.pread(self.target, before, self.position - before):
            raise Restarted(self.listed.name)
        copied = 0
        while most is None or copied < most:
            data = self.source.read(CHUNK_BYTES, self.position)
            if not data:
                return True
            os.pwrite(self.target, data, self.position)
            self.position += len(data)
            copied += len(data)
        return False

    def close(self) -> None:
        self.source.close()
        os.close(self.target)


class AofCopier:
    """Follows one node. `source` are its files, `target` its folder in the archive, `databases` how many the server has.

    Raises DamagedChapter once when the newest chapter is damaged; the next copier goes on in a new one.
    """

    def __init__(self, source: NodeFiles, target: Path, databases: int = DEFAULT_DATABASES) -> None:
        self._databases = databases
        self._source = source
        self._target = target
        self._open: dict[str, _Open] = {}
        self._bases: list[Base] = []
        self._first_increment: dict[str, int] = {}
        self._newest = 0
        self._unfinished = 0
        """The first increment whose end was not copied yet; 0 in a new chapter."""
        self._history = self._written_in = ""
        """The history at the last step, and the one in which the server was seen to write to the newest increment."""
        self._same: set[str] = set()
        self.latest_clock = 0.0
        """The latest time that the server's clock has shown. A server that runs writes no annotation before that has passed."""
        chapters = [int(path.name) for path in target.glob("[0-9]*")]
        self._chapter = max(chapters, default=0)
        if chapters:
            try:
                status, _, self._bases = _notes(self._folder)
            except DamagedChapter:
                self._begin_chapter()
                raise
            self._newest = max((_sequence(path.name) for path in self._folder.glob(INCREMENTS)), default=0)
            self._unfinished = self._newest
            if status:
                self._unfinished = status.get("unfinished", self._newest)  # earlier releases did not note it
                self.latest_clock = status.get("latest_clock", status["covered"])
                self.look(RoleRecord(status["covered"], primary=False))  # its role since then is unknown
        else:
            self._begin_chapter()

    @property
    def _folder(self) -> Path:
        return self._target / str(self._chapter)

    def step(self, covered: float | None, offset_seconds: float = 0.0, history: str = "", is_rewriting: bool = False) -> None:
        """Copy what is new. Everything that the server wrote until `covered`, by its own clock, is in its files; None: it
        does not answer. `history` is the id of a primary's data, which it loses with its role; "" for a replica, or while it
        writes no file. `is_rewriting`: it may write to a file that is not in the manifest yet."""
        if history != self._written_in:
            self._written_in = ""
        try:
            self._follow(history)
            done = self._copy(history)
        except Restarted:
            self._begin_chapter()
            self._follow(history)
            done = self._copy(history)
        self._history = history
        if done and covered is not None and not (is_rewriting and not self._is_written(history)):
            status = {
                "covered": covered,
                "clock_offset_seconds": offset_seconds,
                "databases": self._databases,
                "unfinished": self._unfinished,
                "latest_clock": self.latest_clock,
            }
            self._write(self._folder / STATUS, json.dumps(status))

    def look(self, look: RoleRecord) -> None:
        """Note a change of the node's role or slots."""
        line = json.dumps(asdict(look)) + "\n"
        with (self._folder / LOOKS).open("a") as file:
            file.write(line)
            file.flush()
            os.fsync(file.fileno())
        self._give(self._folder / LOOKS)

    @property
    def chapter(self) -> int:
        """The number of the present chapter; a new one needs its own notes of the role."""
        return self._chapter

    def close(self) -> None:
        """Let go of all files. The next step opens them again."""
        for one in self._open.values():
            one.close()
        self._open.clear()
        self._same.clear()

    # ---- steps ------------------------------------------------------------------------------------------------------

    def _is_written(self, history: str) -> bool:
        """Whether the server is known to write to the newest increment, and to have had no other data since."""
        return history != "" and history == self._written_in

    def _follow(self, history: str) -> None:
        """Open new files of the manifest. Raises Restarted when a file was replaced under the same name."""
        for attempt in range(TRIES):
            try:
                listed = parse_manifest(self._source.head(MANIFEST).read().decode())
                increments = [one.sequence for one in listed if one.kind == "i"]
                self._require_onward(listed, increments, history)
                for one in listed:
                    if one.kind == "b" and increments:
                        self._first_increment.setdefault(one.name, min(increments))
                    if one.kind == "i" and one.name in self._open:
                        self._require_same(self._open[one.name])
                    elif one.kind in "bi" and one.name not in self._open and one.name not in {b.name for b in self._bases}:
                        self._open[one.name] = self._handle(one)
            except FileNotFoundError:  # a rewrite ended between reading the manifest and opening
                if attempt == TRIES - 1:
                    raise
                continue
            self._listed = {one.name for one in listed if one.kind in "bi"}
            return

    def _require_same(self, one: _Open) -> None:
        if self._source.inode(one.listed.name) != one.source.inode:
            raise Restarted(one.listed.name)

    def _require_onward(self, listed: Sequence[ManifestLine], increments: Sequence[int], history: str) -> None:
        """A server only counts up, and never changes a base. Raises Restarted when the files are others, when the rest of an
        increment cannot be copied any more, or when the data may be others."""
        newest = max(increments, default=self._newest)
        if newest < self._newest:
            raise Restarted(f"increment {newest}")
        opened = {one.listed.sequence for one in self._open.values() if one.listed.kind == "i"}
        if self._unfinished and self._unfinished not in {*increments, *opened}:
            raise Restarted(f"increment {self._unfinished}")
        if self._newest and min(increments, default=0) > self._newest and not self._is_written(history):
            raise Restarted(f"increment {newest}")
        known = {base.name: base.made for base in self._bases}
        for one in listed:
            if one.kind == "b" and one.name in known and one.name not in self._same:
                if created_at(self._source.head(one.name)) != known[one.name]:
                    raise Restarted(one.name)
                self._same.add(one.name)
        self._newest = newest

    def _handle(self, listed: ManifestLine) -> _Open:
        path = self._folder / listed.name
        source = self._source.open(listed.name)
        target = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
        self._give(path)
        if listed.kind == "i":
            self._unfinished = self._unfinished or listed.sequence
        return _Open(listed, source, target, os.fstat(target).st_size)

    def _copy(self, history: str) -> bool:
        """Copy increments to their ends, then a part of the base; returns whether there is a complete base."""
        for name, one in list(self._open.items()):
            if one.listed.kind == "i":
                before = one.position
                one.step()
                if one.position > before and one.listed.sequence == self._newest and history == self._history:
                    self._written_in = history
                os.fdatasync(one.target)
                if one.listed.sequence < self._newest:  # the server has gone on to another file
                    self._unfinished = max(self._unfinished, one.listed.sequence + 1)
                if name not in self._listed:
                    one.close()
                    del self._open[name]
        for name, one in list(self._open.items()):
            if one.listed.kind == "b" and one.step(BASE_BYTES_PER_STEP):
                os.fsync(one.target)
                one.close()
                del self._open[name]
                self._add_base(one.listed)
        return bool(self._bases)

    def _add_base(self, listed: ManifestLine) -> None:
        with (self._folder / listed.name).open("rb") as file:
            when = created_at(file)
        if when is not None and listed.name in self._first_increment:
            self._bases.append(Base(listed.name, listed.sequence, when, self._first_increment[listed.name]))
            self._write(self._folder / INDEX, json.dumps([asdict(base) for base in self._bases]))

    def _begin_chapter(self) -> None:
        self.close()
        self._chapter = max(self._chapter + 1, time.time_ns() // 1_000_000)  # a name that no other archive of this node has
        self._bases, self._first_increment, self._newest, self._unfinished, self._same = [], {}, 0, 0, set()
        self._history = self._written_in = ""
        self._folder.mkdir(parents=True)
        for path in (self._target, self._folder):
            self._give(path, 0o700)

    def _write(self, path: Path, text: str) -> None:
        draft = path.with_suffix(".new")
        draft.write_text(text)
        self._give(draft)
        draft.replace(path)

    def _give(self, path: Path, mode: int = 0o600) -> None:
        path.chmod(mode)


def _notes(folder: Path) -> tuple[dict[str, Any], list[RoleRecord], list[Base]]:
    """The status, roles and bases of a chapter, each empty when there is none yet. Raises DamagedChapter."""

    def read(name: str, missing: str) -> str:
        return (folder / name).read_text() if (folder / name).exists() else missing

    try:
        return (
            json.loads(read(STATUS, "{}")),
            [role_of_data(json.loads(line)) for line in read(LOOKS, "").splitlines()],
            [Base(**one) for one in json.loads(read(INDEX, "[]"))],
        )
    except ValueError:
        raise DamagedChapter(f"its notes in {folder} are damaged, as after a power cut; it is copied anew") from None


def read_archive(folder: Path, shards: Mapping[str, int], scanned: Callable[[Path], Annotations] = scan) -> Iterator[NodeArchive]:
    """The copies below `folder` of every node in `shards` (name to shard), chapter by chapter.

    `scanned` returns the annotations of an increment. The status is read before the files, so they contain what it covers.
    """
    for node, shard in shards.items():
        for chapter in sorted((folder / node).glob("[0-9]*"), key=lambda path: int(path.name)):
            with contextlib.suppress(DamagedChapter):  # the copier reports it
                if found := _chapter(chapter, node, shard, scanned):
                    yield found


def _chapter(folder: Path, node: str, shard: int, scanned: Callable[[Path], Annotations]) -> NodeArchive | None:
    status, looks, bases = _notes(folder)
    if not status or not looks:
        return None
    increments = [increment_of(path.name, scanned(path)) for path in folder.glob(INCREMENTS)]
    return NodeArchive(
        node,
        shard,
        tuple(base for base in bases if (folder / base.name).exists()),
        tuple(sorted(increments, key=lambda one: one.sequence)),
        tuple(looks),
        status["covered"],
        status["clock_offset_seconds"],
        f"{node}/{folder.name}",
        status.get("databases", DEFAULT_DATABASES),
    )


def increment_of(name: str, annotations: Annotations) -> Increment:
    """An increment with its annotations; its sequence is a part of its name."""
    return Increment(
        name,
        _sequence(name),
        annotations.first,
        annotations.last,
        annotations.leads,
        annotations.clock_back,
        annotations.whole,
        annotations.damaged,
    )


def _sequence(name: str) -> int:
    return int(name.split(".")[-3])


def annotations_of(one: Increment) -> Annotations:
    """The annotations of an increment."""
    return Annotations(one.first, one.last, one.leads, one.clock_back, one.whole_bytes, one.damaged)
