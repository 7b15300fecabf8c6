"""The one definition of replication lag: how long ago the primary had the offset that its replica has now.

The field `lag` of INFO is only the age of a replica's last acknowledgement. That comes every second, however far behind the
replica is. topologies/endpoint/routing.lua has the same in Lua.
"""

from bisect import bisect_right

MOST_SAMPLES = 2000


class OffsetHistory:
    """When one primary was first seen at each offset."""

    def __init__(self) -> None:
        self._offsets: list[int] = []
        self._times: list[float] = []

    def note(self, offset: int, now: float) -> None:
        """Add a sample. A full history loses every second one, so that it still reaches back as far."""
        if self._offsets and offset == self._offsets[-1]:
            return
        if self._offsets and offset < self._offsets[-1]:  # the server has restarted
            self._offsets.clear()
            self._times.clear()
        if len(self._offsets) >= MOST_SAMPLES:
            del self._offsets[1::2]
            del self._times[1::2]
        self._offsets.append(offset)
        self._times.append(now)

    def lag_seconds(self, replica_offset: int, now: float) -> float:
        """For how long the primary has been beyond this offset. The true lag is never less."""
        first_beyond = bisect_right(self._offsets, replica_offset)
        if first_beyond == len(self._offsets):
            return 0.0
        return now - self._times[first_beyond]
