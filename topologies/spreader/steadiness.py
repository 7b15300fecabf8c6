"""Decides whether a stack has worked for long enough that primaries may move. Pure: the caller passes the time."""

from collections.abc import Collection

FLAP_SECONDS = 100
"""A host that fails twice within this time flaps. Restarts that are two minutes apart do not count."""
FLAP_FACTOR = 10
"""After a flap, the stack must be steady for so many times longer."""


class Steadiness:
    """What an agent remembers of its observations."""

    def __init__(self, hosts: Collection[str]) -> None:
        self._hosts = frozenset(hosts)
        self._recovered: frozenset[str] = frozenset()
        """The hosts that have not failed since the stack last worked. A boot with several hitches is one failure."""
        self._failed_at: dict[str, float] = {}
        self._calm_since: float | None = None
        self.flapping: set[str] = set()

    def note_operation(self) -> None:
        """Record that somebody works on the stack. A host that a drill or an update stops has not failed."""
        self._calm_since, self._recovered = None, frozenset()

    def note_trouble(self, now: float, silent_hosts: Collection[str] = ()) -> None:
        """Record that a node does not work."""
        self._calm_since = None
        for host in self._recovered.intersection(silent_hosts):
            if host in self._failed_at and now - self._failed_at[host] < FLAP_SECONDS:
                self.flapping.add(host)
            self._failed_at[host] = now
        self._recovered = self._recovered.difference(silent_hosts)

    def note_calm(self, now: float, steady_seconds: float) -> bool:
        """Record that all nodes work; returns whether they have done so for long enough."""
        self._recovered = self._hosts
        if self._calm_since is None:
            self._calm_since = now
        if now - self._calm_since < steady_seconds * (FLAP_FACTOR if self.flapping else 1):
            return False
        self.flapping.clear()
        return True
