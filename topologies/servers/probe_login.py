"""Tries a password that may be wrong on purpose, so that the server's log tells the attempt from those of applications."""

import redis

PROBE = "AuTh"
"""ACL LOG keeps the spelling of a refused command as `object`, and counts each spelling separately."""


def try_login(client: redis.Redis, user: str, password: str) -> None:
    """Log in with a client that has no login of its own. Raises redis.AuthenticationError if the server refuses."""
    client.execute_command(PROBE, user, password)  # type: ignore[no-untyped-call]
