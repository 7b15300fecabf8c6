"""The commands that people type all day, on an empty cluster of six nodes, next to the same commands of release 0.9.0.

Each release runs as an installed package does, with a state folder, a generated passphrase and a cluster of its own.
"""

import compileall
import shlex
import shutil
import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.comparison import Comparison
from bench.earlier_commit import export
from bench.pulumi_stack import StackPlace, output_of, stack_place
from bench.usage import Usage, measured, seconds
from topologies.paths import PACKAGE
from topologies.plan.nodes import CLIENT_IMAGE

RELEASE, COMMIT = "0.9.0", "3d2cc4a6"
SPEC = {"topology": "cluster"}
TARGETS: Mapping[str, float] = {
    "cli PING": 0.4,
    "connection --url": 0.4,
    "status": 0.55,
    "ls": 0.55,
    "drift": 0.55,
    "logs": 0.55,
    "--help": 0.5,
    "status --help": 0.5,
    "restore --help": 0.5,
    "drill --help": 0.5,
    "drill list": 0.5,
    "backup create": 0.45,
    "backup verify": 0.35,
    "backup list": 0.5,
    "restore": 0.5,
}
"""The highest ratio to the release, by command. Each finds the only stack of its state."""
_STATE = "import gc; gc.disable(); import typer, yaml, pydantic.main, cryptography.hazmat.primitives.ciphers.aead"
_CLIENTS = f"{_STATE}, rich.table; from topologies.commands._libraries import import_clients; import_clients()"
_JOB = f"docker run --rm {CLIENT_IMAGE} python3 -c 'import pydantic.main, redis'"
FLOORS: Mapping[str, Sequence[str]] = {
    "cli PING": (f"python -c '{_STATE}'", "docker exec {node} redis-cli PING"),
    "connection --url": (f"python -c '{_STATE}, docker'",),
    "logs": (f"python -c '{_STATE}, docker'",),
    "status": (f"python -c '{_CLIENTS}'",),
    "ls": (f"python -c '{_CLIENTS}'",),
    "drift": (f"python -c '{_CLIENTS}'",),
    "backup list": (
        f"python -c '{_STATE}, docker'",
        f"docker run --rm --network none {CLIENT_IMAGE} python3 -c 'import pydantic.main'",
    ),
    "backup create": (f"python -c '{_CLIENTS}'", _JOB, f"docker run --rm {CLIENT_IMAGE} true"),
    "restore": (f"python -c '{_CLIENTS}'", _JOB, f"docker run --rm {CLIENT_IMAGE} sleep 2"),
}
"""Steps that stand for what a command cannot leave out: importing its libraries, and starting a job's container. A backup also
starts a temporary server. A restore starts the primaries, which serve after 2 s."""


@dataclass(frozen=True)
class Installation:
    place: StackPlace
    packages: Path

    @property
    def environment(self) -> dict[str, str]:
        return {**self.place.environment, "PYTHONPATH": str(self.packages)}

    def words(self, command: str) -> list[str]:
        return [sys.executable, "-P", "-m", "topologies.commands", *shlex.split(command)]

    def run(self, command: str) -> None:
        output_of(self.words(command), self.environment, self.place.folder)

    def run_floor(self, command: str) -> None:
        for step in FLOORS[command]:
            program, *arguments = shlex.split(step.format(node=f"redis-{self.place.name}-node-1-1"))
            output_of([sys.executable if program == "python" else program, *arguments], self.environment, self.place.folder)


def compare(rounds: int) -> list[Comparison]:
    ours: dict[str, list[Usage]] = defaultdict(list)
    theirs: dict[str, list[Usage]] = defaultdict(list)
    floors: dict[str, list[Usage]] = defaultdict(list)
    with installed("now", SPEC) as now, installed("former", SPEC, COMMIT) as former:
        for _ in range(rounds):
            for command in TARGETS:
                with measured(theirs[command]):
                    former.run(command)
                with measured(ours[command]):
                    now.run(command)
                if command in FLOORS:
                    with measured(floors[command]):
                        now.run_floor(command)
    rows = [
        Comparison(f"`{command}`, next to {RELEASE}", "s", seconds(ours[command]), seconds(theirs[command]), target)
        for command, target in TARGETS.items()
    ]
    for command in FLOORS:
        rows.append(
            Comparison(f"floor of `{command}`, next to {RELEASE}", "s", seconds(floors[command]), seconds(theirs[command]))
        )
    return rows


@contextmanager
def installed(topic: str, spec: Mapping[str, Any], commit: str | None = None) -> Iterator[Installation]:
    """The package of a commit or of this checkout, with a stack that has one backup."""
    with stack_place(topic, spec) as place:
        packages = place.folder / "packages"
        packages.mkdir()
        if commit:
            export(commit, packages, PACKAGE.name)
        else:
            shutil.copytree(PACKAGE, packages / PACKAGE.name)
        compileall.compile_dir(packages, quiet=1)
        installation = Installation(place, packages)
        installation.run(f"up {place.spec_file.name}")
        installation.run("backup create")
        yield installation
