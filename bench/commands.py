"""The commands that people type all day, on an empty cluster of six nodes, next to the same commands of release 0.9.0.

Each release runs as an installed package does, with a state folder, a generated passphrase and a cluster of its own.
"""

import compileall
import shlex
import shutil
import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.comparison import Comparison
from bench.earlier_commit import export
from bench.pulumi_stack import StackPlace, output_of, stack_place
from bench.usage import Usage, measured, seconds
from topologies.paths import PACKAGE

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


def compare(rounds: int) -> list[Comparison]:
    ours: dict[str, list[Usage]] = defaultdict(list)
    theirs: dict[str, list[Usage]] = defaultdict(list)
    with installed("now", SPEC) as now, installed("former", SPEC, COMMIT) as former:
        for _ in range(rounds):
            for command in TARGETS:
                with measured(theirs[command]):
                    former.run(command)
                with measured(ours[command]):
                    now.run(command)
    return [
        Comparison(f"`{command}`, next to {RELEASE}", "s", seconds(ours[command]), seconds(theirs[command]), target)
        for command, target in TARGETS.items()
    ]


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
