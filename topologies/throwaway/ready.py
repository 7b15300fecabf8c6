"""Brings the started servers of a throwaway stack to the point at which they can take a write and a crash."""

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.health.observing.interpretation import ServerSettings, interpret, read_settings
from topologies.health.observing.observation import Observation
from topologies.operations.converge.converge import converge
from topologies.plan.interpretation import Interpretation
from topologies.servers.node_connections import Command, Fleet, Link
from topologies.servers.server_connection import Refused
from topologies.servers.timeouts import SETTINGS_TIMEOUTS
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Access
from topologies.util.waiting import retry

START_SECONDS = 60.0
WRITE_SECONDS = 30.0
REPLICATION_MS = 1000


def first_interpretation(access: Access, spec: Spec) -> Interpretation:
    """What the first node has made of the spec, before anything was set on it. Raises NotAsWritten, or CheckFailed."""
    inventory = access.inventory
    node = inventory.data_nodes[0]
    containers = Containers(inventory)

    def read() -> ServerSettings:
        try:
            link.ensure_ours()
            return read_settings(link, spec)
        except Unreachable:
            if problem := containers.gave_up([node]):
                raise CheckFailed(f"stack {inventory.stack} is not complete: ", problem) from None
            raise

    with Link(access, node, timeouts=SETTINGS_TIMEOUTS) as link:
        settings = retry(f"an answer of {node.name}", read, START_SECONDS, on=Unreachable)
    return interpret(spec, settings)


def make_ready(access: Access) -> Observation:
    """Converge, then prove with a write that every replica receives what its primary gets.

    A replica reports its link as up a moment before its primary starts to send it commands.
    """
    observation = converge(access, lambda _line: None).observation
    with Fleet(access, access.inventory.data_nodes) as fleet:
        flush(fleet, observation)
    return observation


def flush(fleet: Fleet, observation: Observation, *more: Command) -> None:
    """Delete all keys, send `more` to every primary, and wait until all replicas have done the same. Raises ToolkitError."""
    replicas = {node.name: len(node.replication.replicas) for node in observation.nodes if node.is_primary and node.replication}

    def write(link: Link) -> None:
        link.ensure_ours()
        wanted = replicas[link.node.name]
        *replies, confirmed = link.try_all([("FLUSHALL",), *more, ("WAIT", wanted, REPLICATION_MS)])
        if refusal := next((reply for reply in (*replies, confirmed) if isinstance(reply, Refused)), None):
            raise CheckFailed(f"{link.node.name} refuses a write: {refusal}")
        if int(str(confirmed)) < wanted:
            raise CheckFailed(f"{confirmed!s} of {wanted} replicas of {link.node.name} confirm a write")

    def write_everywhere() -> None:
        for answer in fleet.each(write, replicas).values():
            if isinstance(answer, ToolkitError):
                raise answer

    retry("a write on every shard", write_everywhere, WRITE_SECONDS, on=CheckFailed)
