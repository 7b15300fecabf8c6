"""After a cut-over, a stack that was the source takes no write until a person decides so."""

import pytest
import redis

from tests.live.following import follow
from tests.live.migrating import beside, migrate
from tests.smoke.checks import HANG_SECONDS
from tests.waiting import wait_until
from topologies.remedies import Remedy
from topologies.servers.node_connections import endpoint
from topologies.util.waiting import retry

pytestmark = pytest.mark.full
SPEC = {"topology": "standalone", "password_only_login": True}


def restart(stack):
    stack.container("node-1").restart()
    wait_until("the old data", lambda: "" if "paid" in stack.script("cli", "GET", "order").output else "not yet", HANG_SECONDS)


def takes_writes(stack):
    """As a client that knows only a password, whose user gets its rights last."""
    access = stack.access()
    login = {"password": access.credentials.password("app")}
    with redis.Redis(*endpoint(access.inventory.node("node-1")), **login) as client:
        retry("the login", client.ping, HANG_SECONDS, on=redis.AuthenticationError)
        try:
            return client.set("late", 1)
        except redis.exceptions.NoPermissionError:
            return "OK" in stack.script("cli", "SET", "late", "1").output


def test_neither_a_restart_nor_up_reopens_the_source(make):
    with beside(old := make(SPEC), "new", SPEC) as new:
        new.script("up").ok()
        old.script("cli", "SET", "order", "paid").ok()
        migrate(new, "run", "--from", f"stack:{old.name}").ok()
        migrate(new, "cut-over").ok()
        for _ in range(2):
            restart(old)
            assert not takes_writes(old)
        old.script("status").failed().says(f"migrate back --stack {new.name}")
        refusal = old.script("up").failed().says("as after a migration from this stack")
        assert not takes_writes(old)
        follow(Remedy.UP_WITH_LOSS, refusal, old.env).ok()
        restart(old)
        assert takes_writes(old)
