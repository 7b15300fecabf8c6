#!/usr/bin/env python3
"""Shows what visitors of the shop notice of a drill: starts the service, sends requests, runs the drill, prints a table.

usage: examples/api/drill.py --stack cluster crash-primary [--rate 50] [--report DIR]

Runs with the repository's own Python (`source env.sh`); service and requests run in examples/api/.venv (toolchain/steps/api.sh).
In DIR: http.json and http.jsonl (every request), beside the drill's own report. Ends with the drill's exit code.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Any

import typer
from outcome import Result, Row, as_data, parse, rows
from rich.console import Console
from rich.table import Table

from topologies import ToolkitError, Unreachable, open_stack

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
PYTHON = HERE / ".venv" / "bin" / "python"
WITH_PARENT = ("setpriv", "--pdeathsig", "TERM") if shutil.which("setpriv") else ()
"""A command prefix that ends the service together with this process, even after SIGKILL."""
LOAD_SECONDS = 1200
"""More than any drill takes; the load ends with the drill."""
READY_SECONDS = 60.0


def environment(folder: Path, connection: Mapping[str, Any], **more: str) -> dict[str, str]:
    """Environment of the service, with the connection in a private file."""
    file = folder / "connection.json"
    file.touch(mode=0o600)
    file.write_text(json.dumps(connection))
    path = os.pathsep.join(map(str, (HERE, ROOT / "examples" / "python", ROOT)))
    return {
        **os.environ, "PYTHONPATH": path, "CONNECTION": str(file), "PLACE": "host", "STOCK": str(folder / "stock.sqlite"), **more,
    }  # fmt: skip


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


@contextmanager
def service(env: dict[str, str], log: Path) -> Iterator[str]:
    """Runs the shop on a free port of this machine; yields its address. Raises Unreachable with the end of its log."""
    port = free_port()
    uvicorn = (str(PYTHON), "-m", "uvicorn", "app:app", "--host", "127.0.0.1", "--port", str(port), "--no-access-log")
    own: dict[str, Any] = {"env": env, "cwd": HERE, "start_new_session": True}
    with log.open("w") as out, subprocess.Popen([*WITH_PARENT, *uvicorn], stdout=out, stderr=out, **own) as process:
        try:
            url = f"http://127.0.0.1:{port}"
            wait_until_it_serves(url, process, log)
            yield url
        finally:
            process.terminate()
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()


def wait_until_it_serves(url: str, process: "subprocess.Popen[bytes]", log: Path) -> None:
    deadline = time.monotonic() + READY_SECONDS
    while True:
        try:
            with urllib.request.urlopen(f"{url}/products/first", timeout=5):  # noqa: S310 - on this machine
                return
        except (urllib.error.URLError, OSError) as error:
            if process.poll() is not None or time.monotonic() > deadline:
                raise Unreachable(f"the service does not serve at {url} ({error}): {log.read_text()[-1000:]}") from None
        time.sleep(0.1)


@contextmanager
def load(url: str, rate: float, results: Path) -> Iterator["subprocess.Popen[bytes]"]:
    """Sends requests until the block ends, then waits for the last answers."""
    command = [str(PYTHON), str(HERE / "load.py"), "--url", url, "--rate", f"{rate:g}", "--seconds", str(LOAD_SECONDS)]
    own: dict[str, Any] = {"stdin": subprocess.PIPE, "stderr": subprocess.PIPE, "start_new_session": True}
    with results.open("wb") as out, subprocess.Popen(command, stdout=out, **own) as process:
        try:
            yield process
        finally:
            assert process.stdin is not None  # noqa: S101 - opened as a pipe
            process.stdin.close()
            try:
                process.wait(30)
            except subprocess.TimeoutExpired:
                process.kill()


def table(stack: str, drill: str, found: list[Row]) -> Table:
    shown = Table(title=f"{drill} on {stack}, as visitors see it", title_justify="left", box=None, pad_edge=False)
    for name in ("request", "part", "due", "good %", "503/429", "broken", "median ms", "p99 ms", "slowest ms", "longest gap s"):
        shown.add_column(name, justify="left" if name in ("request", "part") else "right")
    for row in found:
        times = (f"{1000 * value:.0f}" for value in (row.median_seconds, row.p99_seconds, row.slowest_seconds))
        counts = (str(row.requests), f"{100 * row.availability:.2f}", str(row.refused), str(row.broken))
        shown.add_row(row.kind, row.part, *counts, *times, f"{row.gap_seconds:.2f}")
    return shown


def main(
    drill: Annotated[str, typer.Argument(metavar="DRILL", help="One of `redis-topologies drill list`.", show_default=False)],
    stack_name: Annotated[str | None, typer.Option("--stack", help="With only one stack, it may be left out.")] = None,
    rate: Annotated[float, typer.Option(min=1, max=300, help="Requests per second.")] = 50,
    report: Annotated[Path | None, typer.Option("--report", metavar="DIR", help="Default: reports/STACK-DRILL-http.")] = None,
    as_json: Annotated[bool, typer.Option("--json")] = False,
    project: Path | None = None,
    pulumi_stack: str | None = None,
    outputs: Path | None = None,
) -> None:
    """Run a drill while visitors use the shop, and show what they noticed."""
    stack = open_stack(stack_name, project=project, pulumi_stack=pulumi_stack, outputs=outputs)
    if not PYTHON.exists():
        raise Unreachable("examples/api/.venv is missing; run `bash toolchain/steps/api.sh`")
    directory = report or ROOT / "reports" / f"{stack.name}-{drill}-http"
    directory.mkdir(parents=True, exist_ok=True)
    results = directory / "http.jsonl"
    with tempfile.TemporaryDirectory() as private:
        env = environment(Path(private), stack.connection, RATE_LIMIT="1000000")
        with service(env, directory / "service.log") as url, load(url, rate, results) as sending:
            print(f"the shop serves at {url}, {rate:g} requests per second; the drill begins", file=sys.stderr, flush=True)
            drilled = stack.drill(drill, report=directory, up=False, progress=lambda line: print(line, file=sys.stderr))
            print(f"{drilled.result}: {drilled.summary}", file=sys.stderr)
            if sending.poll() is not None:
                message = sending.stderr.read().decode() if sending.stderr else ""
                raise Unreachable(f"the load ended early with {sending.returncode}: {message}")
    with results.open() as lines:
        seen: list[Result] = parse(lines)
    if not (windows := drilled.fault_windows()):
        print(f"the drill ended before it healed its fault; its report in {directory} says why", file=sys.stderr)
        raise typer.Exit(drilled.exit_code)
    found = rows(seen, *windows[0])
    (directory / "http.json").write_text(json.dumps(as_data(found), indent=2) + "\n")
    if as_json:
        print(json.dumps(as_data(found), indent=2))
    else:
        Console(width=None if sys.stdout.isatty() else 160).print(table(stack.name, drill, found))
    raise typer.Exit(drilled.exit_code)


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):  # the drill heals the stack after a KeyboardInterrupt
        signal.signal(number, signal.default_int_handler)
    try:
        typer.run(main)
    except ToolkitError as error:
        print(error, file=sys.stderr)
        sys.exit(error.exit_code)
