"""The one table of the servers' own bugs that cost data, and of the patch releases that have them.

Ask it with the exact version that a server or an image reports.
"""

from dataclasses import dataclass

from topologies.spec.engine_versions import EngineName


@dataclass(frozen=True)
class ServerBug:
    """A bug of one engine, from the release `since` on.

    `fixed_in` has the first fixed release of each major.minor line that got the fix. Lines after the last of them never had it.
    """

    engine: EngineName
    since: str
    fixed_in: tuple[str, ...]

    def affects(self, engine: str, version: str) -> bool:
        """Whether a server has this bug. A version without a patch number counts as the first release of its line."""
        found = _numbers(version)
        if engine != self.engine or found < _numbers(self.since):
            return False
        fixes = sorted(map(_numbers, self.fixed_in))
        if fixes and found >= fixes[-1]:
            return False
        return not any(fix[:2] == found[:2] and fix <= found for fix in fixes)


def _numbers(version: str) -> tuple[int, ...]:
    major, minor, patch, *_ = (*version.partition("-")[0].split("."), "0", "0")
    return int(major), int(minor), int(patch)


MIGRATION_DROPS_MSETEX = ServerBug("redis", since="8.4.0", fixed_in=("8.12.0",))
"""Atomic slot migration does not pass MSETEX on to the target (redis/redis#15937)."""

MSETEX_IGNORES_SLOTS = ServerBug("valkey", since="9.1.0", fixed_in=("9.1.5",))
"""Every primary of a cluster acknowledges MSETEX, whoever owns its keys, and atomic slot migration does not pass it on
(valkey-io/valkey#4951). A client that has not heard of a move writes to the former owner, where nobody reads."""

MIGRATION_MIXES_DATABASES = ServerBug("valkey", since="9.0.0", fixed_in=("9.0.7", "9.1.3"))
"""During atomic slot migration, the target and its replicas apply writes to the wrong database (valkey-io/valkey#4952, #4920)."""

REDIS_MISREADS_LONG_VALUES = ServerBug("redis", since="8.8.0", fixed_in=("8.8.5", "8.10.4", "8.12.0"))
"""A value of exactly 16,378 bytes in a listpack has another encoding than in all other versions (redis/redis#16099). The server
loads their data without a word, and crashes when a client reads that value."""

VALKEY_MISREADS_LONG_VALUES = ServerBug("valkey", since="9.1.0", fixed_in=("9.1.3",))
"""The same encoding (valkey-io/valkey#4819). From 9.1.2 on, the server refuses to load such data."""

REFUSES_EMPTY_STREAM_NODES = ServerBug("redis", since="8.8.0", fixed_in=())
"""The server refuses a snapshot with a stream in which XDEL and an exact XTRIM have left a node without entries. All versions
before 8.12 write such nodes (redis/redis#15815)."""

REFUSES_LOWERED_STREAM_COUNTS = ServerBug("redis", since="8.10.0", fixed_in=("8.12.0",))
"""The server refuses a snapshot with a stream whose count of added entries XSETID has set below what a group has read
(redis/redis#15489)."""
