"""What an update means for applications that have stored the stack's addresses. Pure."""

from collections.abc import Iterator

from topologies.servers.node_connections import address_remap, endpoint
from topologies.stack.inventory import Inventory


def address_changes(before: Inventory, after: Inventory) -> Iterator[str]:
    """Warnings for applications outside Docker. An address that is only gone needs none: clients are no longer sent there."""
    former = {node.name: endpoint(node) for node in before.nodes}
    moved = [node for node in after.nodes if former.get(node.name) not in (None, endpoint(node))]
    new_entries = {place for _, place in address_remap(after, False).items() - address_remap(before, False).items()}
    if after.topology in ("cluster", "sentinel") and new_entries:
        names = ", ".join(node.name for node in after.nodes if endpoint(node) in new_entries)
        cure = "; network.announce_hosts makes the map unnecessary" if after.is_on_hosts and after.cluster else ""
        yield (
            f"host.address_remap has changed for {names}: applications that use the map cannot reach these nodes "
            f"until they have the new `connection --json`{cure}"
        )
    elif moved and not after.endpoints and before.tls == after.tls:  # switching TLS is a change that applications take part in
        follow = "running clients follow by themselves, but " if after.announces_hosts else ""
        yield (
            f"new addresses: {', '.join('{} at {}:{}'.format(node.name, *endpoint(node)) for node in moved)}; {follow}"
            "an application that knows only former addresses needs the new `connection` to connect"
        )
