"""How long a Redis server may take to answer, for each kind of connection.

The load of a drill runs like an application, with the time-outs in `drills/load/process_settings.py`.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Timeouts:
    """How long a server may take. A hung server still accepts connections, so the second limit counts for every command."""

    connect_seconds: float = 1.0
    command_seconds: float = 2.0


DEFAULT_TIMEOUTS = Timeouts()
PROBE_TIMEOUTS = Timeouts(connect_seconds=1.0, command_seconds=1.0)
"""Does this server answer at all?"""
LARGE_KEY_TIMEOUTS = Timeouts(connect_seconds=2.0, command_seconds=30.0)
"""For connections that carry keys: a server that moves a large key answers late."""
LEAVING_TIMEOUTS = Timeouts(connect_seconds=10.0, command_seconds=30.0)
"""A node that the cluster has just forgotten is busy: it opens its link to every other node again."""
SETTINGS_TIMEOUTS = Timeouts(connect_seconds=10.0, command_seconds=15.0)
"""For the steps of `up` that ask only once. They follow the full syncs of a new stack, which keep a small machine busy."""
SNAPSHOT_TIMEOUTS = Timeouts(connect_seconds=5.0, command_seconds=60.0)
"""While a server prepares its snapshot it sends a newline from time to time; longer silence means that it hangs."""
LOADING_TIMEOUTS = Timeouts(connect_seconds=5.0, command_seconds=120.0)
"""A server that loads its files answers only once for every 2 MB, which can take many seconds."""
ROLE_WATCHER_TIMEOUTS = Timeouts(connect_seconds=0.3, command_seconds=0.3)
SENTINEL_EVENTS_TIMEOUTS = Timeouts(connect_seconds=0.3, command_seconds=1.0)
SLOW_CONSUMER_TIMEOUTS = Timeouts(connect_seconds=5.0, command_seconds=5.0)
