"""Sentinels go on watching until the nodes that stay answer."""

from typing import Any

import pytest

from tests.unit.observations import inventory_of, observed, replicated, silent
from topologies.errors import CheckFailed, Unreachable
from topologies.operations.converge import scaling
from topologies.operations.converge.leaving_nodes import Change
from topologies.stack.inventory import Access, Credentials

SENTINEL, REPLICATION = inventory_of("sentinel"), inventory_of("replication")
PASSWORDS = Credentials.of(dict.fromkeys(("admin", "replication", "sentinel"), "s3cret"))


def test_sentinels_do_not_stop_watching_while_a_node_that_stays_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    """The change would come to nothing without it, and its failover may still be needed."""
    states = replicated(REPLICATION) | {"node-2": silent("node-2")}
    told: list[Any] = []
    monkeypatch.setattr(scaling, "observe_fleet", lambda *_: observed(REPLICATION, states))
    monkeypatch.setattr(scaling, "default_seconds", lambda _: -1.0)
    monkeypatch.setattr(scaling, "_stop_watching", lambda *arguments: told.append(arguments))
    change = Change(leaving=SENTINEL.sentinels)
    with pytest.raises(Unreachable, match="keeps its sentinels, which go on watching, because nothing listens for node-2"):
        scaling.reshape(Access(inventory=REPLICATION, credentials=PASSWORDS), change)
    assert told == []


def test_the_wait_for_a_node_that_stays_ends_when_it_cannot_start(monkeypatch: pytest.MonkeyPatch) -> None:
    states = replicated(REPLICATION) | {"node-2": silent("node-2")}
    monkeypatch.setattr(scaling, "observe_fleet", lambda *_: observed(REPLICATION, states))
    monkeypatch.setattr(scaling.SilentNodes, "check", lambda *_: "node-2 does not start: it waits for a decision")
    with pytest.raises(CheckFailed, match="node-2 does not start: it waits for a decision"):
        scaling.reshape(Access(inventory=REPLICATION, credentials=PASSWORDS), Change(leaving=SENTINEL.sentinels))


@pytest.mark.parametrize("accepts_loss", [False, True])
def test_a_primary_that_leaves_and_does_not_answer_still_counts(accepts_loss: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """A replica that lacked writes became primary, because the leaving primary was silent for a moment."""
    leaving = REPLICATION.node("node-3")
    target = REPLICATION.model_copy(update={"nodes": tuple(node for node in REPLICATION.nodes if node != leaving)})
    states = replicated(REPLICATION, "node-3") | {"node-3": silent("node-3")}
    seen: list[list[str]] = []

    def reach(_: Any, access: Access, *__: Any, **___: Any) -> None:
        seen.append([node.name for node in access.inventory.nodes])
        raise Unreachable("enough")

    monkeypatch.setattr(scaling, "observe_fleet", lambda *_: observed(REPLICATION, states))
    monkeypatch.setattr(scaling, "restore_logins_and_addresses", lambda *_: None)
    monkeypatch.setattr(scaling, "reach_shape", reach)
    monkeypatch.setattr(scaling, "_hand_over", lambda *_: (_ for _ in ()).throw(Unreachable("enough")))
    with pytest.raises(Unreachable, match="enough"):
        scaling.reshape(Access(inventory=target, credentials=PASSWORDS), Change(leaving=(leaving,), accept_loss=accepts_loss))
    assert seen == [["node-1", "node-2"] if accepts_loss else ["node-1", "node-2", "node-3"]]


def test_they_are_waited_for_only_as_long_as_a_node_is_silent(monkeypatch: pytest.MonkeyPatch) -> None:
    looks = [replicated(REPLICATION) | {"node-2": silent("node-2")}, replicated(REPLICATION)]
    monkeypatch.setattr(scaling, "observe_fleet", lambda *_: observed(REPLICATION, looks.pop(0)))
    scaling._await_staying(Access(inventory=REPLICATION, credentials=PASSWORDS), print)
    assert looks == []
