"""Why a server that runs does not serve a client. Such a server looks dead, and what helps against a dead one does not help."""

from enum import StrEnum

from topologies.servers.connect import open_socket
from topologies.servers.timeouts import ROLE_WATCHER_TIMEOUTS


class Obstacle(StrEnum):
    """The values are labels of a metric."""

    MAXCLIENTS = "maxclients"
    SCRIPT = "script"
    LOGIN = "login"
    CERTIFICATE = "certificate"


SIGNS = {
    "max number of clients": Obstacle.MAXCLIENTS,
    "busy running a script": Obstacle.SCRIPT,
    "invalid username-password": Obstacle.LOGIN,
    "CERTIFICATE_VERIFY_FAILED": Obstacle.CERTIFICATE,
}
"""Parts of the error messages that clients get."""


def obstacle_in(error: str) -> Obstacle | None:
    """The obstacle that an error message names. Pure."""
    return next((obstacle for sign, obstacle in SIGNS.items() if sign in error), None)


def drops_connections(address: tuple[str, int]) -> bool:
    """Whether a new connection is accepted, and ended before the client has said anything.

    A server with `maxclients` connections does that, and cannot say why before a TLS handshake. So does Docker's proxy for a
    server that is starting.
    """
    try:
        with open_socket(address, ROLE_WATCHER_TIMEOUTS) as opened:
            return opened.recv(1) in (b"", b"-")
    except ConnectionResetError:
        return True
    except OSError:
        return False
