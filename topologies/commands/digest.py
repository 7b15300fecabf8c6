"""The digest of a running stack's data: equal keys, values, types and expiries give equal digests, whatever the shards.

usage: redis-topologies digest --stack S [--against FILE] [--replicas] [--json]

Reads in calls of about 2 ms, so applications can go on. `--against` compares with what --json printed before, of this stack or
another.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer
lazy from rich.progress import Progress, TextColumn, TimeElapsedColumn

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, UsageError
lazy from topologies.commands._console import new_table
lazy from topologies.data.digest import Comparison, Digest, compare_until_certain, of_data
lazy from topologies.data.server_digest import Watch
lazy from topologies.data.stack_digest import StackDigest, digest_stack
lazy from topologies.util.user_files import read_user_json


def main(
    stack: StackOption,
    against: Annotated[
        Path | None, typer.Option(metavar="FILE", help="A digest printed with --json earlier, to compare with.")
    ] = None,
    replicas: Annotated[bool, typer.Option("--replicas", help="Read a replica of each shard instead of its primary.")] = False,
    as_json: JsonOption = False,
) -> int:
    """Read the digest of all data; exit code 10 when it differs from --against, 20 when it differs but data changed meanwhile."""
    other = earlier(against) if against else None
    access = stack.access()
    readings: list[StackDigest] = []

    def read() -> Digest:
        boundaries = other.boundaries_ms if other else None
        readings.append(digest_stack(access, boundaries, "replica" if replicas else "primary", watch))
        return readings[-1].total

    with counting() as watch:
        comparison = compare_until_certain(other, read) if other else None
        if other is None:
            read()
    found = readings[-1]
    if as_json:
        print_json(as_data(found, comparison))
    else:
        show(found, comparison)
    if comparison is None or comparison.equal:
        return ExitCode.OK
    return ExitCode.MISSED if comparison.certain else ExitCode.UNKNOWN


def earlier(path: Path) -> Digest:
    """A digest from the output of --json; raises UsageError when there is none in it."""
    try:
        data = read_user_json(path)
        return of_data(data.get("total", data))
    except (OSError, ValueError, AttributeError) as error:
        raise UsageError(f"--against {path} cannot be read as the output of `digest --json`: {error}") from None


@contextmanager
def counting() -> Iterator[Watch]:
    """A line on the terminal with the keys read so far."""
    columns = (TextColumn("reading {task.completed:,.0f} keys"), TimeElapsedColumn())
    console = make_console(stderr=True)
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as bar:
        task = bar.add_task("", total=None)
        yield lambda keys: bar.advance(task, keys)


def as_data(found: StackDigest, comparison: Comparison | None) -> dict[str, object]:
    data: dict[str, object] = {
        "stack": found.stack,
        "total": found.total.to_data(),
        "nodes": {name: digest.to_data() for name, digest in found.nodes.items()},
        "libraries_differ": found.libraries_differ,
        "seconds": round(found.seconds, 3),
        "longest_call_seconds": round(found.longest_seconds, 4),
        "longest_call_processor_seconds": found.longest_processor_seconds,
    }
    if comparison:
        data["comparison"] = {
            "equal": comparison.equal,
            "certain": comparison.certain,
            "differences": list(comparison.differences),
            "keys_compared": comparison.compared,
            "keys_left_out": comparison.left_out,
            "fields_left_out": comparison.left_out_fields,
        }
    return data


def show(found: StackDigest, comparison: Comparison | None) -> None:
    console = make_console()
    table = new_table("node", "keys", "with expiry", "libraries", "changes meanwhile", "digest")
    rows = [*found.nodes.items(), ("total", found.total)] if len(found.nodes) > 1 else list(found.nodes.items())
    for name, digest in rows:
        counts = (f"{value:,}" for value in (digest.all.keys, digest.expiring, len(digest.libraries), digest.changes))
        table.add_row(name, *counts, digest.all.hex)
    console.print(table)
    total = found.total
    rate = f", {total.all.keys / found.seconds:,.0f} keys/s" if found.seconds > 0 else ""
    worked = found.longest_processor_seconds
    processor = "" if worked is None else f", most CPU time of the server for one {worked * 1000:.1f} ms"
    longest = f"{found.longest_seconds * 1000:.1f} ms"
    console.print(f"read in {found.seconds:.1f} s{rate}; longest call {longest}{processor}")
    if total.changes:
        console.print(f"{total.changes:,} changes meanwhile: this digest belongs to no single moment")
    if total.opaque:
        console.print(
            f"{total.opaque:,} keys of modules, whose hashes depend on the module's version; {total.dumped:,} are hashed as DUMP "
            "gives them. What modules hold outside their keys, such as Search indexes, is not compared"
        )
    if found.libraries_differ:
        console.print("not all shards have the same function libraries")
    if comparison is None:
        return
    words = "the same" if comparison.equal else "DIFFERENT" if comparison.certain else "different, but data changed meanwhile"
    left = f"; {comparison.left_out:,} left out because they may have expired" if comparison.left_out else ""
    console.print(f"{words}: {comparison.compared:,} keys compared{left}")
    if comparison.left_out_fields:
        console.print(f"{comparison.left_out_fields:,} fields of hashes left out because they may have expired")
    for line in comparison.differences:
        console.print(f"  {line}")
