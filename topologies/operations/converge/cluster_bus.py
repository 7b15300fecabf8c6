"""Makes the running nodes of a cluster without `tls` use the declared certificate on their bus.

A node that starts reads these settings from its files. One that runs may come from `tls: preferred`, may have an older
certificate, or may have no TLS at all, as up to release 0.9.0.
"""

from collections.abc import Callable, Iterable, Mapping

from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.observation import Observation
from topologies.health.observing.parameters import differing, live_values
from topologies.plan.config_files import BUS_ANNOUNCEMENT, BUS_LISTENER, BUS_PROTOCOLS
from topologies.servers.node_connections import Fleet, Link
from topologies.stack.inventory import Inventory
from topologies.util.progress import Report

DECLARED = BUS_LISTENER | BUS_PROTOCOLS | BUS_ANNOUNCEMENT


class ClusterBus:
    """Sets each node once, as soon as it answers. A node that was busy or hung would otherwise stay cut off from the others."""

    def __init__(self, fleet: Fleet, inventory: Inventory, report: Report) -> None:
        self._fleet, self._report = fleet, report
        nodes = inventory.data_nodes if inventory.has_bus_certificate else ()
        self._due = [node.name for node in nodes if node.name in fleet.links]

    def protect_answering(self, observation: Observation) -> None:
        self._protect([name for name in self._due if observation.of(name).reachable])

    def protect(self) -> bool:
        """Set all nodes that answer; returns whether one had other settings. Raises what a server refuses."""
        return self._protect(self._due)

    def _protect(self, names: Iterable[str]) -> bool:
        answers = self._fleet.each(lambda link: live_values(link, ("port", *DECLARED)), names)
        live = {name: values for name, values in answers.items() if not isinstance(values, ToolkitError)}
        changing = [name for name, values in live.items() if differing(DECLARED, values)]
        listening = self._on_each(live, lambda link: _listen(link, live[link.node.name]))
        speaking = self._on_each([name for name in listening if name in changing], lambda link: _set(link, BUS_PROTOCOLS))
        switched = self._on_each(speaking, lambda link: _set(link, BUS_ANNOUNCEMENT))
        done = [name for name in listening if name in switched or name not in changing]
        self._due = [name for name in self._due if name not in done]
        if switched:
            self._report(f"the cluster bus of {', '.join(switched)} accepts only the nodes of this stack")
        return bool(changing)

    def _on_each(self, names: Iterable[str], do: Callable[[Link], None]) -> list[str]:
        """Returns the nodes that have done it. Those that do not answer in time stay due."""
        done = []
        for name, outcome in self._fleet.each(do, names).items():
            if not isinstance(outcome, ToolkitError):
                done.append(name)
            elif not isinstance(outcome, Unreachable):
                raise outcome
        return done


def _listen(link: Link, live: Mapping[str, str]) -> None:
    """Setting the same files again is also how a server learns of a new certificate. Open connections go on.

    Nodes that disagree about `tls-cluster` swap each other's two ports, and send clients to the wrong one. So a node announces
    its plain port as both until all have switched.
    """
    same_ports = {"cluster-announce-tls-port": live["port"]} if live.get("tls-cluster") == "no" else {}
    _set(link, BUS_LISTENER | same_ports)


def _set(link: Link, values: Mapping[str, str]) -> None:
    link.ensure_ours()
    link.ask("CONFIG", "SET", *(word for pair in values.items() for word in pair))
