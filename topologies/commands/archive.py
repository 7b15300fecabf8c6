"""The archive for point-in-time recovery, which the backup agent writes and `restore --at` reads."""

from topologies.commands._command import JsonOption, StackOption, new_app
from topologies.commands._output import make_console, print_json
lazy from topologies.backup.point_in_time.extract_moment import archived
lazy from topologies.backup.point_in_time.restore_plan import NodeArchive, ranges, restorable
lazy from topologies.backup.stored_data import utc_time
lazy from topologies.commands.backup import backups_of

app = new_app(help=__doc__)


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
