"""Published ports"""

from topologies.verify.listening_ports import listeners
from topologies.verify.subject import Subject


def test_somebody_listens_on_the_published_ports_and_on_the_declared_address_alone(node: Subject) -> None:
    address = node.access.inventory.declared.network.address
    assert all(listeners(port) == {address} for _, port in node.entry.published)
