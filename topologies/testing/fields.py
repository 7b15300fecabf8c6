"""The keyword arguments of `sandbox`, for type checkers."""

from collections.abc import Mapping, Sequence
from typing import Literal, TypedDict

from topologies.spec import arguments
from topologies.spec.fields.stack import TopologyName
from topologies.testing.specs import SpecSource


class SandboxFields(TypedDict, total=False):
    """The fields of a spec of any topology; see docs/guide/spec.md."""

    spec: SpecSource
    topology: TopologyName
    engine: arguments.EngineArgs | str
    """A section, a name, or a name with a version: `valkey-8.1`."""
    shards: int | None
    replicas: int | None
    memory: arguments.MemoryArgs
    persistence: arguments.PersistenceArgs | Literal["none", "rdb", "aof", "both"]
    restart: Literal["immediate", "after-failover", "never"] | None
    replication: arguments.ReplicationArgs
    sentinel: arguments.SentinelArgs
    cluster: arguments.ClusterArgs
    network: arguments.NetworkArgs
    endpoint: arguments.EndpointSettingsArgs | None
    tls: arguments.TlsSettingsArgs | Literal["off", "preferred", "required"]
    rotation: arguments.RotationSettingsArgs
    limits: arguments.LimitsArgs
    objectives: arguments.ObjectivesArgs
    password_only_login: bool
    passwordless_login: bool
    app_commands: Sequence[str] | str
    labels: Mapping[str, str]
    users: Mapping[str, str]
    parameters: Mapping[str, bool | int | float | str]

    # A sandbox ignores these.
    hosts: Mapping[str, arguments.HostArgs]
    healing: arguments.HealingSettingsArgs
    data: arguments.DataArgs
    change: arguments.ChangeArgs
    backup: arguments.BackupSettingsArgs
    monitoring: arguments.MonitoringSettingsArgs | None
    restore_from: arguments.RestoreFromArgs | None
    standby_of: arguments.StandbyOfArgs | None
    passwords: Mapping[str, arguments.PasswordSourceArgs]
