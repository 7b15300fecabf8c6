"""The endpoint of a stack, as the inventory has it."""

from typing import Literal

from pydantic import BaseModel, ConfigDict

Purpose = Literal["write", "read"]
CHECK_PORT = 8080


class Listener(BaseModel):
    """`port` is valid inside the stack's network, `host_port` on the machine that runs Pulumi."""

    model_config = ConfigDict(frozen=True)

    purpose: Purpose
    tls: bool
    port: int
    host_port: int


class EndpointEntry(BaseModel):
    """One HAProxy container.

    Containers reach it by `dns_name`, the machine that runs Pulumi at `host`. `address` is empty where Docker chooses it.
    `check_port` is the published port for the health checks of a load balancer; 0 without `endpoint.name`.
    """

    model_config = ConfigDict(frozen=True)

    name: str
    container: str
    dns_name: str
    docker_host: str
    address: str
    host: str
    listeners: tuple[Listener, ...]
    check_port: int = 0

    @property
    def published(self) -> dict[int, int]:
        """The port of the Docker host that leads to each port of the container."""
        ports = {listener.port: listener.host_port for listener in self.listeners}
        return {} if self.host == self.address else ports | ({CHECK_PORT: self.check_port} if self.check_port else {})

    def reach(self, purpose: Purpose, in_network: bool = False, tls: bool | None = None) -> tuple[str, int]:
        """Host and port for clients. By default with TLS, if the stack has it."""
        listener = [found for found in self.listeners if found.purpose == purpose and tls in (None, found.tls)][-1]
        return (self.dns_name, listener.port) if in_network else (self.host, listener.host_port)
