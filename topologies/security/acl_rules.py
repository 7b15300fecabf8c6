"""The ACL rules of each user.

Every user has a generated password. `default` is disabled unless the spec sets `password_only_login` or
`passwordless_login`. The `users` of the spec are added to those listed here.
"""

from collections.abc import Mapping

from topologies.spec.acl_syntax import SENTINEL_CHANNEL, channels_except, without_msetex
from topologies.spec.app_commands import SERIES_QUERIES, acl_name
from topologies.spec.engine_versions import release
from topologies.spec.fields.stack import Spec
from topologies.spec.search_module import index_commands
from topologies.spec.server_bugs import MSETEX_IGNORES_SLOTS
from topologies.spec.time_series_module import denied_queries
from topologies.spec.user_names import APPLICATION_USER

ASK_CLUSTER = (
    "+cluster|slots +cluster|shards +cluster|nodes +cluster|info +cluster|keyslot +cluster|countkeysinslot +cluster|myid"
)
ASK_SENTINEL = (
    "+sentinel|masters +sentinel|master +sentinel|replicas +sentinel|slaves +sentinel|sentinels "
    "+sentinel|get-master-addr-by-name +sentinel|ckquorum +sentinel|myid"
)
FRAMEWORKS = "+info +role +sort +sort_ro +keys +flushdb +client|list"
"""Commands that Redis counts as dangerous and that ordinary frameworks send.

FLUSHDB: Django, Rails, Laravel and others empty their cache with it. KEYS: `limits`, Spring and aiocache find their keys with it.
CLIENT LIST: BullMQ and RQ count their workers with it. For a user who may delete every key, the first two are no additional risk.
"""
REPLICATION = "+psync +replconf +ping"
SLOT_MIGRATION = "~* +@write +select +multi +exec +cluster|syncslots"
"""Valkey 9.0 and later moves slots itself: a shard logs in to another one as `replication`, and needs these rights there."""
NOT_TO_SENTINELS = f"-publish (+publish {channels_except(SENTINEL_CHANNEL)})"
"""A selector that keeps PUBLISH off the sentinels' channel. The user's own `&*` stays, because PSUBSCRIBE needs it."""

TRIAL_CHANNEL = "redis-topologies:trial"
"""`monitor` may publish there, which tells it whether a primary has paused its writes."""

DATA_NODES: Mapping[str, str] = {
    # Everything on keys, nothing that administers the server.
    APPLICATION_USER: f"~* &* +@all -@admin -@dangerous {FRAMEWORKS} {ASK_CLUSTER}",
    "admin": "~* &* +@all",
    "replication": REPLICATION,
    # The list of the Sentinel documentation.
    "sentinel": "&* +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info "
    "+client|setname +client|kill +script|kill",
    # No CONFIG GET: it reveals masterauth, and the `replication` login can copy all data.
    "monitor": f"+@connection -@dangerous +info +role +slowlog|get +slowlog|len +latency|latest +latency|history "
    f"+latency|histogram +memory|stats +dbsize +lastsave +client|list +function|list +multi +exec +discard {ASK_CLUSTER} "
    f"(+publish &{TRIAL_CHANNEL})",
    "backup": f"~* +@read +@connection -@dangerous +info +role +scan +psync +sync +replconf +bgsave +lastsave "
    f"+client|pause +client|unpause {ASK_CLUSTER}",
}
SENTINELS: Mapping[str, str] = {
    # +@connection alone would include CLIENT KILL and CLIENT PAUSE.
    APPLICATION_USER: f"&* +@connection -@dangerous +ping +role +subscribe +psubscribe +unsubscribe +punsubscribe {ASK_SENTINEL}",
    "admin": "~* &* +@all",
    "sentinel": "&* +@connection -@dangerous +ping +info +role +publish +subscribe +sentinel|is-master-down-by-addr",
    "monitor": f"+@connection -@dangerous +ping +info +role {ASK_SENTINEL}",
}


def data_node_rules(spec: Spec) -> dict[str, str]:
    """Rules by user on data nodes."""
    moves_slots = spec.topology == "cluster" and release(spec.engine.name, spec.engine.version).can("slot_migration_login")
    own = {"replication": f"{REPLICATION} {SLOT_MIGRATION}"} if moves_slots else {}
    added = [*index_commands(spec), *(acl_name(command) for command in spec.app_commands if command not in SERIES_QUERIES)]
    application = [DATA_NODES[APPLICATION_USER], *(f"+{command}" for command in added)]
    if spec.topology == "sentinel":
        application.append(NOT_TO_SENTINELS)
    rules = {**DATA_NODES, APPLICATION_USER: " ".join(application), **own, **spec.users}
    if spec.topology == "cluster" and MSETEX_IGNORES_SLOTS.affects(spec.engine.name, spec.engine.exact_version):
        rules |= {user: without_msetex(rules[user]) for user in (APPLICATION_USER, *spec.users)}
    for user in (APPLICATION_USER, *spec.users):
        denied = [f"-{command}" for command in denied_queries(spec) if f"+{command}" not in rules[user].lower()]
        rules[user] = " ".join([spec.engine.uncategorised.complete(rules[user]), *denied])
    return rules


def sentinel_rules(spec: Spec) -> dict[str, str]:
    """Rules by user on sentinels; users of the spec may look up the primary there, as `app` does."""
    if spec.topology != "sentinel":
        return {}
    return {**SENTINELS, **dict.fromkeys(spec.users, SENTINELS[APPLICATION_USER])}


def user_names(spec: Spec) -> tuple[str, ...]:
    """All users that need a password."""
    return tuple(data_node_rules(spec))


def who_can_connect(spec: Spec) -> str:
    """How applications log in, for people."""
    if spec.passwordless_login:
        return "every user of the Docker host and every container in the stack's network, without a password (passwordless_login)"
    if spec.password_only_login:
        return "clients with the password of app, with or without its user name (password_only_login)"
    return "clients with a user name and its password; password_only_login: true accepts the password alone"
