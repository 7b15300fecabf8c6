"""A primary that answers PING but not the probe has paused its writes."""

import pytest

from tests.unit.observations import inventory_of, observed, replicated
from topologies.errors import Unreachable
from topologies.health.paused_writes import with_paused_writes
from topologies.health.verdict import verdict
from topologies.servers.node_connections import Fleet, Link
from topologies.stack.inventory import Access, Credentials

INVENTORY = inventory_of("replication")
ACCESS = Access(inventory=INVENTORY, credentials=Credentials.of({"admin": "secret"}))


@pytest.mark.parametrize(
    ("unanswered", "expected"), [((), []), (("MULTI",), [("paused", "node-1")]), (("MULTI", "PING"), [("silent", "node-1")])]
)
def test_a_pause_is_told_from_a_primary_that_has_stopped_answering(unanswered, expected, monkeypatch):
    def ask_all(link, commands):
        if commands[0][0] in unanswered:
            raise Unreachable(f"{link.node.name} did not answer")
        return ["OK"] * len(commands)

    monkeypatch.setattr(Link, "ask_all", ask_all)
    seen = observed(INVENTORY, replicated(INVENTORY))
    with Fleet(ACCESS) as fleet:
        judged = with_paused_writes(verdict(seen, INVENTORY), fleet, seen)
    assert [(problem.kind, *problem.nodes) for problem in judged.problems] == expected


def test_a_stack_with_another_problem_is_not_probed():
    seen = observed(INVENTORY, {})
    judged = verdict(seen, INVENTORY)
    assert with_paused_writes(judged, None, seen) is judged
