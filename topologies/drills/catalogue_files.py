"""The files of the catalogue. Listing them needs none of the faults, which take long to import."""

from dataclasses import dataclass
from pathlib import Path

import yaml

CATALOGUE = Path(__file__).with_name("catalogue")


@dataclass(frozen=True)
class Listed:
    name: str
    topologies: list[str]
    description: str


def drill_files(directory: Path = CATALOGUE) -> list[Path]:
    return sorted(directory.glob("*.yaml"))


def listed_drills() -> list[Listed]:
    drills = []
    for file in drill_files():
        fields = yaml.safe_load(file.read_bytes())
        drills.append(Listed(file.stem, fields["topologies"], fields["description"]))
    return drills
