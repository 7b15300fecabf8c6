"""A real topology for your own tests, with faults. It needs only Docker.

    from topologies.testing import sandbox

    with sandbox(topology="cluster") as stack:
        client = redis.RedisCluster.from_url(stack.url)
        stack.crash()
        stack.wait_until_healthy()

The names are loaded on first use, because every run of pytest imports this package for its plugin. `lazy import` would
not do: freezegun reads every name of every module, and would load them all in test suites that use no sandbox.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from topologies.testing.factory import SandboxFactory
    from topologies.testing.running import Sandbox
    from topologies.testing.start import DockerUnavailable, sandbox

__all__ = ["DockerUnavailable", "Sandbox", "SandboxFactory", "sandbox"]
_MODULES = {"DockerUnavailable": "start", "Sandbox": "running", "SandboxFactory": "factory", "sandbox": "start"}


if not TYPE_CHECKING:  # a type checker would accept every misspelled name

    def __getattr__(name: str) -> object:
        if name in _MODULES:
            return getattr(importlib.import_module(f"{__name__}.{_MODULES[name]}"), name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
