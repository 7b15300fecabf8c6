"""Users and rights

What a user may do is asked with ACL DRYRUN, which runs nothing: a wrong answer must not cost anybody's data. One harmless
command of each user is then really tried.
"""

import secrets
from collections.abc import Callable
from typing import Any

import pytest
import redis

from topologies.checks.verify import HINT
from topologies.health.observing.open_containers import open_servers
from topologies.security.acl_rules import SLOT_MIGRATION, who_can_connect
from topologies.servers.connect import open_client
from topologies.servers.node_connections import endpoint
from topologies.servers.probe_login import accepts_login
from topologies.servers.replies import items, pairs
from topologies.servers.server_connection import Refused
from topologies.verify.subject import Subject

KEY = "verify:key"
ASKS_CLUSTER = ("CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "CLUSTER INFO")
FRAMEWORKS = ("FLUSHDB", "KEYS *", "CLIENT LIST")
"""What Redis counts as dangerous and ordinary frameworks send."""
ADMINISTERS = (
    "CONFIG GET requirepass", "CONFIG SET maxmemory 1", "CONFIG REWRITE", "ACL LIST", "ACL SETUSER x", "ACL LOAD",
    "FLUSHALL", "SHUTDOWN", "DEBUG SLEEP 0", "REPLICAOF NO ONE", "MONITOR", "SAVE", "BGREWRITEAOF",
    "MODULE LIST", "CLIENT KILL 127.0.0.1:1", "CLUSTER RESET", "CLUSTER MEET 127.0.0.1 1", "CLUSTER FAILOVER",
    "SLOWLOG RESET", "SWAPDB 0 1", "CLIENT PAUSE 1", "LATENCY RESET",
)  # fmt: skip
READS = (f"GET {KEY}", f"HGETALL {KEY}", f"DUMP {KEY}", "SCAN 0")
WRITES = (f"SET {KEY} 1", f"DEL {KEY}", f"EXPIRE {KEY} 1", f"XADD {KEY} * a 1")
FOR_SLOT_MIGRATION = (*WRITES, "FLUSHDB", "FLUSHALL", "SWAPDB 0 1")
"""Valkey 9 moves slots itself: a shard logs in to another one as `replication`, and writes there."""

DATA_MAY = {
    "app": (
        *READS[:2], *WRITES, *FRAMEWORKS, *ASKS_CLUSTER, "SCAN 0", "PING", "INFO", "ROLE", "WAIT 0 1", "MULTI", "EXEC",
        f"WATCH {KEY}",
        "SUBSCRIBE verify", "PUBLISH verify 1", "SPUBLISH verify 1", f"EVAL return 0 {KEY}", "CLIENT SETNAME verify", "DBSIZE",
    ),
    "admin": (*READS, *WRITES, *FRAMEWORKS, *ADMINISTERS, *ASKS_CLUSTER),
    "replication": ("PING", "PSYNC ? -1", "REPLCONF ACK 1"),
    "sentinel": (
        "PING", "INFO", "ROLE", "MULTI", "EXEC", "SLAVEOF NO ONE", "CONFIG REWRITE", "SUBSCRIBE __sentinel__:hello",
        "PUBLISH __sentinel__:hello 1", "CLIENT KILL TYPE normal", "SCRIPT KILL",
    ),
    "monitor": (
        *ASKS_CLUSTER, "PING", "INFO", "ROLE", "SLOWLOG GET", "SLOWLOG LEN", "LATENCY LATEST", "MEMORY STATS", "DBSIZE",
        "LASTSAVE",
    ),
    "backup": (*READS, *ASKS_CLUSTER, "PING", "INFO", "BGSAVE", "LASTSAVE", "PSYNC ? -1", f"PTTL {KEY}", f"TYPE {KEY}",
        "CLIENT PAUSE 1", "CLIENT UNPAUSE"),
}  # fmt: skip
DATA_MUST_NOT = {
    "app": ADMINISTERS,
    "admin": (),
    "replication": (*READS, *WRITES, *FRAMEWORKS, *ADMINISTERS, "INFO", "EVAL return 0"),
    "sentinel": (
        *READS,
        *WRITES,
        *FRAMEWORKS,
        *(set(ADMINISTERS) - {"REPLICAOF NO ONE", "CONFIG REWRITE", "CLIENT KILL 127.0.0.1:1"}),
    ),
    "monitor": (
        *READS, *WRITES, "FLUSHDB", "KEYS *", *ADMINISTERS, "PSYNC ? -1", f"EVAL return 0 {KEY}", "SUBSCRIBE verify",
        "PUBLISH verify 1",
    ),
    # It pauses writers while it begins the snapshots of a consistent backup.
    "backup": (*WRITES, *FRAMEWORKS, *(set(ADMINISTERS) - {"CLIENT PAUSE 1"}), f"RESTORE {KEY} 0 x", f"EVAL return 0 {KEY}"),
}  # fmt: skip

SENTINEL_ASKS = (
    "SENTINEL GET-MASTER-ADDR-BY-NAME main", "SENTINEL REPLICAS main", "SENTINEL SENTINELS main", "SENTINEL MASTERS",
    "SENTINEL CKQUORUM main",
)  # fmt: skip
SENTINEL_COMMANDS = (
    "SENTINEL FAILOVER main", "SENTINEL SET main quorum 1", "SENTINEL REMOVE main", "SENTINEL MONITOR x 127.0.0.1 1 1",
    "SENTINEL RESET *", "SENTINEL FLUSHCONFIG", "ACL LIST", "SHUTDOWN", "CLIENT KILL 127.0.0.1:1", "CLIENT PAUSE 1",
)  # fmt: skip
SENTINEL_MAY = {
    "app": (*SENTINEL_ASKS, "PING", "SUBSCRIBE +switch-master"),
    "admin": (*SENTINEL_ASKS, *SENTINEL_COMMANDS),
    "sentinel": ("PING", "INFO", "PUBLISH __sentinel__:hello 1", "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 0 *"),
    "monitor": (*SENTINEL_ASKS, "PING", "INFO"),
}
SENTINEL_MUST_NOT = {
    "app": SENTINEL_COMMANDS,
    "admin": (),
    "sentinel": SENTINEL_COMMANDS,
    "monitor": SENTINEL_COMMANDS,
}


needs_password = pytest.mark.only_if.with_args(lambda inventory: not inventory.has_passwordless_login)


def stranger(node: Subject) -> Any:
    """A client that knows no password of the stack, and does not try a second time."""
    return open_client(endpoint(node.entry), None, "", ca=node.access.inventory.ca, protocol=2)


@needs_password
@pytest.mark.parametrize("command", ["PING", "GET verify:key", "INFO", "CONFIG GET save", "ACL LIST", "CLUSTER NODES"])
def test_a_client_without_a_password_is_refused(data_node: Subject, command: str) -> None:
    assert_refused_without_password(data_node, command)


def assert_refused_without_password(node: Subject, command: str) -> None:
    with stranger(node) as client, pytest.raises(redis.AuthenticationError, match="Authentication required"):
        client.execute_command(*command.split())


@needs_password
def test_a_wrong_password_without_a_user_name_is_refused(node: Subject) -> None:
    assert not accepts_login(endpoint(node.entry), "default", secrets.token_hex(8), node.access.inventory.ca)


@pytest.mark.only_if.with_args(lambda inventory: inventory.has_passwordless_login)
def test_a_client_without_a_password_has_the_rights_of_app_and_must_be_on_this_host(
    node: Subject, record_property: Callable[[str, object], None]
) -> None:
    default, application = (pairs(node.ask("ACL", "GETUSER", user)) for user in ("default", "app"))
    for rights in ("commands", "keys", "channels", "selectors"):
        assert default[rights] == application[rights], f"without a password, a client of {node.name} has other {rights} than app"
    with stranger(node) as client:
        assert client.ping()
    names = list(open_servers(node.engine, node.access.inventory))
    assert not names, f"other machines can use {', '.join(names)} without a password; run `up`"
    record_property(HINT, f"who can connect: {who_can_connect(node.access.inventory.declared)}")


@pytest.mark.parametrize("user", ["app", "admin", "nobody"])
def test_a_wrong_password_is_refused(node: Subject, user: str) -> None:
    assert not accepts_login(endpoint(node.entry), user, secrets.token_hex(8), node.access.inventory.ca)


@pytest.mark.only_if.with_args(lambda inventory: inventory.has_password_only_login)
def test_the_default_user_is_the_same_as_the_application_user(node: Subject) -> None:
    assert pairs(node.ask("ACL", "GETUSER", "default")) == pairs(node.ask("ACL", "GETUSER", "app"))


@pytest.mark.only_if.with_args(lambda inventory: not inventory.has_default_user)
def test_nobody_can_log_in_as_the_default_user(node: Subject) -> None:
    user = pairs(node.ask("ACL", "GETUSER", "default"))
    assert "off" in items(user["flags"])
    assert "nopass" not in items(user["flags"])
    assert not items(user["passwords"])


def declared_users(node: Subject) -> dict[str, str]:
    """Rules by user, those that the spec adds included."""
    return node.access.inventory.users["sentinel" if node.entry.is_sentinel else "data"]


def test_only_the_declared_users_exist_and_all_need_a_password(node: Subject) -> None:
    wanted = declared_users(node)
    assert set(wanted) >= set(SENTINEL_MAY if node.entry.is_sentinel else DATA_MAY)
    assert set(map(str, items(node.ask("ACL", "USERS")))) == {"default", *wanted}
    for user in wanted:
        flags = items(pairs(node.ask("ACL", "GETUSER", user))["flags"])
        assert "on" in flags and "nopass" not in flags, f"{user} on {node.name}: {flags}"


def test_every_user_can_log_in_with_its_own_password(node: Subject) -> None:
    for user in declared_users(node):
        try:
            assert node.ask("PING", user=user) == "PONG", f"{user} on {node.name}"
        except Refused as error:  # logged in, and the spec does not let this user run PING
            assert user not in DATA_MAY and "no permissions" in str(error), f"{user} on {node.name}: {error}"


@pytest.mark.parametrize("user", DATA_MAY)
def test_a_user_of_a_data_node_can_do_what_it_needs(data_node: Subject, user: str) -> None:
    refused = [command for command in DATA_MAY[user] if not data_node.may(user, command)]
    assert not refused, f"{data_node.name} refuses {user}: {refused}"


@pytest.mark.parametrize("user", [user for user, commands in DATA_MUST_NOT.items() if commands])
def test_a_user_of_a_data_node_cannot_do_what_it_must_not(data_node: Subject, user: str) -> None:
    moves_slots = SLOT_MIGRATION in declared_users(data_node)[user]
    forbidden = [command for command in DATA_MUST_NOT[user] if not (moves_slots and command in FOR_SLOT_MIGRATION)]
    if user == "app":
        granted = tuple(f"{name} " for name in data_node.access.inventory.declared.app_commands)
        forbidden = [command for command in forbidden if not f"{command} ".startswith(granted)]
    allowed = [command for command in forbidden if data_node.may(user, command)]
    assert not allowed, f"{data_node.name} lets {user} run {allowed}"


@pytest.mark.parametrize(
    ("user", "command"),
    [
        ("app", "ACL LIST"),
        ("monitor", f"GET {KEY}"),
        ("monitor", "CONFIG GET masterauth"),
        ("replication", f"GET {KEY}"),
        ("sentinel", f"GET {KEY}"),
        ("backup", "CONFIG GET save"),
    ],
)
def test_the_server_really_refuses_what_a_user_must_not_do(data_node: Subject, user: str, command: str) -> None:
    refusal = data_node.refusal(*command.split(), user=user)
    assert "NOPERM" in refusal or "no permissions" in refusal, refusal
