"""Search indexes lie outside the keys, so no copy by key brings them. The target must have them before its keys come."""

from collections.abc import Callable, Collection, Mapping
from typing import Any

from topologies.errors import CheckFailed
from topologies.servers.node_connections import Refused


def index_names(ask: Callable[..., Any]) -> set[str]:
    """The Search indexes of a server; none without that module."""
    try:
        return {name.decode(errors="backslashreplace") if isinstance(name, bytes) else name for name in ask("FT._LIST")}
    except Refused as error:
        if "unknown command" in str(error):
            return set()
        raise


def require_indexes(needed: Collection[str], present: Mapping[str, set[str]], stack: str) -> None:
    """Raises CheckFailed unless each primary of the target has the indexes of the source. Pure."""
    for node, names in present.items():
        if missing := sorted(set(needed) - names):
            raise CheckFailed(
                f"the source has Search indexes that {node} lacks, and that a copy of keys cannot bring: {', '.join(missing)}. "
                f"Nothing was changed; create them with FT.CREATE on every primary of stack {stack}, then run the command again"
            )
