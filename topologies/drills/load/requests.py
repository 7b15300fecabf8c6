"""Which node a request went to, whether it was sent at all, and what its error means.

redis-py hides this, but "certainly not done" and "nobody knows" depend on it. So the method through which every request passes is
wrapped, in the client process only. It runs once per request, so it must be fast.
"""

import re
import threading
from typing import Any

import redis
from redis.connection import AbstractConnection

from topologies.drills.events import Outcome

REFUSALS = (
    redis.ReadOnlyError,
    redis.OutOfMemoryError,
    redis.BusyLoadingError,
    redis.AuthenticationError,
    redis.exceptions.AuthorizationError,
    redis.exceptions.NoPermissionError,
    redis.exceptions.ClusterDownError,
    redis.exceptions.AskError,
    redis.exceptions.TryAgainError,
)
REFUSAL_CODES = ("NOREPLICAS ", "MISCONF ", "BUSY ", "WRONGTYPE ")
"""Answers of a server that did nothing; redis-py has no class for these codes. Any other error may come from a proxy that has
passed the request on."""
TRACKED = frozenset({"XADD", "XREVRANGE", "XRANGE"})
CONFIRMATIONS = frozenset({"WAIT", "WAITAOF"})


class LastRequest:
    """The last request of one thread: its connection, and how often it was sent.

    `confirmed_on_same_connection` tells that WAIT used the connection of its write; on another one it would prove nothing.
    """

    __slots__ = ("confirmed_on_same_connection", "connection", "sends")

    def __init__(self) -> None:
        self.connection: Any = None
        self.sends = 0
        self.confirmed_on_same_connection = False

    def begin(self) -> None:
        """A new request starts."""
        self.connection = None
        self.sends = 0

    @property
    def address(self) -> tuple[str, int] | None:
        """The node that it was sent to last, also behind an endpoint (connections.py); None if nothing was sent."""
        connection = self.connection
        return None if connection is None else getattr(connection, "node_address", (connection.host, connection.port))


class _Local(threading.local):
    def __init__(self) -> None:
        self.last_request = LastRequest()


_local = _Local()


def last_request() -> LastRequest:
    """The last request of this thread."""
    return _local.last_request


def track_requests() -> None:
    """Wrap redis-py's connections; once per process."""
    original: Any = AbstractConnection.send_command
    patched: Any = AbstractConnection

    def send_command(self: Any, *args: Any, **kwargs: Any) -> Any:
        command = args[0]
        if command in TRACKED:
            request = _local.last_request
            request.connection = self
            request.sends += 1
        elif command in CONFIRMATIONS:
            _local.last_request.confirmed_on_same_connection = _local.last_request.connection is self
        return original(self, *args, **kwargs)

    patched.send_command = send_command


ALREADY_WRITTEN = "order"
"""The entry, or a later one, is in the stream."""
_NOT_ALLOWED = re.compile(r"[^a-z0-9.:/-]+")
_NAMES_BY_TEXT = (
    ("no master found", "no-primary"),
    ("previous master is now a slave", "readonly"),
    ("smaller than the target stream", ALREADY_WRITTEN),
    ("not covered", "slot-not-covered"),
    ("cannot be connected", "no-node"),
    ("refused", "refused"),
    ("no route", "unreachable"),
    ("unreachable", "unreachable"),
    ("reset", "reset"),
    ("broken pipe", "reset"),
    ("closed", "closed"),
    ("timeout", "timeout"),
    ("timed out", "timeout"),
)
_NAMES_BY_TYPE: dict[type, str] = {
    redis.ReadOnlyError: "readonly",
    redis.BusyLoadingError: "loading",
    redis.AuthenticationError: "auth",
    redis.OutOfMemoryError: "oom",
    redis.exceptions.ClusterDownError: "clusterdown",
    redis.exceptions.MasterDownError: "masterdown",
    redis.exceptions.MovedError: "moved",
    redis.exceptions.AskError: "ask",
    redis.exceptions.TryAgainError: "tryagain",
    redis.exceptions.NoPermissionError: "noperm",
}


def error_name(error: BaseException) -> str:
    """One short word for an error: the server's own first word in small letters, or what happened to the connection."""
    text = str(error)
    lowered = text.lower()
    for part, name in _NAMES_BY_TEXT:
        if part in lowered:
            return name
    if isinstance(error, redis.TimeoutError):
        return "timeout"
    first = text.split(" ", 1)[0]
    is_reply = isinstance(error, redis.ResponseError) and first.isupper()
    name = first if is_reply else _NAMES_BY_TYPE.get(type(error), type(error).__name__)
    return _NOT_ALLOWED.sub("-", name.lower())[:40] or "error"


def classify(error: BaseException, sends: int, retries: int) -> tuple[Outcome, str]:
    """What a failed request means that was sent `sends` times by a client with `retries` retries.

    It certainly was not done if it was never sent, or if a server refused it; otherwise nobody knows. redis-py can meet a second
    error while it handles the first one (it asks other nodes for their addresses), so the first one counts. Without retries, a
    request is sent again only after a redirection, which is a refusal; with retries, an earlier attempt may have been done.
    """
    first = error
    while first.__context__ is not None:
        first = first.__context__
    if sends == 0:
        return "fail", error_name(first)
    is_refusal = isinstance(first, REFUSALS) or str(first).startswith(REFUSAL_CODES)
    was_refused = is_refusal and (sends == 1 or retries == 0)
    return ("fail" if was_refused else "info"), error_name(first)
