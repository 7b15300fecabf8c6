"""The commands that scenarios run, what each needs, and the effect that its exit code 0 promises. Pure.

Commands have the spellings of release 0.4.0, which every later release accepts.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace

from topologies.spec.failover_time import FaultKind

RATE_MB = 0.2
PARAMETERS = {"hz": "20", "tcp-backlog": "600", "appendonly": "yes"}
"""What commands set. The first changes in a running server, and the second only with a restart."""


@dataclass(frozen=True)
class NodeView:
    """A data node that answers."""

    shard: int
    is_primary: bool
    slots: int = 0
    parameters: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class View:
    """What the site that takes the writes looks like from outside. `keys` are those that its primaries hold."""

    nodes: Mapping[str, NodeView]
    keys: frozenset[str] = frozenset()
    ballast_bytes: Mapping[int, int] = field(default_factory=dict)
    """By shard."""
    sentinels: int = 0
    has_new_password: bool = False
    has_tls: bool = False

    def slots(self, shard: int) -> int:
        return max((node.slots for node in self.nodes.values() if node.shard == shard), default=0)

    @property
    def shards(self) -> int:
        return len({node.shard for node in self.nodes.values() if node.slots})

    @property
    def primaries(self) -> set[str]:
        return {name for name, node in self.nodes.items() if node.is_primary and node.shard == 1}


@dataclass(frozen=True)
class Change:
    """The views around a command that ended with 0. `first_keys` are in the first backup, and in the file for `replay`."""

    before: View
    after: View
    seconds: float
    first_keys: frozenset[str]


@dataclass(frozen=True)
class Command:
    """`lines` run one after the other. In them, `{stack}` takes the writes, and `{other}` is the other site.

    `row` names the row of the guarantees for its pause; without one, writes may stop for as long as it runs.
    """

    lines: tuple[str, ...]
    promise: str
    is_kept: Callable[[Change], bool]
    needs: Mapping[str, Collection[str]] = field(default_factory=dict)
    shows_progress_by: str = "output"
    """`output`: each line that it prints. `containers`: each container of the stack that stops or starts."""
    row: FaultKind | None = "stop"


def _up(change: str, promise: str, is_kept: Callable[[Change], bool], needs=None, progress: str = "containers") -> Command:
    return Command((f"up --stack {{stack}} {change}",), promise, is_kept, needs or {}, progress)


def _reshard(options: str, promise: str, is_kept: Callable[[Change], bool]) -> Command:
    return Command((f"reshard --stack {{stack}} {options}",), promise, is_kept, CLUSTER)


def _has_parameter(name: str) -> Callable[[Change], bool]:
    return lambda change: {node.parameters[name] for node in change.after.nodes.values()} == {PARAMETERS[name]}


def _has_members(count: int) -> Callable[[Change], bool]:
    return lambda change: sum(node.shard == 1 for node in change.after.nodes.values()) == count


def _has_primary(change: Change) -> bool:
    return bool(change.after.primaries)


def _holds_the_first_keys(change: Change) -> bool:
    return change.first_keys <= change.after.keys


def _holds_only_the_first_keys(change: Change) -> bool:
    return change.first_keys == change.after.keys


def _has_grown(change: Change) -> bool:
    return change.after.slots(1) > change.after.slots(2) + 1


def _keeps_its_rate(change: Change) -> bool:
    moved = change.after.ballast_bytes.get(1, 0) - change.before.ballast_bytes.get(1, 0)
    return _has_grown(change) and change.seconds >= 0.7 * moved / (RATE_MB * 2**20)


CLUSTER = {"topology": ("cluster",)}
WITH_STANDBY = {"standby": ("on",)}
WITH_BACKUPS = {"backups": ("on", "archive")}

COMMANDS = {
    "up": _up("", "there is a primary", _has_primary, progress="output"),
    "set-parameter": _up("--set parameters.hz=20", "every node has the parameter", _has_parameter("hz"), progress="output"),
    "restart-nodes": _up("--set parameters.tcp-backlog=600", "every node has the parameter", _has_parameter("tcp-backlog")),
    "replace-nodes": _up("--set limits.files=19000", "there is a primary", _has_primary),
    "add-replica": _up("--set replicas=2", "a shard has three nodes", _has_members(3), {"replicas": ("1",)}),
    "remove-replica": _up("--set replicas=1", "a shard has two nodes", _has_members(2), {"replicas": ("2",)}),
    "add-shard": _up("--set shards=4", "four shards have slots", lambda change: change.after.shards == 4, CLUSTER),
    "remove-shard": _up("--set shards=3", "three shards have slots", lambda change: change.after.shards == 3, CLUSTER, "output"),
    "add-sentinels": _up(
        "--set topology=sentinel", "three sentinels answer", lambda change: change.after.sentinels == 3,
        {"topology": ("replication",)},
    ),
    "turn-on-aof": _up(
        "--set persistence.policy=aof", "every node has an append-only file", _has_parameter("appendonly"),
        {"persistence": ("rdb", "none")}, "output",
    ),
    "turn-on-tls": _up("--set tls=preferred", "all nodes have TLS", lambda change: change.after.has_tls, {"tls": ("off",)}),
    "down-and-up": Command(
        ("down --stack {stack}", "up --stack {stack}"), "there is a primary", _has_primary,
        {"persistence": ("aof", "rdb", "both")}, "containers",
    ),
    "grow-shard": _reshard("--weights 1=2", "shard 1 has the most slots", _has_grown),
    "empty-shard": _reshard("--weights 1=2,3=0", "shard 3 has no slots", lambda change: change.after.slots(3) == 0),
    "reshard-slowly": _reshard(f"--weights 1=3,2=2,3=1 --rate-mb {RATE_MB}", "the data moved within the rate", _keeps_its_rate),
    "switchover": Command(
        ("switchover --stack {stack}",), "another node is primary",
        lambda change: bool(change.after.primaries - change.before.primaries), {"replicas": ("1", "2")},
    ),
    "repair": Command(("repair --stack {stack}",), "there is a primary", _has_primary),
    "rotate": Command(
        ("rotate passwords --stack {stack} --grace 1s",), "applications have a new password",
        lambda change: change.after.has_new_password,
    ),
    "backup": Command(
        ("backup create --stack {stack}", "backup verify --stack {stack}"), "", lambda _: True, WITH_BACKUPS, "containers"
    ),
    "restore": Command(
        ("restore --stack {stack} --backup {backup} --accept-loss",), "the keys of the backup are there", _holds_the_first_keys,
        WITH_BACKUPS, "containers",
    ),
    "restore-second": Command(
        ("restore --stack {stack} --at {second} --accept-loss",), "the keys of that second are there, and no others",
        _holds_only_the_first_keys, {"backups": ("archive",)},
    ),
    "replay": Command(("replay --stack {stack} --accept-loss {file}",), "the keys of the file are there", _holds_the_first_keys),
    "migrate-and-back": Command(
        ("migrate run --from stack:{stack} --stack {spare}", "migrate cut-over --stack {spare}", "migrate back --stack {spare}"),
        "there is a primary", _has_primary, {"standby": ("off",)},
    ),
    "forget-host": Command(
        ("hosts forget {host} --stack {stack}",), "there is a primary", _has_primary,
        {"spec": ("hosts",), "timing": ("in-outage",), "wait": ("on", "long")},
    ),
    "promote": Command(("promote --stack {other}",), "the promoted site has a primary", _has_primary, WITH_STANDBY),
    "force-promote": Command(
        ("promote --stack {other} --accept-loss",), "the promoted site has a primary", _has_primary, WITH_STANDBY
    ),
}  # fmt: skip
STOP_WRITES = (
    "turn-on-tls", "down-and-up", "rotate", "restore", "restore-second", "replay", "migrate-and-back", "promote", "force-promote",
)  # fmt: skip
"""`rotate` is among them because the application reads its new password only afterwards."""
COMMANDS |= {name: replace(COMMANDS[name], row=None) for name in STOP_WRITES}
COMMANDS["switchover"] = replace(COMMANDS["switchover"], row="switchover")
