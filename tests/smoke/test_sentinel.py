"""Sentinels replace a primary that crashed, and take it back as a replica."""

from tests.live.faults import roles
from tests.live.ledger import fill, lost, wait_until_durable
from tests.smoke.checks import HANG_SECONDS, assert_verified

TOPOLOGY = "sentinel"
SETTINGS = {"sentinel.failover_timeout_seconds": "10"}  # after a split vote, sentinels wait twice as long


def test_it_verifies(stack):
    assert_verified(stack)


def test_a_replica_takes_over_from_a_crashed_primary_with_all_that_was_replicated(stack):
    access = stack.access()
    before = fill(access, "before")
    wait_until_durable(access)
    (old,) = (name for name, role in roles(access).items() if role == "primary")
    stack.container(old).kill()  # the engine does not start it again
    stack.wait_promoted(access, old, HANG_SECONDS)
    stack.container(old).start()
    stack.wait_healthy(access, HANG_SECONDS)
    assert roles(access)[old] == "replica"
    assert lost(access, before) == []
    assert lost(access, fill(access, "after", 100)) == []
