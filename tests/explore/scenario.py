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
from typing import Self

import yaml

from tests.explore.commands import COMMANDS
from tests.explore.dimensions import ACCIDENTS, NONE, OF_NETWORK, ON_HOSTS, ORDERS, SETTINGS, SIGNALS, TARGETS, Choice, is_valid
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
    """Nodes that are away are started or woken, links work again, and full disks and memory are freed."""

    order: str

    def __str__(self) -> str:
        return f"return {self.order}"


@dataclass(frozen=True)
class Wait:
    """Time passes: enough for a failover, and for keys to expire. In a long wait, TCP and the servers begin to back off."""

    is_long: bool = False

    def __str__(self) -> str:
        return "wait long" if self.is_long else "wait"


Step = Accident | Run | Return | Wait


@dataclass(frozen=True)
class Scenario:
    settings: Mapping[str, str]
    steps: tuple[Step, ...]

    @classmethod
    def of(cls, choice: Choice) -> Self:
        first = Accident(choice["accident"], choice["target"])
        second = Accident(choice["second-accident"], choice["second-target"])
        wait = [] if choice["wait"] == "off" else [Wait()]
        is_long = choice["wait"] == "long" and first.kind in OF_NETWORK  # elsewhere it would only cost time
        outage = [*([] if second.kind == NONE else [*wait, second]), *([Wait(is_long=True)] if is_long else wait)]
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
    def is_on_hosts(self) -> bool:
        return self.settings["spec"] in ON_HOSTS

    @property
    def is_valid(self) -> bool:
        return all(is_valid({**self.settings, **part}) for part in self._parts())

    def _parts(self) -> Iterator[Choice]:
        yield {}
        for first in self.accidents[:1]:
            yield {"accident": first.kind, "target": first.target}
            yield from (
                {"accident": first.kind, "second-accident": one.kind, "second-target": one.target} for one in self.accidents[1:]
            )
        yield from ({"command": command} for command in self.commands)


def _read_step(text: str) -> Step:
    words = text.split()
    if text in ("wait", "wait long"):
        return Wait(is_long=text != "wait")
    if len(words) == 2 and words[0] == "return" and words[1] in ORDERS:
        return Return(words[1])
    if len(words) == 2 and words[0] in ACCIDENTS and words[1] in TARGETS:
        return Accident(*words)
    if (found := re.fullmatch(r"run ([\w-]+)(?:, then (.+) at (\d+))?", text)) and found[1] in COMMANDS:
        if not found[2]:
            return Run(found[1])
        if isinstance(interruption := found[2] if found[2] in SIGNALS else _read_step(found[2]), Accident | str):
            return Run(found[1], interruption, int(found[3]))
    raise InvalidInput(f"`{text}` is no step of a scenario; tests/explore/README.md lists the steps")
