"""A real topology for your own tests, with faults. It needs only Docker.

    from topologies.testing import sandbox

    with sandbox(topology="cluster") as stack:
        client = redis.RedisCluster.from_url(stack.url)
        stack.crash_primary()
        stack.wait_until_healthy()

The names are loaded on first use, because every run of pytest imports this package for its plugin.
"""

import importlib
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from topologies.testing.running import Sandbox
    from topologies.testing.start import DockerUnavailable, sandbox

__all__ = ["DockerUnavailable", "Sandbox", "sandbox"]


def __getattr__(name: str) -> Any:
    if name in __all__:
        return getattr(importlib.import_module(f"{__name__}.{'running' if name == 'Sandbox' else 'start'}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
