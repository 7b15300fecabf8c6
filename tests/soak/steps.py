"""Which step comes next: a seeded choice among those that are possible in the present state. Pure.

A step is a command as users type it, without --stack: `drill run crash-primary --seed 12`, `set shards=4`, `restore --backup 2`.
`set` stands for `pulumi config set` and `pulumi up`; --backup counts the backups of the run.
"""

import random
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import pairwise
from pathlib import Path

from topologies.drills.definition import catalogue
from topologies.drills.judge.objectives import objectives_of
from topologies.drills.workloads.registry import choose_workloads
from topologies.errors import InvalidInput
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.plan.outputs import inventory
from topologies.spec.fields.stack import Spec
from topologies.spec.load import parse_spec
from topologies.stack.inventory import Inventory

Step = tuple[str, ...]

CHANGES: tuple[dict[str, str], ...] = (
    *({"shards": count} for count in ("3", "4", "5")),
    *({"replicas": count} for count in ("1", "2")),
    {"topology": "standalone", "replicas": "0"},
    {"topology": "replication", "replicas": "1"},
    {"topology": "sentinel", "replicas": "2"},
    *({"tls": mode} for mode in ("off", "preferred", "required")),
    *({"persistence.aof.fsync": when} for when in ("everysec", "always")),
    *({"persistence.policy": policy} for policy in ("aof", "both")),
    *({"memory.maxmemory": size} for size in ("64mb", "96mb")),
    *({"memory.eviction": rule} for rule in ("noeviction", "volatile-lru")),
    *({"change.surge": word} for word in ("true", "false")),
    *({"limits.files": count} for count in ("19000", "20000")),  # replaces all containers
    *({"users.reader": rules} for rules in ("~* +@read", "~* +get")),
)
"""Changes of a spec that a running stack can follow."""
NEIGHBOURS = (("off", "preferred"), ("preferred", "required"))
"""Encryption changes by one step at a time, so that applications can follow."""
CATALOGUE = catalogue()
SHARES = {"drill": 6, "set": 5, "reshard": 2, "backup": 2, "restore": 2, "up": 1, "verify": 1}
"""Kinds of steps, and how often each is tried."""

RESTORABLE = 5
"""Only so many backups of the run are restored: drills make some, too, so older ones may have been pruned."""

SPEC, SET = "--spec", "--set"
"""Options of `run.py` that are read from a file of steps."""


@dataclass(frozen=True)
class State:
    """What a stack is after some steps: its spec (YAML, and single fields that were changed), and how many backups it has."""

    text: str
    changed: Mapping[str, str]
    backups: int = 0

    @cached_property
    def spec(self) -> Spec:
        """Raises InvalidInput for a spec that `up` would refuse."""
        loaded = parse_spec(self.text, self.changed)
        loaded.findings.raise_if_invalid("the spec")
        assert loaded.spec is not None
        return loaded.spec

    @cached_property
    def inventory(self) -> Inventory:
        plan = make_plan(self.spec, "soak", addressing(1), "0123456789ab")
        return Inventory.model_validate(inventory(plan, "sha256:1", f"{self.spec.engine.version}.0"))

    def after(self, step: Step) -> "State":
        """The state once a step was done."""
        if step[0] == "set":
            return replace(self, changed={**self.changed, **fields_of(step)})
        return replace(self, backups=self.backups + (step[0] == "backup"))


def fields_of(step: Step) -> dict[str, str]:
    """The fields that a step sets."""
    return {name: value for name, _, value in (word.partition("=") for word in step[1:])}


def may_lose_writes(step: Step, inventory: Inventory) -> bool:
    """Whether writes that are acknowledged during a step may be lost. The writers of the soak wait for no replica."""
    if step[0] != "drill":
        return step[0] == "restore"
    drill = CATALOGUE[step[2]].on_topology(inventory.topology)
    is_for_plain_writes = drill.load is None or drill.load.mode in (None, "plain")
    objectives = objectives_of(inventory, drill.objectives if is_for_plain_writes else None)
    return objectives.lost[drill.kind] != 0


def written(step: Step) -> str:
    return shlex.join(step)


def read(line: str) -> Step:
    return tuple(shlex.split(line, comments=True))


def first_line(spec: Path, changed: Mapping[str, str], file: Path) -> str:
    """The line of a file of steps that says on which stack they ran: the command that runs them again."""
    settings = [word for name, value in changed.items() for word in (SET, f"{name}={value}")]
    return (
        f"# source env.sh && {shlex.join(('python', '-m', 'tests.soak.run', '--steps', str(file), SPEC, str(spec), *settings))}"
    )


@dataclass(frozen=True)
class Script:
    """A file of steps, with the spec and the changed fields of the stack on which they ran."""

    steps: tuple[Step, ...]
    spec: Path | None
    changed: Mapping[str, str]


def read_script(text: str) -> Script:
    """Read a file of steps. Raises InvalidInput when one restores a backup that no step before it makes."""
    lines = text.splitlines()
    found = tuple(step for line in lines if (step := read(line)))
    backups = 0
    for number, step in enumerate(found, 1):
        if step[0] == "restore" and int(step[2]) > backups:
            raise InvalidInput(
                f"step {number}, `{written(step)}`, needs backup {step[2]} of the run, but the steps before it make only "
                f"{backups}; --backup counts each `backup create`"
            )
        backups += step[0] == "backup"
    options = list(pairwise(shlex.split(lines[0]) if lines and lines[0].startswith("#") else ()))
    spec = next((Path(value) for name, value in options if name == SPEC), None)
    return Script(found, spec, fields_of((SET, *(value for name, value in options if name == SET))))


def steps(state: State, seed: int) -> Iterator[Step]:
    """Steps without end: the same ones for the same state and seed."""
    chance = random.Random(seed)  # noqa: S311 - a seed repeats it
    while True:
        step = next_step(state, chance)
        yield step
        state = state.after(step)


def next_step(state: State, chance: random.Random) -> Step:
    """One of the steps that are possible."""
    while True:
        candidates = steps_of_kind(state, chance.choices(list(SHARES), list(SHARES.values()))[0])
        chance.shuffle(candidates)
        for command in candidates:
            is_drill = command[0] == "drill"
            options = ("--seed", str(chance.randrange(2**16)), "--workload", chance.choice(workloads(state))) if is_drill else ()
            step = (*command, *options)
            if step[0] != "set" or allows(state, fields_of(step)):
                return step


def steps_of_kind(state: State, kind: str) -> list[Step]:
    """All steps of a kind, in a fixed order; of changes also those that the state does not allow."""
    if kind == "drill":
        return [("drill", "run", name) for name in drills(state.inventory)]
    if kind == "set":
        return [("set", *(f"{name}={value}" for name, value in change.items())) for change in CHANGES]
    if kind == "restore":
        oldest = max(1, state.backups + 1 - RESTORABLE)
        return [("restore", "--backup", str(number), "--accept-loss") for number in range(oldest, state.backups + 1)]
    if kind == "reshard":
        weights = [("reshard", "--weights", f"{shard}={weight}") for shard in state.inventory.shards for weight in ("0.5", "2")]
        return [("reshard",), ("reshard", "--by", "keys"), *weights] if state.spec.topology == "cluster" else []
    return [("backup", "create")] if kind == "backup" else [(kind,)]


def workloads(state: State) -> tuple[str, ...]:
    """Applications that a drill can play on the stack."""
    return choose_workloads("all", state.inventory)[0]


def drills(inventory: Inventory) -> list[str]:
    """Drills that fit the stack and run on it, not on a temporary twin."""
    return [name for name, drill in CATALOGUE.items() if not drill.traits.needs_test_disks and drill.misfit(inventory) is None]


def allows(state: State, change: Mapping[str, str]) -> bool:
    """Whether `up` can follow this change, which must be one."""
    try:
        there = replace(state, changed={**state.changed, **change})
        modes = {state.spec.tls.mode, there.spec.tls.mode}
    except InvalidInput:
        return False
    return there.spec != state.spec and (len(modes) == 1 or any(modes == set(pair) for pair in NEIGHBOURS))
