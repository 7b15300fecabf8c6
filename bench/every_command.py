"""Times the commands that can be repeated on a running stack, in shapes that no other benchmark has, to find the slow ones.

usage: python -m bench.every_command [SHAPE …]

The same spec also starts as a sandbox, from a command, from Python and from pytest, and as a component of a Pulumi program.
The commands run at a terminal. Each row also has the CPU time of the command's own processes, and its longest silence.
"""

import os
import pty
import shlex
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import pairwise
from typing import Annotated, Any

import typer
import yaml
from rich.table import Table

from bench.commands import Installation, installed
from bench.pulumi_stack import UP, output_of
from topologies.commands._command import run
from topologies.commands._output import make_console
from topologies.errors import UsageError


@dataclass(frozen=True)
class Shape:
    spec: Mapping[str, Any]
    keys: int = 0
    value_bytes: int = 0
    more_backups: int = 0

    @property
    def is_empty(self) -> bool:
        return not (self.keys or self.more_backups)


ONE_NODE = {"topology": "standalone", "memory": {"maxmemory": "1gb"}}
SHAPES = {
    "one-node": Shape(ONE_NODE),
    "24-nodes": Shape({"topology": "cluster", "shards": 12, "memory": {"maxmemory": "64mb"}}),
    "small-keys": Shape(ONE_NODE, keys=3_000_000, value_bytes=16),
    "huge-keys": Shape(ONE_NODE, keys=4, value_bytes=64 << 20),
    "200-backups": Shape(ONE_NODE, more_backups=199),
}
COMMANDS = (
    "ls", "status", "drift", "logs", "connection", "cli PING", "doctor", "metrics-config", "kept list",
    "repair --dry-run", "digest", "advise", "backup create", "backup list", "backup show", "backup verify", "backup check",
    "backup prune --dry-run", "backup export exported", "restore --accept-loss --yes", "up --dry-run", "up --yes",
    "down --dry-run", "verify", "events", "cli --backup latest PING", "restore --merge",
)  # fmt: skip
PYTHON_CALLS = (
    "client().ping()",
    "export_backup('exported-by-python', progress=print)",
    "restore(accept_loss=True, progress=print)",
)
"""Each is called on `open_stack()`, in a new interpreter."""
SANDBOX_PROGRAM = """
from topologies.testing import sandbox
with sandbox(**{spec!r}) as stack:
    stack.client().ping()
"""
PLUGIN = "topologies.testing.pytest_plugin"
SANDBOX_TEST = """
import pytest
@pytest.mark.redis_sandbox(**{spec!r})
def test_it_answers(redis_sandbox):
    assert redis_sandbox.client().ping()
"""
COMPONENT_PROGRAM = """
import topologies
topologies.{component}("cache", **{fields!r})
"""
KEYS_PER_SCRIPT = 250_000
FILL = "for n = ARGV[1] + 1, ARGV[2] do redis.call('SETRANGE', 'key:' .. n, ARGV[3] - 1, 'x') end"


@dataclass(frozen=True)
class Timing:
    command: str
    exit_code: int
    seconds: float
    cpu_seconds: float
    silent_seconds: float


def main(names: Annotated[list[str] | None, typer.Argument(help=f"{', '.join(SHAPES)}; all without any.")] = None) -> None:
    """Print a table for each shape, with the slowest command first."""
    if unknown := set(names or ()) - set(SHAPES):
        raise UsageError(f"there is no shape {', '.join(sorted(unknown))}; use {', '.join(SHAPES)}")
    for name in names or SHAPES:
        shape = SHAPES[name]
        with installed("every", shape.spec) as installation:
            fill(installation, shape)
            timings = [at_terminal(installation, command, installation.words(command)) for command in COMMANDS]
            for call in PYTHON_CALLS:
                program = f"from topologies import open_stack; open_stack().{call}"
                timings.append(at_terminal(installation, f"Python: {call}", [sys.executable, "-P", "-c", program]))
            if shape.is_empty:
                installation.run("down --data delete --yes")  # it would take CPU time from the others
                timings += time_sandboxes(installation, shape.spec)
                timings += time_component(installation, shape.spec)
        table = Table("command", "exit code", "s", "CPU, s", "longest silence, s", title=name)
        for timing in sorted(timings, key=lambda timing: -timing.seconds):
            figures = (timing.seconds, timing.cpu_seconds, timing.silent_seconds)
            table.add_row(timing.command, str(timing.exit_code), *(f"{figure:.2f}" for figure in figures))
        make_console().print(table)


def fill(installation: Installation, shape: Shape) -> None:
    for first in range(0, shape.keys, KEYS_PER_SCRIPT):
        last = min(first + KEYS_PER_SCRIPT, shape.keys)
        installation.run(f"cli -e EVAL {shlex.quote(FILL)} 0 {first} {last} {shape.value_bytes}")
    for _ in range(shape.more_backups):
        installation.run("backup create --no-digest")


def time_sandboxes(installation: Installation, spec: Mapping[str, Any]) -> list[Timing]:
    """Each starts a sandbox, sends a command and removes it."""
    (installation.place.folder / "test_sandbox.py").write_text(SANDBOX_TEST.format(spec=spec))
    shards = f"--set shards={spec['shards']}" if "shards" in spec else ""  # a sandbox ignores the number in a file
    programs = {
        "run SPEC -- true": installation.words(f"run {installation.place.spec_file.name} {shards} -- true"),
        "Python: sandbox()": [sys.executable, "-P", "-c", SANDBOX_PROGRAM.format(spec=spec)],
        "pytest: redis_sandbox": [sys.executable, "-P", "-m", "pytest", "-p", PLUGIN, "test_sandbox.py"],
    }
    return [at_terminal(installation, name, words) for name, words in programs.items()]


def time_component(installation: Installation, spec: Mapping[str, Any]) -> list[Timing]:
    folder = installation.place.folder / "program"
    folder.mkdir()
    project = {"name": installation.place.name, "runtime": {"name": "python", "options": {"virtualenv": sys.prefix}}}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump(project))
    fields = {name: value for name, value in spec.items() if name != "topology"}
    (folder / "__main__.py").write_text(COMPONENT_PROGRAM.format(component=spec["topology"].title(), fields=fields))
    output_of(["pulumi", "stack", "init", "dev"], installation.environment, folder)
    up = ["pulumi", "--cwd", str(folder), *UP, "--non-interactive"]  # its live display would wait for this terminal
    steps = {
        "component: first pulumi up": up,
        "component: unchanged pulumi up": up,
        "component: status": installation.words(f"status --project {folder}"),
        "component: unchanged up": installation.words(f"up --project {folder} --yes"),
    }
    try:
        return [at_terminal(installation, name, words) for name, words in steps.items()]
    finally:
        installation.run(f"down --project {folder} --data delete --yes")


def at_terminal(installation: Installation, command: str, words: Sequence[str]) -> Timing:
    screen, terminal = pty.openpty()
    moments = [time.monotonic()]
    with subprocess.Popen(
        words,
        env={**installation.environment, "TERM": "xterm", "PAGER": "cat"},
        cwd=installation.place.folder,
        stdin=subprocess.DEVNULL,
        stdout=terminal,
        stderr=terminal,
    ) as process:
        os.close(terminal)
        with suppress(OSError):  # Linux reports the end of a terminal as an error
            while os.read(screen, 1 << 16):
                moments.append(time.monotonic())
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    os.close(screen)
    moments.append(time.monotonic())
    silence = max(later - earlier for earlier, later in pairwise(moments))
    return Timing(command, process.returncode, moments[-1] - moments[0], usage.ru_utime + usage.ru_stime, silence)


if __name__ == "__main__":
    run(main)
