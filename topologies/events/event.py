"""An event of the timeline. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any


class Kind(StrEnum):
    """The values are public, as `kind` of `events --json`."""

    START = "start"
    STOP = "stop"
    CRASH = "crash"
    SWITCHOVER = "switchover"
    FAILOVER = "failover"
    COMMAND = "command"
    BACKUP = "backup"
    ALERT = "alert"
    ALERT_END = "alert_end"
    SLOW_COMMAND = "slow_command"


@dataclass(frozen=True)
class Event:
    """`at` is a Unix time. `details` are further keys of --json."""

    at: float
    kind: Kind
    text: str
    nodes: tuple[str, ...] = ()
    details: Mapping[str, Any] = field(default_factory=dict)
