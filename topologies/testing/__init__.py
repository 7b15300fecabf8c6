"""A real topology for your own tests, with faults. It needs only Docker.

    from topologies.testing import sandbox

    with sandbox(topology="cluster") as stack:
        client = redis.RedisCluster.from_url(stack.url)
        stack.crash()
        stack.wait_until_healthy()

The names are loaded on first use, because every run of pytest imports this package for its plugin.
"""

lazy from topologies.testing.factory import SandboxFactory
lazy from topologies.testing.running import Sandbox
lazy from topologies.testing.start import DockerUnavailable, sandbox

__all__ = ["DockerUnavailable", "Sandbox", "SandboxFactory", "sandbox"]
