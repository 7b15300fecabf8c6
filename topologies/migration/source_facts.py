"""Reads what a spec for the data of a source depends on. It only asks; what a login may not ask stays empty."""

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from topologies.migration.module_calls import calls_of_modules
from topologies.migration.probes import calls_without_probes, probe_settings
from topologies.migration.source import Source
from topologies.migration.source_server import SourceConnection
from topologies.servers.replies import data_memory_bytes, info_fields, items, keys_by_database, text
from topologies.servers.server_connection import Refused
from topologies.spec.modules.known import module_versions

EXPIRING_FIELDS = ("subexpiry", "keys_with_volatile_items")
"""How Redis and Valkey count the hashes with fields that expire, in INFO keyspace."""
HIDDEN_INDEXES = "its Search indexes"
HIDDEN_CALLS = "its command statistics"
HIDDEN_PARAMETERS = "its parameters"
TRANSACTION = "exec"
"""It has no keys in the table of commands, but those of its transaction."""
OFTEN_DISABLED = (
    "bgrewriteaof", "bgsave", "client", "config", "debug", "del", "eval", "evalsha", "flushall", "flushdb", "keys", "migrate",
    "module", "monitor", "pexpire", "rename", "replicaof", "restore", "save", "script", "shutdown", "slaveof", "sort", "spop",
    "srem", "swapdb",
)  # fmt: skip
"""Commands that operators remove with `rename-command`. Every supported source has them otherwise."""


@dataclass(frozen=True)
class SourceFacts:
    """What all primaries of a source have together; `maxmemory` and `config` are those of the first one.

    `calls` counts commands since the server started, without our probes. `users` maps names to their ACL rules, without
    passwords. `hidden` names what this login may not read. `expiring_fields` counts hashes with fields that expire, and
    `scripts` cached Lua scripts.
    `disabled` are those of OFTEN_DISABLED that the source has removed or renamed. `module_versions` leaves out modules that
    store nothing, and vector sets. `module_arguments` is None where they are hidden, and `indexes` are those of Search.
    """

    topology: str
    engine: str
    version: str
    shards: int = 1
    replicas: int = 0
    keys: Mapping[int, int] = field(default_factory=dict)
    data_bytes: int = 0
    config: Mapping[str, str] = field(default_factory=dict)
    module_versions: Mapping[str, int] = field(default_factory=dict)
    users: Mapping[str, str] = field(default_factory=dict)
    calls: Mapping[str, int] = field(default_factory=dict)
    hidden: tuple[str, ...] = ()
    expiring_fields: int = 0
    scripts: int = 0
    disabled: tuple[str, ...] = ()
    module_arguments: Mapping[str, Sequence[str]] | None = None
    indexes: tuple[str, ...] = ()
    has_calls_of_modules: bool = False
    """Whether the CONFIG GET in `calls` may come from the source's own modules."""
    several_keys: frozenset[str] | None = frozenset()
    """Those of `calls` that can have several keys. None if the source does not say."""

    @property
    def major_minor(self) -> str:
        return ".".join(self.version.split(".")[:2])


def read_facts(source: Source) -> SourceFacts:
    """Ask every primary of the source. Raises Unreachable."""
    keys, calls = Counter[int](), Counter[str]()
    size, modules, hidden = 0, dict[str, int](), []
    arguments, indexes = None, set[str]()
    expiring_fields = scripts = 0
    has_calls_of_modules = False
    config: dict[str, str] = {}
    users: dict[str, str] = {}
    disabled: tuple[str, ...] = ()
    several_keys: frozenset[str] | None = None
    for server in source.primaries:
        with SourceConnection(server, source.login) as connection:
            settings = probe_settings(connection)
            answer = text(connection.ask("INFO", "everything"))
            if not answer:  # Redis 5 knows neither that word nor the section about modules
                answer = text(connection.ask("INFO", "all"))
                modules |= {name: int(str(module["ver"])) for name, module in (settings.modules or {}).items()}
            fields = info_fields(answer)
            keys.update(keys_by_database(fields))
            size += data_memory_bytes(fields)
            expiring_fields += count_expiring_hashes(fields)
            scripts = max(scripts, int(fields.get("number_of_cached_scripts", 0)))
            modules |= module_versions(answer)
            if "search" in modules:
                try:
                    indexes |= set(map(text, items(connection.ask("FT._LIST"))))
                except Refused:
                    hidden.append(HIDDEN_INDEXES)
            served = calls_without_probes(fields)
            of_modules = calls_of_modules(server, settings.modules or {}, served)
            has_calls_of_modules |= of_modules is None
            calls.update(served - (of_modules or Counter()))
            if server != source.primaries[0]:
                continue
            config = {"maxmemory": fields.get("maxmemory", "0"), "maxmemory-policy": fields.get("maxmemory_policy", "")}
            config |= settings.parameters or {}
            if settings.parameters is None:
                hidden.append(HIDDEN_PARAMETERS)
            with suppress(Refused):
                users = dict(_user(text(line)) for line in items(connection.ask("ACL", "LIST")))
            if not users and int(source.version.split(".")[0]) >= 6:
                hidden.append("its users")
            disabled = _disabled_commands(connection)
            several_keys = _with_several_keys(connection, [*calls])
            if modules and (listed := settings.modules) is not None:
                arguments = {name: [*map(text, items(one["args"]))] for name, one in listed.items() if "args" in one}
    if not calls:  # at least our own INFO would be there
        hidden.append(HIDDEN_CALLS)
    shards = len(source.primaries)
    return SourceFacts(
        source.topology, source.engine, source.version, shards, (len(source.servers) - shards) // shards, keys, size, config,
        modules, users, calls, tuple(dict.fromkeys(hidden)), expiring_fields, scripts, disabled, arguments,
        tuple(sorted(indexes)), has_calls_of_modules, several_keys,
    )  # fmt: skip


def _disabled_commands(connection: SourceConnection) -> tuple[str, ...]:
    """`rename-command` is no parameter that can be read, but COMMAND INFO knows nothing under the former name."""
    try:
        described = items(connection.ask("COMMAND", "INFO", *OFTEN_DISABLED))
    except Refused as error:
        return ("command",) if "unknown command" in str(error) else ()
    return tuple(name for name, found in zip(OFTEN_DISABLED, described, strict=False) if not found)


def _with_several_keys(connection: SourceConnection, names: Sequence[str]) -> frozenset[str] | None:
    """Those commands that can have several keys by the server's own table, which also has the commands of its modules."""
    if not names:
        return frozenset()
    try:
        described = items(connection.ask("COMMAND", "INFO", *names))
    except Refused:
        return None
    found = {TRANSACTION} & set(names)
    for name, entry in zip(names, described, strict=True):
        if entry:
            _, _, flags, first_key, last_key, *_ = items(entry)
            if first_key != last_key or "movablekeys" in map(text, items(flags)):
                found.add(name)
    return frozenset(found)


def count_in_keyspace(fields: Mapping[str, str], name: str) -> int:
    """The sum of one figure of INFO keyspace over all databases."""
    parts = (part.partition("=") for key, line in fields.items() if key.removeprefix("db").isdigit() for part in line.split(","))
    return sum(int(value) for found, _, value in parts if found == name)


def count_expiring_hashes(fields: Mapping[str, str]) -> int:
    return sum(count_in_keyspace(fields, name) for name in EXPIRING_FIELDS)


def _user(line: str) -> tuple[str, str]:
    """`user NAME on #HASH ~* +@all` as name and rules, without what says who can log in."""
    _, name, *rules = line.split()
    return name, " ".join(rule for rule in rules if rule not in ("on", "off", "nopass", "sanitize-payload") and rule[0] != "#")
