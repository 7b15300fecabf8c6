"""Compares the commands that a source has served, and its parameters, with what a stack offers. Pure."""

from topologies.health.observing.parameters import differing
from topologies.migration.source_facts import SourceFacts
from topologies.plan.redis_conf_parameters import data_node_parameters
from topologies.security.acl_rules import data_node_rules
from topologies.spec.acl_syntax import Categories, allowed_commands, read_rules
from topologies.spec.app_commands import EXPOSES, typed_name
from topologies.spec.engine_versions import reads_data_of, release, tested_versions, version_key
from topologies.spec.fields.stack import Spec
from topologies.spec.server_commands import command_categories
from topologies.spec.server_parameters import OWNED, parameter_defaults, parameter_table
from topologies.spec.time_series_module import denied_queries
from topologies.spec.user_names import APPLICATION_USER, DEFAULT_USER

NOT_FROM_APPLICATIONS = (
    "acl|",
    "client|kill",
    "client|pause",
    "client|unpause",
    "cluster|",
    "config|rewrite",
    "failover",
    "psync",
    "replconf",
    "replicaof",
    "restore-asking",
    "slaveof",
    "sync",
)
"""Beginnings of the commands that replicas, sentinels, cluster tools and a migration itself send."""
LIKELY_SUBCOMMANDS = {"config": "config|get", "module": "module|list", "slowlog": "slowlog|get"}
"""Before Redis 7, the statistics have no subcommands. These are the ones that only read."""
HOST_PARAMETERS = ("io-threads", "oom-score-adj", "oom-score-adj-values", "server-cpulist", "bio-cpulist", "syslog", "unixsocket")
"""Beginnings of parameters that belong to the machine of the source."""
INTERNAL_PARAMETERS = ("aof-", "auto-aof-", "cluster-", "crash-", "enable-", "maxmemory-", "proto-max-", "rdb", "repl")
"""Beginnings of parameters that applications do not notice, or that the toolkit derives from the spec."""


def denied_commands(facts: SourceFacts, spec: Spec) -> dict[str, int]:
    """The calls of each command that applications may have sent to the source, and that `app` may not run in the stack."""
    categories = _categories(spec.engine.name, spec.engine.versions[0])
    former = facts.users.get(APPLICATION_USER) or facts.users.get(DEFAULT_USER) or "+@all"
    denied = allowed_by(former, categories) - allowed_by(data_node_rules(spec)[APPLICATION_USER], categories)
    denied |= frozenset(denied_queries(spec))  # the recorded categories have no commands of modules
    calls = {LIKELY_SUBCOMMANDS.get(name, name): count for name, count in sorted(facts.calls.items())}
    return {
        typed_name(name): count for name, count in calls.items() if name in denied and not name.startswith(NOT_FROM_APPLICATIONS)
    }


def needed_app_commands(facts: SourceFacts) -> list[str]:
    """The value of `app_commands` with which a stack serves what the source has served."""
    plain = Spec.model_validate({"topology": "standalone", "engine": {"name": facts.engine}})
    commands = [command for command in denied_commands(facts, plain) if command in EXPOSES]
    if facts.has_calls_of_modules and "CONFIG SET" not in commands:  # nothing shows that an application uses CONFIG
        return [command for command in commands if command != "CONFIG GET"]
    return commands


def missing_commands(facts: SourceFacts, spec: Spec) -> dict[str, int]:
    """The calls of each command that the source has served, and that the stack's older or other engine does not know."""
    target = release(spec.engine.name, spec.engine.versions[0])
    known = frozenset[str]().union(*command_categories(target.name, target.version).values())
    if not known or reads_data_of(target, release(facts.engine, facts.version)):
        return {}
    # Modules are compared on their own, and libraries go on without the CLIENT commands that a server lacks.
    missing = [name for name in sorted(facts.calls.keys() - known) if "." not in name and not name.startswith("client|")]
    if target.can("vector_sets"):  # the recorded lists lack their commands, which all begin with V
        missing = [name for name in missing if not name.startswith("v")]
    return {typed_name(name): facts.calls[name] for name in missing}


def allowed_by(rules: str, categories: Categories) -> frozenset[str]:
    """The commands that ACL rules allow, also through a selector."""
    return frozenset[str]().union(*(allowed_commands(rights.commands, categories) for rights in read_rules(rules)))


def changed_parameters(facts: SourceFacts) -> dict[str, str]:
    """The source's parameters that differ from its engine's defaults, whether a file or CONFIG SET has changed them."""
    defaults = parameter_defaults(facts.engine, _nearest_recorded(facts.engine, facts.version))
    return {
        name: value
        for name, value in sorted(facts.config.items())
        if value != defaults.get(name, value) and name not in OWNED and not name.startswith((*HOST_PARAMETERS, "tls-"))
    }


def lacking_parameters(facts: SourceFacts, spec: Spec) -> dict[str, str]:
    """Those changed parameters that applications can notice, and that have another value in the stack."""
    version = _nearest_recorded(spec.engine.name, spec.engine.versions[0])
    known = parameter_table(spec.engine.name, version)
    of_stack = parameter_defaults(spec.engine.name, version) | data_node_parameters(spec)
    lacking = {}
    for name, value in differing(changed_parameters(facts), of_stack).items():
        parameter = known.find(name) if known else None
        if parameter and parameter.live and not name.startswith(INTERNAL_PARAMETERS):
            lacking[name] = value
    return lacking


def _categories(engine: str, version: str) -> Categories:
    return command_categories(engine, _nearest_recorded(engine, version))


def _nearest_recorded(engine: str, version: str) -> str:
    """The newest tested version that is not newer than this one; else the oldest."""
    tested = tested_versions(engine)
    return next((found for found in tested if version_key(found) <= version_key(version)), tested[-1])
