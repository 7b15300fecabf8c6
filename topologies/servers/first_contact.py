"""Chooses the node that a cluster's URL names. A client needs that node to start, and learns the others from it."""

from topologies.errors import ToolkitError
from topologies.servers.node_connections import Fleet
from topologies.servers.quick_look import working_first_node
from topologies.servers.replies import info_fields, text
from topologies.servers.timeouts import PROBE_TIMEOUTS
from topologies.stack.inventory import Access


def first_contact(access: Access) -> str | None:
    """The first node that answers, preferring one for which the cluster works; None if no node answers.

    The order is fixed, so that the URL stays the same while node-1-1 is well.
    """
    if name := working_first_node(access):
        return name
    first, *others = access.inventory.data_nodes
    states: dict[str, str | None] = {}
    for nodes in ([first], others):
        with Fleet(access, nodes, timeouts=PROBE_TIMEOUTS) as fleet:
            answers = fleet.each(lambda link: info_fields(text(link.ask("CLUSTER", "INFO"))))
        states |= {name: info.get("cluster_state") for name, info in answers.items() if not isinstance(info, ToolkitError)}
        if working := [name for name, state in states.items() if state == "ok"]:
            return working[0]
    return next(iter(states), None)
