"""Tries a password that may be wrong on purpose, so that the server's log tells the attempt from those of applications."""

import redis

from topologies.servers.connect import new_connection
from topologies.servers.timeouts import DEFAULT_TIMEOUTS

PROBE = "AuTh"
"""ACL LOG keeps the spelling of a refused command as `object`, and counts each spelling separately."""


def accepts_login(address: tuple[str, int], user: str, password: str, ca: str = "") -> bool:
    """Whether a server takes this password. Raises redis.RedisError if it gives no answer to that."""
    connection = new_connection(address, "", "", DEFAULT_TIMEOUTS, True, ca)
    try:
        connection.connect()
        connection.send_command(PROBE, user, password)
        try:
            return bool(connection.read_response() == "OK")
        except redis.AuthenticationError:
            return False
    finally:
        connection.disconnect()
