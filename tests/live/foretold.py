"""Compares what a dry run says with what `up` then does, judged by the containers, the processes and the roles."""

import re
from contextlib import ExitStack, closing
from dataclasses import dataclass

from topologies.errors import ToolkitError
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields, text

NODE = r"(?:node|sentinel)-[\d-]+"
NODES = rf"^ +({NODE}(?:, {NODE})*)"


class Forecast:
    """What a reader takes from the output of a dry run."""

    def __init__(self, output):
        self.output = output
        self.replaced = self._nodes("(?:is|are) replaced")
        self.restarted = self._nodes("restarts? ") | self._nodes("starts? again")
        self.perhaps_restarted = self._nodes("may restart")
        self.handing_over = self._nodes("first hands the role")
        self.perhaps_handing_over = self._nodes("may first hand the role") | self._nodes_after("primary back from")
        self.taking_back = self._nodes("takes the role of primary back")
        self.successors = self._nodes_after("the role of primary to")
        self.keeps_connections = "clients stay connected" in output
        assert self.keeps_connections != ("clients will notice" in output), output

    def _nodes(self, verb):
        return set(re.findall(NODE, " ".join(re.findall(f"{NODES} {verb}", self.output, re.MULTILINE))))

    def _nodes_after(self, words):
        return set(re.findall(NODE, " ".join(re.findall(f"{words} (.*)", self.output))))


@dataclass(frozen=True)
class Seen:
    """One node. A server gets a new `run` when it starts, and its shard a new `history` with each new primary."""

    container: str
    run: str | None
    is_primary: bool
    history: str | None


def look_at(stack):
    access = stack.access()
    with Fleet(access) as fleet:
        answers = fleet.each(lambda link: info_fields(text(link.ask("INFO"))), seconds=30)
    seen = {}
    for name, answer in answers.items():
        info = {} if isinstance(answer, ToolkitError) else answer
        # A server without replicas also gets a new replication id when it first sends a snapshot, as for the trial of its data.
        history = info.get("master_replid") if access.inventory.replicas else None
        seen[name] = Seen(stack.container(name).id, info.get("run_id"), info.get("role") == "master", history)
    return seen


def assert_as_foretold(stack, *options):
    """Run `up --dry-run` and `up`, both with `options`. Returns the forecast."""
    before = look_at(stack)
    forecast = Forecast(stack.script("up", "--dry-run", *options).ok().output)
    assert look_at(stack) == before, "a dry run changes nothing"

    access = stack.access()
    with ExitStack() as open_links:
        running = [node for node in access.inventory.data_nodes if before[node.name].run]
        clients = [open_links.enter_context(closing(Link(access, node))) for node in running]
        connections = [client.ask("CLIENT", "ID") for client in clients]
        stack.script("up", *options).ok()
        if forecast.keeps_connections:
            assert [client.ask("CLIENT", "ID") for client in clients] == connections, forecast.output

    after = look_at(stack)
    _assert_same_stops(forecast, before, after)
    if access.inventory.replicas:
        _assert_same_handovers(forecast, before, after)
    stack.preview("--expect-no-changes").ok().says("no node restarts, no primary changes, and clients stay connected")
    return forecast


def _assert_same_stops(forecast, before, after):
    staying = before.keys() & after.keys()
    replaced = {name for name in staying if after[name].container != before[name].container}
    restarted = {name for name in staying if after[name].run != before[name].run} - replaced
    assert replaced == forecast.replaced, forecast.output
    assert forecast.restarted - replaced <= restarted <= forecast.restarted | forecast.perhaps_restarted, forecast.output


def _assert_same_handovers(forecast, before, after):
    primaries = {name for name, node in before.items() if node.is_primary}
    histories = {node.history for node in after.values() if node.is_primary}
    handed_over = {name for name in primaries if before[name].history not in histories}
    dissolved = primaries - after.keys() - forecast.handing_over  # the shard has left
    assert forecast.handing_over & primaries <= handed_over, forecast.output
    assert handed_over - dissolved <= forecast.handing_over | forecast.perhaps_handing_over, forecast.output
    promoted = {name for name in before.keys() & after.keys() if after[name].is_primary} - primaries
    assert promoted <= forecast.successors | forecast.taking_back, forecast.output
    assert all(after[name].is_primary for name in forecast.taking_back), forecast.output
