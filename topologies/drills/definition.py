"""The catalogue's drills as YAML files: what is broken, where, for how long, and which objectives apply."""

from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator

from topologies.drills.catalogue_files import CATALOGUE, drill_files
from topologies.drills.faults.fault import Traits
from topologies.drills.faults.plan import FaultPlan
from topologies.drills.faults.table import FAULTS
from topologies.drills.limits import Limits
from topologies.drills.load.process_settings import Mode
from topologies.errors import InvalidInput, UsageError
from topologies.monitoring.alerts import ALERTS
from topologies.remedies import Message
from topologies.spec.failover_time import FaultKind
from topologies.spec.failure_policy import FailurePolicy
from topologies.spec.objectives import Objectives
from topologies.stack.inventory import Inventory, Topology
from topologies.util.plural import plural
from topologies.util.user_files import read_user_text

Seconds = Annotated[float, Field(ge=0, le=600)]


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid")


class LoadPlan(_Model):
    """Load settings of a drill, which override the user's options.

    `acks: all` waits for all replicas that can be promoted. With `closed_loop`, a client schedules its next request only after
    the last reply, so a busy machine slows the clients down instead of failing requests.

    Every second client opens a new connection after `reconnect_every` requests. Clients repeat a request that failed for up to
    `patience_seconds`, as applications should. The load ends only when it has sent `requests`.
    """

    mode: Mode | None = None
    acks: int | Literal["all"] = "all"
    rate: float | None = Field(None, ge=0)
    closed_loop: bool = False
    reconnect_every: int = Field(0, ge=0)
    timeout_seconds: float | None = Field(None, gt=0, le=10)
    patience_seconds: float = Field(0, ge=0, le=60)
    requests: int = Field(0, ge=0)


class Drill(_Model):
    """One drill.

    `steady_seconds` pass before the fault, `hold_seconds` from recovery (or from the fault, if nothing recovers by itself) to the
    heal, `settle_seconds` after the heal. `hits: all`: the fault also affects shards that it is not aimed at. `then: takeover`:
    before the heal, a replica is promoted by hand. `objectives` come before the defaults, and after those of the stack's spec.
    `alerts` are those that the fault must raise on a monitored stack. `per_topology` replaces fields on a topology.
    A user's file has `limits`, which replace all other objectives; `drill_file.py` reads it.
    """

    name: str = Field(pattern=r"^[a-z0-9-]+$")
    title: str
    description: str
    topologies: tuple[Topology, ...]
    fault: FaultPlan
    kind: FaultKind = Field(default_factory=lambda fields: FAULTS[fields["fault"].do].declaration.kind)
    hits: Literal["targets", "all"] = "targets"
    then: Literal["takeover"] | None = None
    load: LoadPlan | None = None
    objectives: Objectives = Objectives()
    limits: Limits | None = Field(None, exclude=True)
    steady_seconds: Seconds = 2.0
    hold_seconds: Seconds = 1.0
    settle_seconds: Seconds = 1.0
    alerts: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    per_topology: Mapping[Topology, Mapping[str, Any]] = {}

    @field_validator("fault")
    @classmethod
    def _require_known_fault(cls, plan: FaultPlan) -> FaultPlan:
        if plan.do not in FAULTS:
            raise ValueError(f"there is no fault {plan.do}")
        return plan

    @field_validator("alerts")
    @classmethod
    def _require_known_alerts(cls, names: tuple[str, ...]) -> tuple[str, ...]:
        if unknown := set(names) - {alert.name for alert in ALERTS}:
            raise ValueError(f"there is no alert {min(unknown)}")
        return names

    @property
    def traits(self) -> Traits:
        return FAULTS[self.fault.do].traits

    @property
    def own_objectives(self) -> Objectives:
        """`objectives`, with no default bound on a restart unless one primary crashes: that bound assumes a failover."""
        if self.kind != "restart" or self.fault.target.startswith("primary"):
            return self.objectives
        return self.objectives.with_defaults(Objectives(unavailable={"restart": "any"}))

    def on_topology(self, topology: Topology) -> "Drill":
        """The drill with the fields of `per_topology`; raises InvalidInput if these are invalid."""
        if topology not in self.per_topology:
            return self
        data = {**self.model_dump(exclude={"per_topology"}, exclude_unset=True), **self.per_topology[topology]}
        return _validate(data, f"{self.name} on {topology}")

    def hold_seconds_under(self, policy: FailurePolicy) -> float:
        """`hold_seconds`, or longer than a cut-off primary may acknowledge writes. Otherwise one that never stops could pass."""
        judges_isolation = self.kind == "partition" and self.fault.clients_inside and self.limits is None and policy.fails_over
        if not judges_isolation or policy.isolated_seconds is None:
            return self.hold_seconds
        return max(self.hold_seconds, policy.isolated_seconds + 1)

    def misfit(self, inventory: Inventory) -> str | Message | None:
        """Why this drill cannot run on a stack, or None if it can."""
        stack = inventory.stack
        if inventory.topology not in self.topologies:
            return f"{self.name} is for {', '.join(self.topologies)}, and {stack} is {inventory.topology}"
        needed = max(self.fault.companions, 1 if self.traits.needs_replica else 0)
        if needed > inventory.replicas:
            return f"{self.name} needs {plural(needed, 'replica')}, and {stack} has {inventory.replicas}"
        return self._missing_hosts(inventory) or FAULTS[self.fault.do].misfit(self.name, inventory)

    def _missing_hosts(self, inventory: Inventory) -> str | None:
        """Why the loss of a host or zone cannot be tried, or None."""
        hosts = len(inventory.docker_hosts)
        zones = len(set(inventory.zones.values()))
        if self.fault.hits_machines and hosts == 1:
            return f"{self.name} needs several Docker hosts, and {inventory.stack} has one"
        if self.fault.target == "zone" and not 1 < zones < hosts:
            return f"{self.name} needs a zone with several of the hosts, and others; {inventory.stack} has none"
        return None


def read(path: Path) -> Drill:
    """Read a drill from its file; raises InvalidInput with every problem."""
    try:
        data: Any = yaml.safe_load(read_user_text(path))
    except (yaml.YAMLError, OSError) as error:
        raise InvalidInput(f"{path.name} cannot be read: {error}") from None
    if not isinstance(data, Mapping):
        raise InvalidInput(f"{path.name} is not a drill: it has no fields")
    drill = _validate({"name": path.stem, **data}, path.name)
    for topology in drill.per_topology:
        drill.on_topology(topology)
    return drill


def _validate(data: Mapping[str, Any], what: str) -> Drill:
    try:
        return Drill.model_validate(data)
    except ValidationError as error:
        problems = tuple(f"{'.'.join(map(str, e['loc']))}: {e['msg']}" for e in error.errors())
        raise InvalidInput(f"{what} is not a drill", problems) from None


def catalogue(directory: Path = CATALOGUE) -> dict[str, Drill]:
    """All drills by name, in alphabetical order."""
    return {path.stem: read(path) for path in drill_files(directory)}


def find(name: str, directory: Path = CATALOGUE) -> Drill:
    """A drill by name; raises UsageError with those that exist."""
    drills = catalogue(directory)
    if name not in drills:
        raise UsageError(f"there is no drill {name!r}; there are {', '.join(drills)}")
    return drills[name]
