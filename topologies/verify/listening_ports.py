"""Listening ports of this machine, if the Docker engine runs on it."""

from topologies.docker.engine.docker_client import address_of
from topologies.docker.engine.location import is_engine_remote
from topologies.util.tcp_sockets import LISTEN, TABLES, local_sockets


def reads_this_machine() -> bool:
    """Whether the engine publishes ports on this machine, and /proc shows who listens."""
    return address_of().startswith("unix://") and not is_engine_remote() and TABLES[0].exists()


def listeners(port: int) -> set[str]:
    """Addresses on which something listens for TCP connections to `port` on this machine."""
    return {entry.local_address for entry in local_sockets() if entry.state == LISTEN and entry.local_port == port}
