"""Users that were changed by hand are restored before anything else, also when some servers cannot be asked."""

from typing import Any

import pytest

from tests.unit.fake_connections import FakeFleet
from tests.unit.observations import inventory_of
from topologies.errors import NotOurs, ToolkitError, Unreachable
from topologies.operations.converge.logins import restore_logins_and_addresses, restore_users
from topologies.servers import declared_users
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access, Credentials

INVENTORY = inventory_of("replication")
ACCESS = Access(inventory=INVENTORY, credentials=Credentials.of({"replication": "s3cret"}))


class Changed(FakeFleet):
    """Of three servers the first cannot be asked, the second has users of somebody's own, the third is as declared."""

    def __init__(self) -> None:
        super().__init__(INVENTORY, {})
        self.answers: dict[str, Any] = {
            "node-1": Unreachable("nothing listens"), "node-2": {"replication": "cannot log in"}, "node-3": {},
        }  # fmt: skip

    def restore_users(self, link: Any, _access: Access) -> Any:
        answer = self.answers[link.node.name]
        if isinstance(answer, ToolkitError):
            raise answer
        return answer


@pytest.fixture
def fleet(monkeypatch: pytest.MonkeyPatch) -> Changed:
    made = Changed()
    monkeypatch.setattr(declared_users, "restore_users", made.restore_users)
    return made


def test_users_are_restored_where_they_differ_before_the_shape_is_looked_at(fleet: Changed) -> None:
    told: list[str] = []
    restore_logins_and_addresses(ACCESS, fleet.as_fleet, told.append)
    assert told == ["users of node-2 are as declared again: replication"]


def test_a_replica_gets_the_password_back_with_which_it_follows_and_nobody_sees_it(fleet: Changed) -> None:
    for name, password in (("node-1", "s3cret"), ("node-2", "wrong"), ("node-3", "s3cret")):
        fleet.links[name].config = {"masteruser": "replication", "masterauth": password}
    told: list[str] = []
    restore_logins_and_addresses(ACCESS, fleet.as_fleet, told.append)
    assert told[-1] == "masterauth of node-2 as declared again"
    assert fleet.links["node-2"].sent == [("CONFIG", "SET", "masterauth", "s3cret")]
    assert not fleet.links["node-1"].sent + fleet.links["node-3"].sent


def test_a_node_that_announces_another_address_announces_its_own_again(fleet: Changed) -> None:
    own = {node.name: node.address for node in INVENTORY.data_nodes}
    for name, link in fleet.links.items():
        link.config = {"replica-announce-ip": "10.1.2.3" if name == "node-3" else own[name], "replica-announce-port": "6379"}
    restore_logins_and_addresses(ACCESS, fleet.as_fleet, print)
    assert [link.sent for link in fleet.links.values()] == [[], [], [("CONFIG", "SET", "replica-announce-ip", own["node-3"])]]


def test_at_the_end_a_server_that_cannot_be_asked_is_an_error_after_the_others_were_restored(fleet: Changed) -> None:
    told: list[str] = []
    with pytest.raises(Unreachable, match="nothing listens"):
        restore_users(ACCESS, fleet.as_fleet, told.append)
    assert told == ["users of node-2 are as declared again: replication"]


@pytest.mark.parametrize(("error", "ends"), [(Refused("BUSY a script runs"), False), (NotOurs("a stranger"), True)])
def test_a_busy_server_is_left_to_the_shape_and_a_stranger_ends_everything(
    fleet: Changed, error: ToolkitError, ends: bool
) -> None:
    fleet.answers["node-1"] = error
    if ends:
        with pytest.raises(NotOurs):
            restore_logins_and_addresses(ACCESS, fleet.as_fleet, print)
    else:
        restore_logins_and_addresses(ACCESS, fleet.as_fleet, print)
