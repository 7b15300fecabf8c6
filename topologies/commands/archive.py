"""The archive for point-in-time recovery, which the backup agent writes and `restore --at` reads."""

from datetime import UTC, datetime

from topologies.commands._command import JsonOption, StackOption, new_app
from topologies.commands._output import make_console, print_json
from topologies.errors import UsageError
lazy from topologies.backup.point_in_time.extract_moment import archived, extracted_moment
lazy from topologies.backup.point_in_time.restore_plan import NodeArchive, ranges, restorable
lazy from topologies.backup.restore.by_copy import copy_into_closed_stack
lazy from topologies.commands.backup import backups_of
lazy from topologies.commands.replay import as_data, show, telling
lazy from topologies.docker.state.state_guard import current_access
lazy from topologies.provision.lifecycle.confirmation import confirm_replacing
lazy from topologies.servers.closed_for_restore import MOMENT, with_source
lazy from topologies.stack.stack import Stack

app = new_app(help=__doc__)


def second_of(text: str) -> int:
    """Parse Unix seconds or ISO 8601 (UTC without a zone) into Unix seconds. Raises UsageError."""
    if text.isdigit():
        return int(text)
    try:
        found = datetime.fromisoformat(text)
    except ValueError:
        raise UsageError(f"--at is {text!r}; use Unix seconds or 2026-01-31T12:00:00+01:00 (UTC without a zone)") from None
    return int((found if found.tzinfo else found.replace(tzinfo=UTC)).timestamp())


def utc_time(second: int) -> str:
    return f"{datetime.fromtimestamp(second, UTC):%Y-%m-%dT%H:%M:%SZ}"


@app.callback()
def main() -> None:
    pass  # without a callback, typer would drop the name of the only subcommand


@app.command("ranges")
def show_ranges(stack: StackOption, as_json: JsonOption = False) -> None:
    """Show the time ranges that can be restored, per shard and for the whole stack.

    Archives of other stacks with the same name are listed too.
    """
    backups = backups_of(stack)
    known = archived(backups, make_console(stderr=True).print)
    shards: dict[int, list[NodeArchive]] = {}
    for one in known.get(backups.owner, ()):
        shards.setdefault(one.shard, []).append(one)
    found = {shard: ranges(members) for shard, members in sorted(shards.items())}
    together = restorable(known.pop(backups.owner, ()))
    others = {owner: restorable(archives) for owner, archives in known.items()}
    if as_json:
        pairs_of = {str(shard): [list(pair) for pair in pairs] for shard, pairs in found.items()}
        print_json({"shards": pairs_of, "all": together, "others": others})
        return
    lines = {f"shard {shard}": pairs for shard, pairs in found.items()} | {"all shards": together}
    lines |= {f"another stack called {stack} (owner {owner or 'unknown'})": pairs for owner, pairs in others.items()}
    for name, pairs in lines.items():
        periods = ", ".join(f"{utc_time(low)} to {utc_time(high)}" for low, high in pairs) or "nothing"
        make_console().print(f"{name}: {periods}")


def restore_moment(stack: Stack, at: str, to: str | None, replace: bool, as_json: bool, owner: str | None, yes: bool) -> None:
    """`restore --at`: restore the data that a stack held at the end of a given second, into a stack of any shape.

    The target is closed to applications until its digest matches.
    """
    second = second_of(at)
    target = current_access(stack.project.stack(to) if to else stack)
    if replace:
        confirm_replacing(target.origin, yes)
    with (
        telling() as (say, watch),
        extracted_moment(backups_of(stack), second, say, owner) as (plan, contents),
    ):
        say(f"{utc_time(second)}: {', '.join(f'shard {node.shard} from {node.node}' for node in plan.nodes)}")
        name = with_source(f"{MOMENT}{second}", source=stack.name, target=target.inventory.stack, owner=owner)
        done = copy_into_closed_stack(target, contents, replace, name, say=say, watch=watch)
    if as_json:
        sources = {str(node.shard): node.node for node in plan.nodes}
        print_json({"at": second, "skew_seconds": plan.skew_seconds, "sources": sources, **as_data(done)})
    else:
        show(done, target.inventory.stack)
        make_console().print(f"the shards' cuts are at most {plan.skew_seconds:.2f} s apart")
