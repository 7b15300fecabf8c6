"""A scenario as data, and its file. Pure.

    settings: {topology: cluster, replicas: 1, lag-limit: on}
    steps:
    - stop replica
    - run grow-shard, then sighup at 2
    - return in-order

Settings that are left out have their plainest value. `then … at 2` is a signal or an accident at the command's second sign of
progress. Keys are written before the first step and after each one. After the last one, a user follows the advice.
"""

import random
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Self

import yaml

from tests.explore.commands import COMMANDS
from tests.explore.dimensions import ACCIDENTS, NONE, ORDERS, SETTINGS, SIGNALS, TARGETS, Choice, is_valid
from topologies.errors import InvalidInput

PLAIN = {name: values[0] for name, values in SETTINGS.items()}
LAST_MOMENT = 3


@dataclass(frozen=True)
class Accident:
    kind: str
    target: str

    def __str__(self) -> str:
        return f"{self.kind} {self.target}"


@dataclass(frozen=True)
class Run:
    command: str
    interruption: Accident | str | None = None
    """An accident, or the name of a signal."""
    moment: int = 0

    def __str__(self) -> str:
        return f"run {self.command}" + (f", then {self.interruption} at {self.moment}" if self.interruption else "")


@dataclass(frozen=True)
class Return:
    """Nodes that are away are started or woken, and full disks and memory are freed."""

    order: str

    def __str__(self) -> str:
        return f"return {self.order}"


@dataclass(frozen=True)
class Wait:
    """Time passes: enough for a failover, and for keys to expire."""

    def __str__(self) -> str:
        return "wait"


Step = Accident | Run | Return | Wait


@dataclass(frozen=True)
class Scenario:
    settings: Mapping[str, str]
    steps: tuple[Step, ...]

    @classmethod
    def of(cls, choice: Choice) -> Self:
        first = Accident(choice["accident"], choice["target"])
        second = Accident(choice["second-accident"], choice["second-target"])
        wait = [Wait()] if choice["wait"] == "on" else []
        outage = wait if second.kind == NONE else [*wait, second, *wait]
        returns = [] if choice["return"] == NONE else [Return(choice["return"])]
        moment = random.Random(str(sorted(choice.items()))).randint(1, LAST_MOMENT)  # noqa: S311 - the same for each choice
        plain = Run(choice["command"])
        run = plain if choice["signal"] == NONE else Run(plain.command, choice["signal"], moment)
        steps = {
            "before": [run, first, *outage, *returns],
            "struck": [Run(plain.command, first, moment), *outage, *returns],
            "in-outage": [first, *outage, run, *returns],
            "after": [first, *outage, *returns, run],
        }[choice["timing"]]
        return cls({name: choice[name] for name in SETTINGS}, (*steps, *([plain] if choice["repeat"] == "on" else [])))

    @classmethod
    def read(cls, text: str) -> Self:
        """Raises InvalidInput."""
        fields = yaml.load(text, yaml.BaseLoader)  # noqa: S506 - it makes only strings, so that `on` stays a word
        settings = fields.get("settings", {})
        if unknown := [f"{name}: {value}" for name, value in settings.items() if value not in SETTINGS.get(name, ())]:
            raise InvalidInput(f"`{unknown[0]}` is no setting of a scenario; see SETTINGS in tests/explore/dimensions.py")
        scenario = cls(PLAIN | settings, tuple(map(_read_step, fields["steps"])))
        if not scenario.is_valid:
            raise InvalidInput("the settings and steps of this scenario do not fit; see NEEDS in tests/explore/dimensions.py")
        return scenario

    @property
    def text(self) -> str:
        return "".join((f"settings: {{{self._changed_settings}}}\nsteps:\n", *(f"- {step}\n" for step in self.steps)))

    def __str__(self) -> str:
        return f"{self._changed_settings} | {'; '.join(map(str, self.steps))}"

    @property
    def _changed_settings(self) -> str:
        return ", ".join(
            f"{name}: {value}" for name, value in self.settings.items() if name == "topology" or value != PLAIN[name]
        )

    @property
    def accidents(self) -> list[Accident]:
        events = (step.interruption if isinstance(step, Run) else step for step in self.steps)
        return [event for event in events if isinstance(event, Accident)]

    @property
    def commands(self) -> list[str]:
        return [step.command for step in self.steps if isinstance(step, Run)]

    @property
    def is_valid(self) -> bool:
        return all(is_valid({**self.settings, **part}) for part in self._parts())

    def _parts(self) -> Iterator[Choice]:
        yield {}
        yield from ({"accident": accident.kind, "target": accident.target} for accident in self.accidents)
        yield from ({"command": command} for command in self.commands)


def _read_step(text: str) -> Step:
    words = text.split()
    if words == ["wait"]:
        return Wait()
    if len(words) == 2 and words[0] == "return" and words[1] in ORDERS:
        return Return(words[1])
    if len(words) == 2 and words[0] in ACCIDENTS and words[1] in TARGETS:
        return Accident(*words)
    if (found := re.fullmatch(r"run ([\w-]+)(?:, then (.+) at (\d+))?", text)) and found[1] in COMMANDS:
        if not found[2]:
            return Run(found[1])
        if isinstance(interruption := found[2] if found[2] in SIGNALS else _read_step(found[2]), Accident | str):
            return Run(found[1], interruption, int(found[3]))
    raise InvalidInput(f"`{text}` is no step of a scenario; docs/explore.md lists the steps")


def spec_of(scenario: Scenario) -> dict[str, Any]:
    """The spec of a small stack with short timeouts."""
    settings = scenario.settings
    topology, replicas = settings["topology"], int(settings["replicas"])
    spec: dict[str, Any] = {
        "topology": topology,
        "engine": {"name": settings["engine"], "version": {"redis": "8.8", "valkey": "9.1"}[settings["engine"]]},
        "memory": {"maxmemory": "32mb", "eviction": settings["eviction"]},
        "persistence": {"policy": settings["persistence"]},
        "tls": "required" if settings["tls"] == "on" else "off",
        "parameters": {"rdbcompression": False},  # so that keys can be found in the bytes of a file
    }
    if topology != "standalone":
        spec["replicas"] = replicas
    if replicas:
        spec["replication"] = {"backlog": "1mb", "min_replicas_to_write": int(settings["lag-limit"] == "on")}
    elif settings["standby"] == "on":
        spec["replication"] = {"replica_buffer": "40mb"}  # the default does not fit into the container of a single node
    if topology == "sentinel":
        spec["sentinel"] = {"down_after_seconds": 2, "failover_timeout_seconds": 5}
    if topology == "cluster":
        spec |= {"shards": 4 if "remove-shard" in scenario.commands else 3, "cluster": {"node_timeout_seconds": 2}}
    if settings["endpoint"] == "on":
        spec["endpoint"] = {}
    return spec
