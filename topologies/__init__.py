"""Redis topologies on Docker as code, proven by failure drills.

    from topologies import Cluster

    cache = Cluster("cache", shards=3, replicas=1)

The components are loaded when they are first used: backup agents and client containers run this package without Pulumi.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from topologies.provision.component import Cluster, Replication, Sentinel, Standalone

__version__ = "0.3.0"
PROGRAM = "redis-topologies"
"""The name of the command."""
__all__ = ["Cluster", "Replication", "Sentinel", "Standalone"]


def __getattr__(name: str) -> Any:
    if name in __all__:
        import importlib  # noqa: PLC0415

        return getattr(importlib.import_module("topologies.provision.component"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
