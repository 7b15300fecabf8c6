"""SETSLOT for many slots: Valkey gets the commands on several connections at once."""

import threading
from contextlib import closing

import pytest

from tests.unit.servers.test_node_connections import OURS, PATIENT, access_to, serving, titled
from topologies.errors import NotOurs
from topologies.operations.reshard.slot_link import VALKEY_CONNECTIONS, SlotLink
from topologies.servers.server_connection import Refused

SLOTS = range(2 * VALKEY_CONNECTIONS)


def set_slots(port: int, engine: str = "valkey") -> None:
    access = access_to(port)
    inventory = access.inventory.model_copy(update={"engine": access.inventory.engine.model_copy(update={"name": engine})})
    with closing(SlotLink(access.model_copy(update={"inventory": inventory}), inventory.nodes[0], PATIENT)) as link:
        link.set_slots(SLOTS, "NODE", "abc")


@pytest.mark.parametrize(("engine", "at_once"), [("valkey", VALKEY_CONNECTIONS), ("redis", 1)])
def test_every_slot_is_set_once_without_waiting_for_the_other_connections(engine: str, at_once: int) -> None:
    received: list[list[str]] = []
    agree, together, connections = titled(OURS, received), threading.Barrier(at_once), set()

    def answer(words: list[str]) -> bytes:
        if words[0] == "CLUSTER":
            connections.add(threading.get_ident())
            together.wait(PATIENT.command_seconds)
        return agree(words)

    with serving(answer) as port:
        set_slots(port, engine)
    assert sorted(received) == sorted(["CLUSTER", "SETSLOT", str(slot), "NODE", "abc"] for slot in SLOTS)
    assert len(connections) == at_once


def test_a_refusal_on_any_connection_is_raised() -> None:
    agree = titled(OURS, [])
    with (
        serving(lambda words: b"-NOREPLICAS too few\r\n" if "21" in words else agree(words)) as port,
        pytest.raises(Refused, match="too few"),
    ):
        set_slots(port)


def test_another_server_is_told_nothing() -> None:
    received: list[list[str]] = []
    with serving(titled("{title}", received)) as port, pytest.raises(NotOurs):
        set_slots(port)
    assert received == []
