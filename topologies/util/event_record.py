"""A line of an event file, from which `events` makes most of its timeline. Pure."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

RECORD_START = '{"at":'
LAST_SECOND = 32_503_680_000
"""Of the year 2999. A later time is damage, and no calendar can show it."""


@dataclass(frozen=True)
class Record:
    """A line of an event file (topologies/node/event_files.sh). `node` is the one on whose volume it was found."""

    at: float
    kind: str
    node: str = ""
    fields: Mapping[str, Any] = field(default_factory=dict)

    @property
    def line(self) -> str:
        return json.dumps({"at": round(self.at, 3), "kind": self.kind, **self.fields}, separators=(",", ":"))

    def text(self, name: str) -> str:
        return str(self.fields.get(name) or "")

    def number(self, name: str) -> int | None:
        """A field that a node's script has written as text."""
        value = str(self.fields.get(name, ""))
        return int(value) if value.isdecimal() else None


def parse_records(node: str, text: str) -> Iterator[Record]:
    """The records of a file. A full disk or a power cut may have left half of one, and the next one then shares its line."""
    for line in text.split("\n"):
        _, start, rest = line.rpartition(RECORD_START)
        try:
            fields = json.loads(start + rest) if start else {}
            record = Record(float(fields.pop("at")), str(fields.pop("kind")), node, fields)
        except (ValueError, KeyError, TypeError):
            continue
        if 0 < record.at < LAST_SECOND:
            yield record
