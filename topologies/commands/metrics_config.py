"""Writes what a Prometheus of your own needs to watch a stack: scrape configuration, alert rules, dashboards."""

from pathlib import Path
from typing import Annotated

import typer

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import InvalidInput
from topologies.monitoring.prometheus import DASHBOARDS, EXPORTER, PASSWORDS, own_prometheus


def main(
    stack: StackOption,
    output: Annotated[Path | None, typer.Option(help="Folder for the files; default reports/STACK-metrics.")] = None,
    exporter: Annotated[str, typer.Option(help="Where your redis_exporter listens, as Prometheus reaches it.")] = EXPORTER,
    as_json: JsonOption = False,
) -> None:
    """Write scrape configuration, alert rules, dashboards and the exporter's passwords; replaces files of these names."""
    folder = output or Path("reports") / f"{stack}-metrics"
    files = own_prometheus(stack.access(), exporter)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            target = folder / name
            target.parent.mkdir(exist_ok=True)
            target.unlink(missing_ok=True)
            target.touch(mode=0o600 if name == PASSWORDS else 0o644)
            target.write_text(text, encoding="utf-8")
    except OSError as error:
        raise InvalidInput(f"{folder} cannot be written: {error.strerror}; name another folder with --output") from None
    if as_json:
        print_json({"stack": stack.name, "folder": str(folder), "files": list(files)})
        return
    print_ = make_console().print
    print_(f"wrote {len(files)} files to {folder}", markup=False)
    print_(f"1. redis_exporter -config-command - -redis.password-file {folder / PASSWORDS}", markup=False)
    print_(f"2. prometheus --config.file={folder / 'prometheus.yml'}, or copy its parts into your own", markup=False)
    print_(f"3. Grafana: import the files in {folder / DASHBOARDS.name}", markup=False)
    print_(
        "Exporter and Prometheus must reach the nodes, so run them on the Docker host or in the stack's network.",
        markup=False,
    )
