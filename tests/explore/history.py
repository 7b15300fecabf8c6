"""What happened in a scenario, as the judges see it. Pure."""

from dataclasses import dataclass

Keys = frozenset[str]


@dataclass(frozen=True)
class Advice:
    command: str
    gives_up_data: bool = False


@dataclass(frozen=True)
class Confirmed:
    """Keys that the stack acknowledged, and that have left all buffers, so that no loss window of the guarantees covers them.

    `in_every_copy` marks the first keys where nodes have files: every replica, snapshot and backup has them.
    """

    keys: Keys
    in_every_copy: bool = False


@dataclass(frozen=True)
class Struck:
    """An accident. `destroyed` are the keys whose last copy it took. One that is `harmless` damaged no copy at all."""

    what: str
    destroyed: Keys = frozenset()
    harmless: bool = False


@dataclass(frozen=True)
class Ran:
    """A command that has ended. `code` is None if it hung. `broken_promise` is the effect that is missing after exit code 0."""

    command: str
    code: int | None
    text: str = ""
    advice: tuple[Advice, ...] = ()
    gives_up_data: bool = False
    seconds: float = 0.0
    was_advised: bool = False
    was_interrupted: bool = False
    broken_promise: str = ""


@dataclass(frozen=True)
class Recovered:
    """The end of following the advice. `problems` are those that `status` still has; none means ok."""

    problems: tuple[str, ...] = ()


@dataclass(frozen=True)
class ReportedOk:
    """`status` of one site ended with 0. `writable_sites` had a primary both before and after it."""

    site: str
    writable_sites: int = 1


@dataclass(frozen=True)
class Inspected:
    """What an application finds while `status` is ok. `kept` are the keys in files that nodes have put aside."""

    served: Keys
    kept: Keys = frozenset()
    refusal: str = ""


@dataclass(frozen=True)
class Probed:
    """A last fault that the spec promises to survive; `failure` is empty if the stack did."""

    fault: str
    failure: str = ""


Event = Confirmed | Struck | Ran | Recovered | ReportedOk | Inspected | Probed
