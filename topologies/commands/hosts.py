"""The Docker hosts over which a stack is spread."""

from dataclasses import asdict
from typing import Annotated

import typer

from topologies.commands._command import JsonOption, NameOption, new_app, project_of, stack_of
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, InvalidInput, UsageError
from topologies.util.plural import plural
lazy from topologies.docker.images.provide import provide_on_hosts
lazy from topologies.docker.swarm.host_check import find_host_problems, read_hosts, with_network
lazy from topologies.docker.swarm.membership import join_hosts
lazy from topologies.operations.converge.return_to_shards import return_to_shards
lazy from topologies.operations.converge.spread_primaries import spread_primaries
lazy from topologies.plan.addresses import addressing_of, preferred_index
lazy from topologies.plan.nodes import CLIENT_IMAGE, image_of, make_plan
lazy from topologies.provision.lifecycle import host_changes
lazy from topologies.provision.lifecycle.overdue_host import forget_if_due
lazy from topologies.spec.checks import check as check_spec
lazy from topologies.spec.fields.stack import Spec
lazy from topologies.stack.lock import UPDATE

app = new_app(help=__doc__)

HostArgument = Annotated[str, typer.Argument(metavar="HOST", help="Its name in the spec.", show_default=False)]


def _declared(context: typer.Context, name: str | None) -> tuple[str, Spec]:
    """The name and the valid spec of a stack with hosts, which need not be up. Raises InvalidInput."""
    name = context.obj if name is None else name
    stack, spec = project_of(context, name).declared(name)
    check_spec(spec, stack).raise_if_invalid(f"the spec of stack {stack}")
    if not spec.hosts:
        raise InvalidInput(f"stack {stack} has no hosts in its spec, so all its nodes are on one Docker engine")
    return stack, spec


@app.callback()
def main(context: typer.Context, stack: NameOption = None) -> None:
    """The Docker hosts over which a stack is spread."""
    context.obj = stack


@app.command()
def check(context: typer.Context, stack: NameOption = None, as_json: JsonOption = False) -> ExitCode:
    """Check each host and suggest fixes. Exits with 10 when something is missing."""
    stack, spec = _declared(context, stack)
    facts = read_hosts(spec.hosts, image_of(spec))
    provide_on_hosts([spec.hosts[one.name].docker for one in facts if one.problem is None], CLIENT_IMAGE)
    facts = with_network(facts, spec.hosts, stack)
    problems = list(find_host_problems(facts, make_plan(spec, stack, addressing_of(spec, preferred_index(stack)))))
    if as_json:
        print_json({"hosts": [asdict(one) for one in facts], "problems": [asdict(one) for one in problems]})
    else:
        console = make_console()
        for one in facts:
            if one.problem is None:
                console.print(f"{one.name}: Docker {one.version}, {'manages a swarm' if one.swarm else 'manages no swarm'}")
        for problem in problems:
            console.print(f"{f'{problem.host}: ' if problem.host else ''}{problem.text}; {problem.remedy}", style="yellow")
        if not problems:
            console.print("all hosts are ready", style="green")
    return ExitCode.MISSED if problems else ExitCode.OK


@app.command()
def join(context: typer.Context, stack: NameOption = None) -> None:
    """Make the hosts managers of one swarm, whose overlay network connects the nodes. Existing members stay as they are."""
    console = make_console()
    join_hosts(_declared(context, stack)[1].hosts, console.print)
    console.print("all hosts are in one swarm", style="green")


@app.command()
def spread(context: typer.Context, stack: NameOption = None) -> None:
    """Spread a cluster over the hosts again: a shard's copies on different hosts, and the primaries evenly.

    Primaries gather on hosts that have never failed; planned switchovers move them.
    """
    found, console = stack_of(context, stack), make_console()
    with found.locks.hold(UPDATE):
        access = found.access()
        return_to_shards(access, console.print)
        count = spread_primaries(access, console.print)
    console.print(f"the primaries are spread evenly, after {plural(count, 'switchover')}", style="green")


@app.command()
def drain(context: typer.Context, host: HostArgument, stack: NameOption = None) -> int:
    """Empty a host for maintenance. Its nodes move to other hosts one at a time, with a wait for sync in between."""
    return host_changes.drain(stack_of(context, stack), host)


@app.command()
def resume(context: typer.Context, host: HostArgument, stack: NameOption = None) -> int:
    """Move a drained host's share of the nodes back to it."""
    return host_changes.resume(stack_of(context, stack), host)


@app.command()
def forget(
    context: typer.Context,
    host: Annotated[str | None, typer.Argument(metavar="HOST", help="Its name in the spec.", show_default=False)] = None,
    stack: NameOption = None,
    if_due: Annotated[
        bool, typer.Option("--if-due", help="Forget the host that has been away for longer than the spec allows. For cron.")
    ] = False,
    accept_loss: Annotated[bool, typer.Option("--accept-loss", help="Also when no other host has a copy of its data.")] = False,
) -> int:
    """Give up a host that is lost for good. Its nodes are recreated on other hosts from the remaining copies.

    The host `local` is the machine with the backup agent; the machine that runs this command replaces it.
    """
    if if_due == (host is not None):
        raise UsageError("name the host to forget, or use --if-due")
    if if_due and accept_loss:
        raise UsageError("--if-due never gives up data; name the host to use --accept-loss")
    if host is None:
        return forget_if_due(stack_of(context, stack))
    return host_changes.forget(stack_of(context, stack), host, accept_loss)
