"""Makes a replica the primary of its shard, planned and without loss; --accept-loss when the primary is gone."""

from collections.abc import Callable
from typing import Annotated

import typer

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, ToolkitError
from topologies.remedies import Remedy
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.operations.converge.hand_back import sole_primary
lazy from topologies.operations.switchover import Switched, switchover
lazy from topologies.provision.lifecycle.publishing import publish_primary
lazy from topologies.servers.node_connections import endpoint
lazy from topologies.stack.inventory import Access
lazy from topologies.stack.lock import SWITCHOVER
lazy from topologies.stack.stack import Stack


def main(
    stack: StackOption,
    shard: Annotated[int | None, typer.Option(help="The shard, counted from 1; default: the shard of --to, else 1.")] = None,
    to: Annotated[str | None, typer.Option(metavar="NODE", help="The replica to promote; default: the most advanced.")] = None,
    takeover: Annotated[
        bool,
        typer.Option("--accept-loss", help="Promote without the old primary; writes that the replica lacks are lost."),
    ] = False,
    as_json: JsonOption = False,
) -> int:
    """Make a replica the primary of its shard and wait until ROLE on both sides confirms it."""
    console = make_console(stderr=True)
    with stack.locks.hold(SWITCHOVER):
        access = stack.access()
        done = _unpublished(access, to) or switchover(access, shard, to, takeover, report=console.print)
        is_published = publish(stack, access, done.new, console.print)
    if as_json:
        print_json({"shard": done.shard, "old": done.old, "new": done.new, "took_seconds": round(done.took_seconds, 3)})
    else:
        make_console().print(f"{done.new} is primary of shard {done.shard} after {done.took_seconds:.3f} s")
    if to in (None, done.new):
        return ExitCode.OK if is_published else ExitCode.MISSED
    console.print(f"the sentinels have promoted {done.new} instead of {to}; run the command again to change that")
    return ExitCode.MISSED


def _unpublished(access: Access, to: str | None) -> Switched | None:
    """Detect that `to` is already the primary while the stack's URL still points at another node."""
    published = access.inventory.published_primary
    if to is None or published in (None, to):
        return None
    observation = observe_stack(access)
    is_serving = sole_primary(observation) == to and not observation.of(to).unconfirmed
    return Switched(1, published, to, 0.0) if is_serving else None


def publish(stack: Stack, access: Access, name: str, report: Callable[[str], None]) -> bool:
    """Point the URL of a plain replication at the node `name`. Returns False if that failed."""
    inventory = access.inventory
    if inventory.published_primary is None:
        return True
    node = inventory.node(name)
    again = Remedy.SWITCHOVER(inventory.stack, "--to", name).command()
    report(f"applications reach the primary at {':'.join(map(str, endpoint(node)))} on the host, {node.address} in the network")
    if not stack.has_state:
        report(f"saved outputs cannot publish that: run `{again}` in the stack's project, or its next `up` hands the role back")
        return True
    try:
        publish_primary(stack, inventory, name)
    except ToolkitError as error:
        report(f"the output `connection` still leads to {inventory.published_primary}: {error!s}; `{again}` publishes {name}")
        return False
    report("the url of the output `connection` leads there; give it to applications that hold the old one")
    return True
