"""What happened in a scenario, as the judges see it. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from tests.explore.values import Values
from topologies.drills.events import Record

Keys = frozenset[str]


@dataclass(frozen=True)
class Finding:
    """Two runs have found the same fault if their findings have the same `kind`."""

    kind: str
    text: str

    def __str__(self) -> str:
        return f"{self.kind}: {self.text}"


@dataclass(frozen=True)
class Advice:
    """With `is_sequel`, it is the next step after the advice before it, and no alternative."""

    command: str
    gives_up_data: bool = False
    is_sequel: bool = False


@dataclass(frozen=True)
class Confirmed:
    """Keys that the stack acknowledged, and that have left all buffers, so that no loss window of the guarantees covers them.

    `in_every_copy` marks the first keys where nodes have files: every replica, snapshot and backup has them.
    """

    keys: Keys
    in_every_copy: bool = False


@dataclass(frozen=True)
class Struck:
    """An accident. `destroyed` are the keys whose last copy it took. One that is `harmless` damaged no copy at all.

    After one that `evicts`, the servers were entitled to drop keys.
    """

    what: str
    destroyed: Keys = frozenset()
    harmless: bool = False
    evicts: bool = False


@dataclass(frozen=True)
class Ran:
    """A command that has ended. `code` is None if it hung. `broken_promise` is the effect that is missing after exit code 0.

    `passed_over` is a running node whose copy was newer than the one that the command has chosen.
    """

    command: str
    code: int | None
    text: str = ""
    advice: tuple[Advice, ...] = ()
    gives_up_data: bool = False
    seconds: float = 0.0
    was_advised: bool = False
    was_interrupted: bool = False
    broken_promise: str = ""
    passed_over: str = ""


@dataclass(frozen=True)
class Recovered:
    """The end of following the advice. `problems` are those that `status` still has; none means ok."""

    problems: tuple[str, ...] = ()
    at: int = 0


@dataclass(frozen=True)
class Returned:
    """Nodes and links are back."""

    at: int


@dataclass(frozen=True)
class Allowed:
    """The seconds for which an accident or command may stop writes, and the seconds of writes that it may lose.

    It lasts from `at` until a time, or until the next event of a type. All times are nanoseconds since the scenario began.
    """

    what: str
    at: int
    until: float | type[Returned] | type[Recovered]
    pause: float
    lost: float


@dataclass(frozen=True)
class Looked:
    """A run of `status` for the site that takes the writes."""

    at: int
    until: int
    state: str


@dataclass(frozen=True)
class Audited:
    """The application's writes and the machine's stalls so far, and the journal and values of each client's lanes now.

    `watched` is the lane of the first shard, and `clients` are the names of the clients.
    """

    records: Sequence[Record]
    lanes: Mapping[tuple[int, int], tuple[Sequence[int], Values]]
    watched: int
    clients: Sequence[str]


@dataclass(frozen=True)
class Compared:
    """How the recovered stack differs from `what`."""

    what: str
    differences: tuple[str, ...]


@dataclass(frozen=True)
class ReportedOk:
    """`status` of one site ended with 0. `writable_sites` had a primary both before and after it."""

    site: str
    writable_sites: int = 1


@dataclass(frozen=True)
class Inspected:
    """What an application finds while `status` is ok. `kept` are the keys in files that nodes have put aside.

    `wrong_answers` are those of modules about the data that was written with the first keys.
    """

    served: Keys
    kept: Keys = frozenset()
    refusal: str = ""
    wrong_answers: tuple[str, ...] = ()


@dataclass(frozen=True)
class Probed:
    """A last fault that the spec promises to survive; `failure` is empty if the stack did."""

    fault: str
    failure: str = ""


Event = Confirmed | Struck | Ran | Recovered | ReportedOk | Inspected | Probed | Returned | Allowed | Looked | Audited | Compared
