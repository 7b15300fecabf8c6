"""What the TimeSeries module needs from a stack. Pure."""

from topologies.spec.app_commands import SERIES_QUERIES, acl_name
from topologies.spec.engine_versions import version_key
from topologies.spec.fields.stack import Spec
from topologies.spec.modules.known import TIME_SERIES, module_of_entry

FIRST_TO_FIND_SHARDS = (8, 10)
"""The Redis version. Before it, a node answers a query over several series from its own keys alone, without an error."""


def denied_queries(spec: Spec) -> list[str]:
    """The commands that applications may not run, because their results would be incomplete. The engine must be resolved.

    The list is empty without the module: a server does not start if its ACL file names an unknown command.
    """
    has_module = any(module_of_entry(entry) is TIME_SERIES for entry in spec.engine.modules or ())
    if spec.topology != "cluster" or not has_module:
        return []
    if spec.engine.name == "redis" and version_key(spec.engine.version) >= FIRST_TO_FIND_SHARDS:
        return []
    return [acl_name(command) for command in SERIES_QUERIES if command not in spec.app_commands]
