"""Drills as YAML files: what is broken, where, for how long, and which kind of fault that is for the objectives."""

from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator

from topologies.drills.judge.objectives import backup_objectives, policy_of
from topologies.drills.load.process_settings import Mode
from topologies.errors import InvalidInput, UsageError
from topologies.monitoring.alerts import ALERTS
from topologies.remedies import Message, Remedy, advised
from topologies.spec.checks.standby import can_be_site
from topologies.spec.failover_time import FaultKind
from topologies.spec.fields.backup import REST
from topologies.spec.objectives import Objectives
from topologies.spec.ports_and_subnets import port_shift
from topologies.stack.inventory import Inventory, Topology
from topologies.util.plural import plural
from topologies.util.user_files import read_user_text

CATALOGUE = Path(__file__).with_name("catalogue")
Action = Literal[
    "kill", "kill-held", "hang", "stop", "partition", "loss", "slow-link", "flapping", "slow-consumer", "switchover", "reshard",
    "remove", "rolling-restart", "power-loss", "fill-disk", "lose-data", "corrupt-backup", "flush", "rotate-passwords",
    "rotate-certificates", "rotate-ca", "enable-tls", "lose-host", "drain-host", "kill-endpoint", "lose-site", "kill-process",
    "restart-host", "shut-down-host",
]  # fmt: skip
"""`topologies.drills.faults.create` has a fault for each."""
SELF_HEALING = ("restart-host", "shut-down-host")
"""Actions after which the stack must heal by itself, so that its spreaders act during the drill."""
POWERED = ("lose-host", *SELF_HEALING)
"""Actions that can use the user's commands to switch a machine off and on."""
Seconds = Annotated[float, Field(ge=0, le=600)]


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid")


class FaultPlan(_Model):
    """What is done to which nodes; `topologies.drills.faults.targets` explains `target`.

    A partition takes `companions` replicas of the target's shard to its side, and some clients if `clients_inside` is set.
    """

    do: Action
    target: str = "primary"
    companions: int = Field(0, ge=0)
    clients_inside: bool = False
    direction: Literal["both", "in", "out"] = "both"
    share: float = Field(0.3, gt=0, lt=1)
    kilobits: int = Field(256, ge=8)
    megabytes: int = Field(256, ge=64, le=4096)
    times: int = Field(4, ge=1, le=20)
    grace_seconds: float = Field(10, ge=0, le=60)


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
    """

    name: str = Field(pattern=r"^[a-z0-9-]+$")
    title: str
    description: str
    kind: FaultKind
    topologies: tuple[Topology, ...]
    fault: FaultPlan
    hits: Literal["targets", "all"] = "targets"
    then: Literal["takeover"] | None = None
    load: LoadPlan | None = None
    objectives: Objectives = Objectives()
    steady_seconds: Seconds = 2.0
    hold_seconds: Seconds = 1.0
    settle_seconds: Seconds = 1.0
    alerts: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    per_topology: Mapping[Topology, Mapping[str, Any]] = {}

    @field_validator("alerts")
    @classmethod
    def _require_known_alerts(cls, names: tuple[str, ...]) -> tuple[str, ...]:
        if unknown := set(names) - {alert.name for alert in ALERTS}:
            raise ValueError(f"there is no alert {min(unknown)}")
        return names

    @property
    def changes_logins(self) -> bool:
        """Whether the drill changes passwords, certificates or ports."""
        return self.fault.do.startswith("rotate-") or self.fault.do == "enable-tls"

    @property
    def may_move_slots(self) -> bool:
        """Whether slots may end up on other shards. A cluster that is recreated for a restore distributes them evenly."""
        return self.fault.do == "reshard" or self.kind == "data-loss"

    @property
    def needs_pulumi(self) -> bool:
        """Whether injecting or healing the fault may update the stack."""
        return self.changes_logins or self.kind == "data-loss" or self.fault.do in ("remove", "drain-host", "lose-site")

    @property
    def changes_other_stack(self) -> bool:
        """Whether the drill changes a second stack. `run-all` skips such drills."""
        return self.fault.do == "lose-site"

    @property
    def needs_test_disks(self) -> bool:
        """Whether the fault would harm whatever else is on the disk of the user's stack."""
        return self.fault.do in ("power-loss", "fill-disk")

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

    def misfit(self, inventory: Inventory) -> str | Message | None:
        """Why this drill cannot run on a stack, or None if it can."""
        stack = inventory.stack
        if inventory.topology not in self.topologies:
            return f"{self.name} is for {', '.join(self.topologies)}, and {stack} is {inventory.topology}"
        deletes_a_copy = self.fault.do in ("remove", *POWERED)
        if (needed := max(self.fault.companions, int(deletes_a_copy))) > inventory.replicas:
            return f"{self.name} needs {plural(needed, 'replica')}, and {stack} has {inventory.replicas}"
        if self.changes_other_stack and not can_be_site(inventory.declared):
            return f"{self.name} needs a standby at a second site, and {stack} has none"
        if self.fault.do == "kill-process" and policy_of(inventory).failover("restart") is None:
            return f"{self.name} needs replication.failover_on_crash, which brings no writes back on {stack}; run crash-restart"
        return self._missing_feature(inventory)

    def _missing_feature(self, inventory: Inventory) -> str | Message | None:
        if self.fault.do == "kill-endpoint" and not inventory.endpoints:
            return f"{self.name} needs an endpoint, and {inventory.stack} has none; add `endpoint: {{}}` to its spec"
        if self.fault.do == "enable-tls":
            return self._tls_obstacle(inventory)
        if self.fault.do in ("rotate-certificates", "rotate-ca"):
            return self._missing_certificates(inventory)
        if self.fault.target in ("host", "zone"):
            return self._missing_hosts(inventory)
        return self._missing_backups(inventory) if self.kind == "data-loss" else None

    def _tls_obstacle(self, inventory: Inventory) -> str | None:
        """Why TLS cannot be switched on without any other change, or None."""
        if inventory.tls:
            return f"{self.name} is for stacks without TLS, and {inventory.stack} has it"
        if any(node.published and port_shift(node.shard, has_tls=True) for node in inventory.nodes):
            return f"{self.name} keeps the published ports, and {inventory.stack} has so many shards that TLS needs others"
        return None

    def _missing_hosts(self, inventory: Inventory) -> str | Message | None:
        """Why the loss of a host or zone cannot be tried, or None."""
        hosts, zones = len(inventory.docker_hosts), len(set(inventory.zones.values()))
        if hosts == 1:
            return f"{self.name} needs several Docker hosts, and {inventory.stack} has one"
        spreads = inventory.topology != "cluster" or inventory.spec.get("healing", {}).get("spread")
        if self.fault.do in SELF_HEALING and not spreads:
            turn_on = Remedy.UP(inventory.stack, "--set", "healing.spread=true")
            return advised(f"{self.name} needs spreaders, and {inventory.stack} has none", turn_on)
        if self.fault.target == "zone" and not 1 < zones < hosts:
            return f"{self.name} needs a zone with several of the hosts, and others; {inventory.stack} has none"
        return None

    def _missing_certificates(self, inventory: Inventory) -> str | None:
        """Why there are no certificates that the toolkit may replace, or None."""
        if not inventory.tls:
            return f"{self.name} needs TLS, and {inventory.stack} has none; set tls to preferred or required"
        own = f"{self.name} replaces what `up` has issued, and {inventory.stack} has certificates of your own (tls.ca)"
        return own if inventory.declared.tls.ca else None

    def _missing_backups(self, inventory: Inventory) -> str | None:
        """What a stack lacks to recover from a loss of its data, or None."""
        stack = inventory.stack
        settings = inventory.declared.backup
        if self.fault.do == "flush":
            needs = f"{self.name} needs an archive, and {stack} has none; set backup.point_in_time to true"
            return None if settings.point_in_time else needs
        objectives = backup_objectives(inventory)
        if objectives.rpo_seconds is None or objectives.rto_seconds is None:
            return f"{self.name} judges backup.objectives, and {stack} has none; set rpo_seconds and rto_seconds there"
        if self.fault.do == "corrupt-backup" and settings.is_remote and not settings.repository.startswith(REST):
            return f"{self.name} can only damage a repository in a volume, in a folder or behind a REST server"
        return None


def read(path: Path) -> Drill:
    """Read a drill from its file; raises InvalidInput with every problem."""
    try:
        data: Any = yaml.safe_load(read_user_text(path))
    except (yaml.YAMLError, OSError, UnicodeDecodeError) as error:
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
    return {path.stem: read(path) for path in sorted(directory.glob("*.yaml"))}


def find(name: str, directory: Path = CATALOGUE) -> Drill:
    """A drill by name; raises UsageError with those that exist."""
    drills = catalogue(directory)
    if name not in drills:
        raise UsageError(f"there is no drill {name!r}; there are {', '.join(drills)}")
    return drills[name]
