"""A trial write tells whether a primary accepts writes, refuses them, or has paused them."""

import pytest

from tests.unit.observations import inventory_of, observed, replicated
from topologies.errors import Unreachable
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.observing.facts import Facts
from topologies.health.observing.trial_writes import try_writes
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access, Credentials

INVENTORY = inventory_of("replication")
ACCESS = Access(inventory=INVENTORY, credentials=Credentials.of({"admin": "secret"}))


@pytest.mark.parametrize(
    ("unanswered", "reply", "kinds"),
    [
        ((), 1, []),
        ((), Refused("NOREPLICAS Not enough good replicas to write."), ["writes_refused"]),
        ((), Refused("MISCONF Errors writing to the AOF file"), ["writes_refused"]),
        ((), Refused("ERR unknown command 'EVAL'"), []),
        (("EVAL",), 1, ["paused"]),
        (("EVAL", "PING"), 1, ["writes_refused"]),
    ],
)
def test_a_stack_is_ok_only_if_its_primary_accepts_a_write(unanswered, reply, kinds, monkeypatch):
    def try_all(link, commands):
        if commands[0][0] in unanswered:
            raise Unreachable(f"{link.node.name} did not answer")
        return [reply]

    monkeypatch.setattr(Link, "try_all", try_all)
    seen = observed(INVENTORY, replicated(INVENTORY))
    with Fleet(ACCESS) as fleet:
        judged = diagnose(Facts(INVENTORY, seen, try_writes(fleet, seen)))
    assert [problem.kind for problem in judged.problems] == kinds
