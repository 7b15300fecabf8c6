"""Names the cause when a server runs but serves nobody. From outside it looks dead, and neither `up` nor a takeover helps."""

import logging
import socket
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace

from topologies.errors import ToolkitError
from topologies.health.observation import NodeState, Observation
from topologies.health.obstacles import Obstacle, drops_connections, obstacle_in
from topologies.health.problem_types import PlainProblem, Problem, with_remedy
from topologies.health.verdict import StackVerdict
from topologies.hosts.node_containers import Containers
from topologies.servers.node_connections import endpoint
from topologies.stack.inventory import Inventory, NodeEntry

ESTABLISHED, LISTEN = "01", "0A"
"""States of sockets in /proc/net/tcp."""
SYMPTOMS = ("silent", "no_answer", "foreign")
"""Kinds of problems that say only that a node could not be asked."""

log = logging.getLogger(__name__)


def with_causes(judged: StackVerdict, observation: Observation, inventory: Inventory) -> StackVerdict:
    """Put the causes of blocked nodes first. What follows from them gets their remedy."""
    causes = [cause for node in observation.nodes if node.problem and (cause := _cause(node, inventory))]
    return replace(judged, problems=tuple(explained(judged.problems, causes))) if causes else judged


def explained(problems: Iterable[Problem], causes: list[PlainProblem]) -> Iterator[Problem]:
    """The causes, then the problems: without the symptoms of blocked nodes, and with remedies that fit. Pure."""
    blocked = {name for cause in causes for name in cause.nodes}
    yield from causes
    for problem in problems:
        if problem.nodes and not blocked.intersection(problem.nodes):
            yield problem
        elif problem.kind not in SYMPTOMS:
            yield with_remedy(problem, causes[0].remedy)
        elif not problem.nodes:  # no node answers: the state stays unknown
            yield PlainProblem(problem.kind, (), "no node answers", problem.state, causes[0].remedy)
        elif not blocked.issuperset(problem.nodes):
            yield problem


def _cause(state: NodeState, inventory: Inventory) -> PlainProblem | None:
    node, error = inventory.node(state.name), state.problem or ""
    obstacle = obstacle_in(error)
    if obstacle is Obstacle.SCRIPT:
        return script_problem(node, inventory, "FUNCTION" if "FUNCTION KILL" in error else "SCRIPT")
    if obstacle is Obstacle.MAXCLIENTS or drops_connections(endpoint(node), error):
        clients = _clients(node, inventory)
        if clients or obstacle:
            return maxclients_problem(node, inventory, clients)
    return None


def script_problem(node: NodeEntry, inventory: Inventory, kind: str) -> PlainProblem:
    """A server ignores SIGTERM while a script runs, so the restart does not wait."""
    remedy = (
        f"redis-topologies cli --stack {{stack}} --node {node.name} {kind} KILL; if that says UNKILLABLE, the script has "
        f"written: {_docker(node, inventory)} restart -t 0 {node.container}, which loses what is neither on disk nor on a replica"
    )
    return PlainProblem(Obstacle.SCRIPT, (node.name,), f"{node.name} is blocked by a script that does not end", remedy=remedy)


def maxclients_problem(node: NodeEntry, inventory: Inventory, clients: Counter[str]) -> PlainProblem:
    text = f"{node.name} rejects new connections, because it has as many as maxclients allows"
    for address, count in clients.most_common(1):
        source = "through its published port" if address == inventory.network.address(1) else f"from {address}"
        text += f"; {count} of {clients.total()} come {source}"
    remedy = (
        f"restart the application that holds the connections; as a last resort, {_docker(node, inventory)} restart "
        f"{node.container} ends all of them, and loses data that is not persisted"
    )
    return PlainProblem(Obstacle.MAXCLIENTS, (node.name,), text, remedy=remedy)


def _docker(node: NodeEntry, inventory: Inventory) -> str:
    return f"docker -H {inventory.engine_address(node.docker_host)}" if inventory.is_on_hosts else "docker"


def _clients(node: NodeEntry, inventory: Inventory) -> Counter[str]:
    try:
        return clients_in(Containers(inventory).run(node, "cat /proc/net/tcp"), (node.plain_port, node.tls_port, node.port))
    except ToolkitError as error:
        log.info("the connections of %s are unknown: %s", node.name, error)
        return Counter()


def clients_in(table: str, ports: Iterable[int]) -> Counter[str]:
    """Connections to `ports` by the client's address, from /proc/net/tcp; none unless a server listens there. Pure."""
    wanted = {f"{port:04X}" for port in ports}
    rows = [row for row in map(str.split, table.splitlines()) if len(row) > 3 and row[1].rpartition(":")[2] in wanted]
    if all(row[3] != LISTEN for row in rows):
        return Counter()
    return Counter(socket.inet_ntoa(bytes.fromhex(row[2].partition(":")[0])[::-1]) for row in rows if row[3] == ESTABLISHED)
