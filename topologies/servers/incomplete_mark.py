"""The mark in the process title of a replica that lacks keys (topologies/node/key_counts.sh sets it too).

Under load, only a pause of writes shows that a few keys are missing. The mark passes that finding on to `status` and `up`.
"""

import re

from topologies.servers.node_connections import IDENTITY_PARAMETER, Link, title_of

_MARK = re.compile(r" lacks-keys:(\d+)")


def marked_keys(title: str) -> int:
    """How many keys the replica lacks; 0 without a mark."""
    found = _MARK.search(title)
    return int(found[1]) if found else 0


def without_mark(title: str) -> str:
    return _MARK.sub("", title)


def mark_incomplete(replica: Link, missing_keys: int) -> None:
    replica.ask("CONFIG", "SET", IDENTITY_PARAMETER, f"{without_mark(title_of(replica))} lacks-keys:{missing_keys}")
