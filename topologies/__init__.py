"""Redis topologies on Docker as code, proven by failure drills.

    from topologies import Cluster

    cache = Cluster("cache", shards=3, replicas=1)

docs/python.md describes every name. They are loaded on first use: backup agents and client containers have no Pulumi.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from topologies.backup.export import BackupExport, ExportedFile
    from topologies.backup.rehearsal_result import Rehearsal
    from topologies.backup.restore.report import RestoreReport
    from topologies.drills.external.external_redis import ExternalRedis
    from topologies.errors import Busy, CheckFailed, ExitCode, InvalidInput, ToolkitError, Undetermined, Unreachable, UsageError
    from topologies.provision.component import Cluster, Replication, Sentinel, Standalone
    from topologies.scripting import DeployedStack, DrillReport, ScriptedDrill, open_redis, open_stack
    from topologies.servers.cluster_client import MappedCluster

__version__ = "0.10.0"
PROGRAM = "redis-topologies"
"""The name of the command."""
__all__ = [
    "BackupExport",
    "Busy",
    "CheckFailed",
    "Cluster",
    "DeployedStack",
    "DrillReport",
    "ExitCode",
    "ExportedFile",
    "ExternalRedis",
    "InvalidInput",
    "MappedCluster",
    "Rehearsal",
    "Replication",
    "RestoreReport",
    "ScriptedDrill",
    "Sentinel",
    "Standalone",
    "ToolkitError",
    "Undetermined",
    "Unreachable",
    "UsageError",
    "open_redis",
    "open_stack",
]
_MODULES = {
    **dict.fromkeys(("Busy", "CheckFailed", "ExitCode", "InvalidInput"), "topologies.errors"),
    **dict.fromkeys(("ToolkitError", "Undetermined", "Unreachable", "UsageError"), "topologies.errors"),
    **dict.fromkeys(("Cluster", "Replication", "Sentinel", "Standalone"), "topologies.provision.component"),
    **dict.fromkeys(("DeployedStack", "DrillReport", "ScriptedDrill", "open_redis", "open_stack"), "topologies.scripting"),
    **dict.fromkeys(("BackupExport", "ExportedFile"), "topologies.backup.export"),
    "Rehearsal": "topologies.backup.rehearsal_result",
    "RestoreReport": "topologies.backup.restore.report",
    "ExternalRedis": "topologies.drills.external.external_redis",
    "MappedCluster": "topologies.servers.cluster_client",
}

if not TYPE_CHECKING:  # with __getattr__, a type checker would accept every misspelled name

    def __getattr__(name: str) -> object:
        if name in _MODULES:
            return getattr(importlib.import_module(_MODULES[name]), name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
