"""Reads the times in append-only files: annotations between commands (`#TS:1700000000`).

All commands are parsed, because a value may look like an annotation.
"""

from dataclasses import dataclass
from pathlib import Path

from topologies.data.file_formats import TIMESTAMP, Damaged, Truncated, parse_number, read_line, skip_words


@dataclass(frozen=True)
class Annotations:
    """What `scan` found; see `Increment`. `whole` is the number of bytes up to the end of the last complete command.

    `damaged`: what follows is not a command. An incomplete command is no damage, because the server was writing it.
    """

    first: int | None
    last: int | None
    leads: bool
    clock_back: tuple[int, int] | None
    whole: int
    damaged: bool = False


UNREAD = Annotations(None, None, leads=False, clock_back=None, whole=0)
"""For an increment that was not read yet."""


def scan(path: Path, known: Annotations = UNREAD, end: int | None = None) -> Annotations:
    """Read an increment from where `known` ended, up to `end` bytes of the file (None: all of it)."""
    if known.damaged:
        return known
    first, last, leads, back, whole, damaged = known.first, known.last, known.leads, known.clock_back, known.whole, False
    with path.open("rb", buffering=1 << 20) as file:
        file.seek(whole)
        try:
            while line := read_line(file):
                second = parse_number(line[len(TIMESTAMP) :]) if line.startswith(TIMESTAMP) else None
                if second is None and not line.startswith(b"*"):
                    raise Damaged
                if second is None:
                    skip_words(file, parse_number(line[1:]))
                if end is not None and file.tell() > end:
                    break
                if second is not None:
                    leads = leads or whole == 0
                    if last is not None and second < last:
                        back = (min(second, back[0]) if back else second, max(last, back[1]) if back else last)
                    first = second if first is None else first
                    last = second
                whole = file.tell()
        except Truncated:
            pass
        except Damaged:
            damaged = True
    return Annotations(first, last, leads, back, whole, damaged)
