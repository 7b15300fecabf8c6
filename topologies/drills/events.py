"""The records of a history. Standard library only, because client containers use them too.

All times are whole nanoseconds on ONE monotonic clock, that of the machine on which the clients run, counted from the
`origin` in the first record. An operation ends `ok` (acknowledged), `fail` (it certainly did not happen) or `info` (nobody
knows: a time-out, or a connection that broke after the request was sent).

Operations are millions, so each is a short JSON array; everything else is a JSON object that names its `record`:

    ["w", client, op, lane, value, node, start, took, late, outcome, error]
    {"record": "fault", "at": 12000000000, "stage": "inject", …}
"""

import json
from collections.abc import Mapping
from types import UnionType
from typing import Any, Literal, NamedTuple, get_args, get_origin, get_type_hints

VERSION = 1
CHUNK = 1000
"""How many writes of one lane share a key, a stream: with a key per write, each would take 100 bytes instead of 20."""

NOTHING_HEALED = "nothing to heal"
"""The text of a heal that only marks the end of a fault."""

Kind = Literal["write", "read"]
Outcome = Literal["ok", "fail", "info"]
Stage = Literal["cut", "inject", "evidence", "survival", "effects", "heal", "healed", "unhealthy"]
RoleWord = Literal["primary", "replica", "suspect", "failed", "down"]


class Start(NamedTuple):
    """The first record. `origin` is the reading of the monotonic clock that counts as 0, `wall` the UTC time at that moment."""

    version: int
    run: str
    stack: str
    topology: str
    clock: str
    origin: int
    wall: str


class Client(NamedTuple):
    """One simulated application instance. `side` is `main`, or the name of the part of a partition it sits in."""

    client: int
    name: str
    side: str = "main"
    mode: str = "plain"


class Lane(NamedTuple):
    """One sequence of writes by one client to one slot. The names of its streams begin with `key`."""

    lane: int
    client: int
    key: str
    slot: int | None
    shard: int | None


class Reserve(NamedTuple):
    """The lane may attempt values up to `upto`. Recorded in advance, so that the end of a torn history shows no phantoms."""

    lane: int
    upto: int


class Operation(NamedTuple):
    """One request and its end. For a write `value` is its number in the lane; for a read it is the newest number seen.

    `late` is how long after its planned time the request started (open loop): latency counts from the planned time.
    """

    kind: Kind
    client: int
    op: int
    lane: int
    value: int
    node: str | None
    start: int
    end: int
    late: int
    outcome: Outcome
    error: str | None = None

    @property
    def latency(self) -> int:
        """Nanoseconds from the planned start to the end."""
        return self.end - self.start + self.late


class Shed(NamedTuple):
    """Writes that were never sent, because their client was busy until after their time-out. So they certainly did not happen."""

    client: int
    lane: int
    writes: int
    start: int
    end: int


class Phase(NamedTuple):
    """A phase of the drill begins: `begin` (of a repetition), `steady`, `fault`, `recovery`, `stop` (of the load), `audit`."""

    at: int
    name: str
    repetition: int = 1


class Fault(NamedTuple):
    """A step of a fault, between `at` and `until`. `kind` decides which objectives apply. Stage `cut`: a backup was made.
    Stage `survival`: `targets` are the servers that ended, although this fault must not end any. Stage `effects`: `targets` are
    nodes that a change disturbed which nobody may notice. Stage `unhealthy`: the stack did not recover after the heal."""

    at: int
    until: int
    fault: str
    kind: str
    stage: Stage
    targets: tuple[str, ...]
    shards: tuple[int, ...]
    text: str = ""


class Role(NamedTuple):
    """A role changed, according to the node `seen_by` (often `node` itself)."""

    at: int
    node: str
    shard: int
    role: RoleWord
    seen_by: str


class State(NamedTuple):
    """The state of one node at a named `moment`; None where it could not be asked.

    `claims` is its view of the stack by subject, for instance {"node-1-2": "primary of 0-5460"}.
    """

    at: int
    moment: str
    node: str
    shard: int
    role: str | None
    writable: bool | None
    claims: Mapping[str, str] | None


class Replicas(NamedTuple):
    """How many replicas of a shard are in sync; None when that could not be asked."""

    at: int
    shard: int
    in_sync: int | None
    expected: int


class Stall(NamedTuple):
    """From `at` to `until` a process of the drill (`where`) should have run, but could not."""

    at: int
    until: int
    where: str


class CpuWait(NamedTuple):
    """Of the time from `at` to `until`, some process had work to do but no processor for `waited`. `where` as in Stall."""

    at: int
    until: int
    waited: int
    where: str


class FinalRead(NamedTuple):
    """What the shard holds of the values `first` to `last` of a lane: ranges that are `present`, entries with `wrong` content.

    With an `error`, the values could not be read: their writes are unknown, neither lost nor kept.
    """

    at: int
    lane: int
    first: int
    last: int
    present: tuple[tuple[int, int], ...]
    wrong: tuple[tuple[int, str], ...] = ()
    node: str | None = None
    error: str | None = None


class KeyCount(NamedTuple):
    """How many keys the primaries held before the load began, or after its keys were removed."""

    at: int
    moment: Literal["before", "after"]
    keys: int


class Event(NamedTuple):
    """What one instance (`actor`) of the workload `use` did from `start` to `end`.

    `subject` is what it was done to (a lock, a job, a key). The `verb` decides what `value` and `other` mean.
    """

    use: str
    actor: int
    verb: str
    subject: str
    value: int
    other: int
    start: int
    end: int
    outcome: Outcome
    error: str | None = None


class Tally(NamedTuple):
    """How many events of a workload one process recorded. Without it, nobody knows whether any are missing."""

    at: int
    use: str
    events: int


class Note(NamedTuple):
    """Something a reader should know, for instance that a client process ended."""

    at: int
    text: str


class End(NamedTuple):
    """The last record of a repetition. `operations` is how many were recorded in it."""

    at: int
    operations: int
    repetition: int = 1


class Damage(NamedTuple):
    """Created by the reader, never written: a line that is no record; `torn` if it is the unfinished last line."""

    line: int
    reason: str
    torn: bool


Marker = (
    Start
    | Client
    | Lane
    | Reserve
    | Shed
    | Phase
    | Fault
    | Role
    | State
    | Replicas
    | Stall
    | CpuWait
    | FinalRead
    | KeyCount
    | Event
    | Tally
    | Note
    | End
)
Record = Operation | Marker | Damage

_MARKERS: dict[str, Any] = {
    "start": Start, "client": Client, "lane": Lane, "reserve": Reserve, "shed": Shed, "phase": Phase, "fault": Fault,
    "role": Role, "state": State, "replicas": Replicas, "stall": Stall, "cpu-wait": CpuWait,
    "final": FinalRead, "keys": KeyCount, "event": Event, "tally": Tally, "note": Note, "end": End,
}  # fmt: skip
_NAMES = {cls: name for name, cls in _MARKERS.items()}
_HINTS = {cls: get_type_hints(cls) for cls in _NAMES}
_LETTER = {"write": "w", "read": "r"}
_KIND: dict[str, Kind] = {"w": "write", "r": "read"}
_OUTCOMES = frozenset(get_args(Outcome))
_FIELDS = 10
_decoder: Any = json.JSONDecoder()
_scan = _decoder.scan_once


def encode(record: Operation | Marker) -> str:
    """One line of a history, without its line end."""
    if isinstance(record, Operation):
        row: list[Any] = [_LETTER[record.kind], record.client, record.op, record.lane, record.value, record.node]
        row += [record.start, record.end - record.start, record.late, record.outcome]
        if record.error is not None:
            row.append(record.error)
        return json.dumps(row, separators=(",", ":"), ensure_ascii=False)
    fields = {"record": _NAMES[type(record)], **record._asdict()}
    return json.dumps(fields, separators=(",", ":"), ensure_ascii=False)


def decode(line: str | bytes) -> Operation | Marker:
    """The record in a line; raises ValueError with the reason when it is none."""
    data = _load(line)
    if type(data) is list:
        return _operation(data)
    if not isinstance(data, dict):
        raise ValueError("neither an operation nor a record")  # noqa: TRY004 - one kind of error for a bad line
    name = data.pop("record", None)
    cls = _MARKERS.get(name) if isinstance(name, str) else None
    if cls is None:
        raise ValueError(f"unknown record {name!r}")
    hints = _HINTS[cls]
    if unknown := set(data) - set(hints):
        raise ValueError(f"{name} has unknown fields {', '.join(sorted(unknown))}")
    try:
        marker: Marker = cls(**{key: _convert(value, hints[key], f"{name}.{key}") for key, value in data.items()})
    except TypeError as error:
        raise ValueError(f"{name}: {error}") from None
    return marker


def _load(line: str | bytes) -> Any:
    """The same as json.loads, but faster for lines that `encode` wrote: no guess at the encoding, no space to skip."""
    text = line.decode() if isinstance(line, bytes) else line
    try:
        data, end = _scan(text, 0)
    except StopIteration:
        return json.loads(line)
    rest = text[end:]
    return data if not rest or rest == "\n" else json.loads(line)


def _operation(row: list[Any]) -> Operation:
    if not _FIELDS <= len(row) <= _FIELDS + 1:
        raise ValueError(f"an operation has {_FIELDS} or {_FIELDS + 1} fields, this line has {len(row)}")
    letter, client, op, lane, value, node, start, took, late, outcome = row[:_FIELDS]
    if not (type(client) is type(op) is type(lane) is type(value) is type(start) is type(took) is type(late) is int):
        raise ValueError("an operation whose numbers are not whole numbers")
    if value < 0 or took < 0:
        raise ValueError("an operation with a negative value or duration")
    kind = _KIND.get(letter) if isinstance(letter, str) else None
    if kind is None or outcome not in _OUTCOMES or not (node is None or type(node) is str):
        raise ValueError("an operation with an unknown kind, outcome or node")
    error = row[_FIELDS] if len(row) > _FIELDS else None
    return Operation(kind, client, op, lane, value, node, start, start + took, late, outcome, error)


def _convert(value: Any, hint: Any, where: str) -> Any:
    """`value` as the type `hint` (lists become tuples); raises ValueError with the field."""
    origin = get_origin(hint)
    if origin is Literal:
        fits = value in get_args(hint)
    elif origin is UnionType:
        if value is None and type(None) in get_args(hint):
            return None
        inner = next(arg for arg in get_args(hint) if arg is not type(None))
        return _convert(value, inner, where)
    elif origin is tuple:
        if isinstance(value, list):
            parts = get_args(hint)
            if parts[-1] is Ellipsis:
                return tuple(_convert(item, parts[0], where) for item in value)
            if len(parts) == len(value):
                return tuple(_convert(item, part, where) for item, part in zip(value, parts, strict=True))
        fits = False
    elif origin is not None:  # a mapping of strings
        fits = isinstance(value, dict) and all(type(one) is str for one in value.values())
    else:
        fits = type(value) is hint
    if not fits:
        raise ValueError(f"{where} is {value!r}")
    return value
