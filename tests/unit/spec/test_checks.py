"""Each rule: a spec that passes it, and one that it refuses or doubts with exactly this sentence."""

from typing import Any

import pytest

from topologies.spec.checks import check
from topologies.spec.fields.stack import Spec

GIB = 1024**3
DIGEST = "a" * 64


def spec(topology: str, fields: dict[str, Any]) -> Spec:
    return Spec.model_validate({"topology": topology, **fields})


def problems(topology: str, fields: dict[str, Any]) -> list[str]:
    return [str(finding) for finding in check(spec(topology, fields), "shop").problems]


def warnings(topology: str, fields: dict[str, Any]) -> list[str]:
    return [str(finding) for finding in check(spec(topology, fields), "shop").warnings]


RDB = {"persistence": {"policy": "rdb"}}
NONE = {"persistence": {"policy": "none"}}

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abcd", start=1)}
THREE = {name: HOSTS[name] for name in "abc"}
SPREAD = {"tls": "required", "hosts": THREE}

REFUSED: list[tuple[str, dict[str, Any], dict[str, Any], str]] = [
    # topology, fields that pass, fields that are refused, sentence
    (
        "cluster",
        SPREAD,
        {"tls": "preferred", "hosts": THREE},
        "tls.mode is preferred but with hosts, passwords and data would cross the network between them in the clear; use tls: "
        "required",
    ),
    (
        "cluster",
        SPREAD,
        {**SPREAD, "network": {"publish": False}},
        "network.publish is false but with hosts, the published ports are the way to the nodes; remove it",
    ),
    (
        "cluster",
        SPREAD,
        {**SPREAD, "network": {"address": "10.0.0.1"}},
        "network.address is 10.0.0.1 but each of the hosts has its own; remove it, and set hosts.NAME.address",
    ),
    (
        "cluster",
        {**SPREAD, "network": {"subnet": "10.50.0.0/23"}},
        {**SPREAD, "network": {"subnet": "10.50.1.0/24"}},
        "network.subnet is 10.50.1.0/24 but on several hosts, Docker needs addresses beside those of the nodes; use "
        "10.50.0.0/23, or leave it out",
    ),
    (
        "replication",
        SPREAD,
        {**SPREAD, "replicas": 3},
        "hosts names 3 machines, but a primary and its replicas need 4, because none may share one; add 1, or use replicas 2",
    ),
    (
        "cluster",
        {**SPREAD, "shards": 5},
        {**SPREAD, "shards": 4},
        "hosts names 3 machines, so one would have 2 of 4 primaries, and its loss would leave no majority for a failover; use 4 "
        "hosts, or shards 3 or 5",
    ),
    (
        "sentinel",
        SPREAD,
        {**SPREAD, "sentinel": {"count": 2}},
        "sentinel.count is 2, so the loss of one host would leave no majority for a failover; use 3 or 5",
    ),
    (
        "cluster",
        SPREAD,
        {"tls": "required", "hosts": {**THREE, "local": HOSTS["d"]}},
        "hosts is local, which cannot be the name of a host; use up to 20 lower-case letters, digits and hyphens, and not local",
    ),
    (
        "cluster",
        SPREAD,
        {"tls": "required", "hosts": {**THREE, "d": {**HOSTS["d"], "address": "10.0.0.2"}}},
        "hosts.d.address is 10.0.0.2, which is also that of b, so both would fail together; name each machine once",
    ),
    (
        "cluster",
        SPREAD,
        {"tls": "required", "hosts": {**THREE, "d": {**HOSTS["d"], "address": "127.0.0.1"}}},
        "hosts.d.address is 127.0.0.1 but other machines cannot reach it there; use one of its network",
    ),
    (
        "cluster",
        SPREAD,
        {"tls": "required", "hosts": {**THREE, "d": {**HOSTS["d"], "address": "db.example.com"}}},
        "hosts.d.address is db.example.com but is not an IPv4 address; use one of that machine, for example 192.168.1.10",
    ),
    (
        "cluster",
        {"tls": "required", "network": {"address": "192.168.1.10"}},
        {"tls": "preferred", "network": {"address": "192.168.1.10"}},
        "network.address is 192.168.1.10, which other machines reach, but passwords and data would cross the network in the "
        "clear; use tls: required, or leave it out",
    ),
    (
        "standalone",
        {"tls": "required", "network": {"address": "192.168.1.10"}},
        {"tls": "required", "network": {"address": "0.0.0.0"}},  # noqa: S104 - refused
        "network.address is 0.0.0.0 but clients need one address to connect to; use one of the Docker host",
    ),
    (
        "standalone",
        {"network": {"address": "127.0.0.2"}},
        {"network": {"address": "db.example.com"}},
        "network.address is db.example.com but is not an IPv4 address; use one of the Docker host, for example 192.168.1.10",
    ),
    (
        "cluster",
        {"shards": 25, "replicas": 2, "tls": "required", "network": {"publish": False}},
        {"shards": 25, "replicas": 2, "tls": "required"},
        "shards is 25 but with TLS the published ports are enough for 24 shards of 3 nodes; use up to 24, or one replica without "
        "change.surge, or network.publish: false",
    ),
    (
        "cluster",
        {"shards": 48, "replicas": 1, "tls": "required"},
        {"shards": 48, "replicas": 1, "tls": "required", "change": {"surge": True}},
        "shards is 48 but with TLS the published ports are enough for 24 shards of 3 nodes; use up to 24, or one replica without "
        "change.surge, or network.publish: false",
    ),
    (
        "standalone",
        {"tls": "required", "parameters": {"tls-protocols": "TLSv1.3"}},
        {"parameters": {"tls-protocols": "TLSv1.3"}},
        "parameters.tls-protocols is TLSv1.3 but has no effect without TLS; remove it, or use tls: preferred or tls: required",
    ),
    (
        "standalone",
        {"backup": {"point_in_time": True}},
        {"backup": {"point_in_time": True}, "persistence": {"policy": "rdb"}},
        "backup.point_in_time is true but with persistence.policy rdb there are no append-only files to archive; use "
        "persistence.policy aof or both, or remove it",
    ),
    (
        "standalone",
        {"backup": {"point_in_time": True}, "parameters": {"aof-timestamp-enabled": True}},
        {"backup": {"point_in_time": True}, "parameters": {"aof-timestamp-enabled": "no"}},
        "parameters.aof-timestamp-enabled is false but backup.point_in_time needs the times in the files; remove it",
    ),
    (
        "standalone",
        {"backup": {"time_zone": "US/Eastern"}},
        {"backup": {"time_zone": "Berlin"}},
        "backup.time_zone is Berlin, which is not a time zone; write for example UTC or Europe/Berlin",
    ),
    (
        "standalone",
        {"users": {"reports": "~report:* %R~* &news +@read -keys +client|id +select|0 (~own:* +@write)"}},
        {"users": {"reports": "~report:* +@reed"}},
        'users.reports is "~report:* +@reed" but redis 8.8 has no category @reed; did you mean +@read?',
    ),
    (
        "standalone",
        {"users": {"reports": "+get"}},
        {"users": {"reports": "~* +gett"}},
        'users.reports is "~* +gett" but redis 8.8 has no command gett; did you mean +get?',
    ),
    (
        "standalone",
        {"users": {"reports": "allkeys allchannels allcommands"}},
        {"users": {"reports": "on >hunter2 ~* +@read"}},
        "users.reports is *** but says who can log in, and every user gets a generated password; leave out on, off, reset, "
        "nopass and passwords",
    ),
    (
        "standalone",
        {"users": {"reports": "~a ~* +get"}},
        {"users": {"reports": "~* ~a +get"}},
        'users.reports is "~* ~a +get" but ~a has no effect after ~*; write for example "~report:* +@read +@connection"',
    ),
    (
        "standalone",
        {"users": {"reports": "~* +get"}},
        {"users": {"reports": "~* get"}},
        'users.reports is "~* get" but get is not an ACL rule; write for example "~report:* +@read +@connection"',
    ),
    (
        "standalone",
        {"users": {"app-2": "+get"}},
        {"users": {"app": "+get"}},
        "users.app is a user that every stack has; choose another name, or give it more rights with app_commands",
    ),
    (
        "standalone",
        {"users": {"app.2": "+get"}},
        {"users": {"app 2": "+get"}},
        'users is "app 2", which cannot be the name of a user; use letters, digits, dots and hyphens',
    ),
    (
        "replication",
        {"shards": 1},
        {"shards": 3},
        "shards is 3 but a replication topology has one shard; remove it, or use topology cluster",
    ),
    (
        "standalone",
        {"replicas": 0},
        {"replicas": 1},
        "replicas is 1 but a standalone topology has no replicas; remove it, or use topology replication or sentinel",
    ),
    (
        "cluster",
        {"cluster": {}},
        {"sentinel": {}},
        "sentinel is given but a cluster topology has no sentinels; remove the section, or use topology sentinel",
    ),
    (
        "sentinel",
        {"sentinel": {}},
        {"cluster": {}},
        "cluster is given but a sentinel topology has no cluster nodes; remove the section, or use topology cluster",
    ),
    (
        "cluster",
        {"shards": 3},
        {"shards": 2},
        "shards is 2 but a cluster needs at least 3 primaries to agree that one of them failed; use 3 to 48",
    ),
    (
        "cluster",
        {"shards": 48},
        {"shards": 49},
        "shards is 49 but the addresses of a stack are enough for 48 shards; use 3 to 48",
    ),
    (
        "replication",
        {"replicas": 1},
        {"replicas": 0},
        "replicas is 0 but a replication topology needs at least 1; use 1 to 4, or topology standalone",
    ),
    (
        "sentinel",
        {"sentinel": {"quorum": 3}},
        {"sentinel": {"quorum": 4}},
        "sentinel.quorum is 4 but only 3 sentinels exist; use 1 to 3",
    ),
    (
        "sentinel",
        {"sentinel": {"count": 1, "quorum": 1}},
        {"sentinel": {"count": 1, "quorum": 2}},
        "sentinel.quorum is 2 but only 1 sentinel exists; use 1",
    ),
    (
        "sentinel",
        {"sentinel": {"down_after_seconds": 0.5}},
        {"sentinel": {"down_after_seconds": 0.2}},
        "sentinel.down_after_seconds is 0.2 but nodes talk to each other only a few times a second, so healthy ones would be "
        "taken for dead; use 0.5 or more",
    ),
    (
        "cluster",
        {"cluster": {"node_timeout_seconds": 0.5}},
        {"cluster": {"node_timeout_seconds": 0.1}},
        "cluster.node_timeout_seconds is 0.1 but nodes talk to each other only a few times a second, so healthy ones would be "
        "taken for dead; use 0.5 or more",
    ),
    (
        "cluster",
        {**RDB, "restart": "after-failover"},
        {**RDB, "restart": "immediate"},
        "restart is immediate but with persistence.policy rdb a primary comes back without its last writes and its replicas copy "
        "that; use after-failover or never, or persistence.policy aof or both",
    ),
    (
        "replication",
        {**NONE, "restart": "never"},
        {**NONE, "restart": "immediate"},
        "restart is immediate but with persistence.policy none a primary comes back without its last writes and its replicas "
        "copy that; use never, or persistence.policy aof or both",
    ),
    (
        "replication",
        {"restart": "immediate"},
        {"restart": "after-failover"},
        "restart is after-failover but a replication topology has no automatic failover; use immediate or never",
    ),
    (
        "standalone",
        {**NONE, "restart": "immediate"},
        {**NONE, "restart": "after-failover"},
        "restart is after-failover but there is no replica that could take over; use immediate or never",
    ),
    (
        "standalone",
        {"persistence": {"policy": "rdb", "rdb": {"save": [[60, 1]]}}},
        {"persistence": {"policy": "rdb", "rdb": {"save": []}}},
        "persistence.rdb.save is [] but persistence.policy rdb takes snapshots at save points; "
        "give at least one, for example [[3600, 1]]",
    ),
    (
        "cluster",
        {"replication": {"min_replicas_to_write": 1}},
        {"replication": {"min_replicas_to_write": 2}},
        "replication.min_replicas_to_write is 2 but each primary has only 1 replica, so it would refuse every write; use 0 to 1",
    ),
    (
        "standalone",
        {"replication": {"min_replicas_to_write": 0}},
        {"replication": {"min_replicas_to_write": 1}},
        "replication.min_replicas_to_write is 1 but each primary has no replicas, so it would refuse every write; use 0",
    ),
    (
        "standalone",
        {"memory": {"maxmemory": "16mb"}},
        {"memory": {"maxmemory": 0}},
        "memory.maxmemory is 0, which to the server means no limit; use 16mb or more",
    ),
    (
        "standalone",
        {"memory": {"maxmemory": "16mb"}},
        {"memory": {"maxmemory": "1mb"}},
        "memory.maxmemory is 1mb, which is too little for a server and its links; use 16mb or more",
    ),
    (
        "replication",
        {"memory": {"maxmemory": "128mb"}, "replication": {"backlog": "64mb"}},
        {"memory": {"maxmemory": "100mb"}, "replication": {"backlog": "64mb"}},
        "replication.backlog is 64mb but counts against memory.maxmemory 100mb, so little is left for data; "
        "use 25mb or less, or more memory.maxmemory",
    ),
    (
        "replication",
        {"replication": {"replica_buffer": "64mb"}},
        {"replication": {"replica_buffer": 256}},
        "replication.replica_buffer is 256, so even an idle replica is disconnected again and again; use 64mb or more",
    ),
    (
        "replication",
        {"replication": {"replica_buffer": "64mb"}},
        {"replication": {"replica_buffer": 0}},
        "replication.replica_buffer is 0, which to the server means no limit, so one slow replica can fill the memory; "
        "use 64mb or more",
    ),
    (
        "cluster",
        {"memory": {"copy_on_write_headroom": 0.1}},
        {"memory": {"copy_on_write_headroom": 0}},
        "memory.copy_on_write_headroom is 0 but a snapshot under writes needed 61 % of maxmemory, then the container is killed "
        "for its memory; use 0.6 or more",
    ),
    (
        "cluster",
        {"engine": {"user": "redis"}},
        {"engine": {"user": "app"}},
        "engine.user is app but the default images run their server as redis; remove it, or name an image in engine.image",
    ),
    (
        "cluster",
        {"engine": {"image": "redis:7.2", "version": "7.2"}},
        {"engine": {"image": "redis:6.2", "version": "6.2"}},
        "engine.version is 6.2 but the toolkit needs commands of redis 7.0; use 7.0 or later, for example 8.8",
    ),
    (
        "cluster",
        {"engine": {"image": f"registry.example:5000/team/redis:8.0@sha256:{DIGEST}"}},
        {"engine": {"image": "Redis 8"}},
        'engine.image is "Redis 8" but is not the name of an image; write for example redis:8.8 or host:5000/redis:8.8',
    ),
    (
        "cluster",
        {"engine": {"image": "redis:8.0", "user": "999:999"}},
        {"engine": {"image": "redis:8.0", "user": "a b"}},
        'engine.user is "a b" but is not the name or number of a user; write for example redis or "999:999"',
    ),
    (
        "cluster",
        {"engine": {"image": "redis:8.0", "user": "redis"}},
        {"engine": {"image": "redis:8.0", "user": "0:0"}},
        "engine.user is 0:0 but a node does not run as root; use the image's own user, mostly redis",
    ),
    (
        "cluster",
        {"network": {"subnet": "10.50.0.0/24"}},
        {"network": {"subnet": "10.50.0.0/33"}},
        "network.subnet is 10.50.0.0/33 but is not an IPv4 subnet; write it for example 10.50.0.0/24",
    ),
    (
        "cluster",
        {"network": {"subnet": "10.50.0.0/16"}},
        {"network": {"subnet": "10.0.0.0/8"}},
        "network.subnet is 10.0.0.0/8, which would hide other networks; use a part of it, for example 10.50.0.0/24",
    ),
    (
        "cluster",
        {"network": {"subnet": "192.168.40.0/24"}},
        {"network": {"subnet": "192.168.40.0/25"}},
        "network.subnet is 192.168.40.0/25 but addresses of nodes go up to .249, which needs a /24; use 192.168.40.0/24",
    ),
    (
        "cluster",
        {"network": {"subnet": "172.20.3.0/24"}},
        {"network": {"subnet": "172.20.3.7/24"}},
        "network.subnet is 172.20.3.7/24 but is the address of one host in that subnet; write 172.20.3.0/24",
    ),
    (
        "cluster",
        {"network": {"subnet": "172.20.3.0/24"}},
        {"network": {"subnet": "172.20.3.7"}},
        "network.subnet is 172.20.3.7 but is an address, not a subnet; write 172.20.3.0/24",
    ),
    (
        "cluster",
        {"network": {"subnet": "172.31.0.0/24"}},
        {"network": {"subnet": "8.8.8.0/24"}},
        "network.subnet is 8.8.8.0/24 but is not a private range, so it would hide real addresses; "
        "use a part of 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16",
    ),
    (
        "cluster",
        {"network": {"subnet": "10.50.0.0/24"}},
        {"network": {"subnet": "fd00::/64"}},
        "network.subnet is fd00::/64 but nodes have IPv4 addresses; use an IPv4 subnet, for example 10.50.0.0/24",
    ),
    (
        "cluster",
        {"network": {"port_base": 65280}},
        {"network": {"port_base": 65281}},
        "network.port_base is 65281 but its block of 256 ports would end at 65536; use 1024 to 65280",
    ),
    (
        "sentinel",
        {"parameters": {"replica-priority": 10}},
        {"parameters": {"replica-priority": 0}},
        "parameters.replica-priority is 0, so no replica can ever take over; use 2 or more, or remove it",
    ),
    (
        "replication",
        {"engine": {"name": "valkey"}, "parameters": {"dual-channel-replication-enabled": False}},
        {"engine": {"name": "valkey"}, "parameters": {"dual-channel-replication-enabled": True}},
        "parameters.dual-channel-replication-enabled is true, so replicas would copy with SYNC, which the user `replication` may "
        "not run; remove it",
    ),
    (
        "replication",
        {"engine": {"name": "valkey"}, "parameters": {"repl-mptcp": True, "mptcp": True}},
        {"engine": {"name": "valkey"}, "parameters": {"repl-mptcp": True}},
        "parameters.repl-mptcp is true but primaries do not listen with MPTCP; add mptcp: yes, or remove it",
    ),
    (
        "cluster",
        {"parameters": {"cluster-replica-no-failover": "no"}},
        {"parameters": {"cluster-replica-no-failover": "yes"}},
        "parameters.cluster-replica-no-failover is true, so no replica can ever take over; remove it",
    ),
    (
        "cluster",
        {"parameters": {"repl-timeout": 30}},
        {"parameters": {"repl-timeout": 10}},
        "parameters.repl-timeout is 10 but replicas are asked every 10 s and given up after 10 s; "
        "make repl-timeout several times repl-ping-replica-period",
    ),
]

DOUBTED: list[tuple[str, dict[str, Any], dict[str, Any], str]] = [
    (
        "sentinel",
        {"parameters": {"replica-priority": 2}},
        {"parameters": {"replica-priority": 1}},
        "parameters.replica-priority is 1, so a switchover through the sentinels cannot give the replica that you name a better "
        "one; use 2 or more, or remove it",
    ),
    (
        "sentinel",
        {"users": {"events": "+publish"}},
        {"users": {"events": "+publish"}, "parameters": {"acl-pubsub-default": "allchannels"}},
        "users.events is +publish, so this user may publish on __sentinel__:hello, and make the sentinels follow any server; "
        "name its channels, for example &events:*, or add -publish",
    ),
    (
        "cluster",
        {"shards": 48},
        {"shards": 48, "cluster": {"node_timeout_seconds": 5}},
        "cluster.node_timeout_seconds is 5 but when all 96 nodes start together, their TLS handshakes may take longer and begin "
        "again without end; use 28, unless the Docker hosts have many CPUs",
    ),
    (
        "cluster",
        {"users": {"reports": "~* +@read +cluster|shards"}},
        {"users": {"reports": "~* +@read"}},
        'users.reports is "~* +@read", so cluster clients cannot find the shards; add +cluster|slots +cluster|shards',
    ),
    (
        "standalone",
        {"users": {"cache": "~cache:* +@write -flushdb -flushall"}},
        {"users": {"cache": "~cache:* +@write"}},
        'users.cache is "~cache:* +@write" but FLUSHDB deletes all keys, whatever the key patterns say; add -flushdb -flushall',
    ),
    (
        "sentinel",
        {"users": {"chat": "&chat:* +@pubsub"}},
        {"users": {"chat": "&* +@pubsub"}},
        'users.chat is "&* +@pubsub", so this user may publish on __sentinel__:hello, and make the sentinels follow any server; '
        "name its channels, for example &events:*, or add -publish",
    ),
    (
        "standalone",
        {"users": {"idle": "~* +ping"}},
        {"users": {"idle": "~*"}},
        'users.idle is "~*", so this user may run no command; add for example +@read +@connection',
    ),
    (
        "standalone",
        {"backup": {"rehearsal": "0 5 * * 0", "schedule": "0 3 * * *"}},
        {"backup": {"rehearsal": "0 5 * * 0", "schedule": "never"}},
        'backup.rehearsal is "0 5 * * 0" but with backup.schedule never there is no agent, so `status` cannot tell when it is '
        "overdue; give backup.schedule a time",
    ),
    (
        "replication",
        {"replication": {}},
        {"replicas": 1, "replication": {"diskless_sync_delay_seconds": 5}},
        "replication.diskless_sync_delay_seconds is 5 but each primary has one replica, so a full resync has nobody to wait "
        "for; use 0",
    ),
    (
        "standalone",
        {},
        {"replication": {"backlog": "64mb"}},
        "replication has no effect, because no node has replicas; remove the section",
    ),
    (
        "standalone",
        {"persistence": {"policy": "both", "rdb": {}}},
        {"persistence": {"policy": "aof", "rdb": {}}},
        "persistence.rdb has no effect with persistence.policy aof; use persistence.policy rdb or both, or remove the section",
    ),
    (
        "standalone",
        {"persistence": {"policy": "both", "aof": {}}},
        {"persistence": {"policy": "rdb", "aof": {}}},
        "persistence.aof has no effect with persistence.policy rdb; use persistence.policy aof or both, or remove the section",
    ),
    (
        "cluster",
        {"replicas": 1},
        {"replicas": 0},
        "replicas is 0, so the slots of a node that fails are not served until it is back; use 1 to 4",
    ),
    (
        "sentinel",
        {"sentinel": {"quorum": 2}},
        {"sentinel": {"quorum": 1}},
        "sentinel.quorum is 1, so a single sentinel that cannot reach the primary can start a failover of a healthy one; use 2",
    ),
    (
        "sentinel",
        {"sentinel": {"count": 5}},
        {"sentinel": {"count": 4}},
        "sentinel.count is 4 but tolerates no more failures than 3; use 3 or 5",
    ),
    (
        "sentinel",
        {"sentinel": {"count": 3}},
        {"sentinel": {"count": 2}},
        "sentinel.count is 2 but a failover needs a majority of all sentinels, so none may be down; use 3 or 5",
    ),
    (
        "sentinel",
        {"sentinel": {"down_after_seconds": 2}},
        {"sentinel": {"down_after_seconds": 1}},
        "sentinel.down_after_seconds is 1, so a slow command or a busy machine can start a failover; use 2 or more",
    ),
    (
        "sentinel",
        {"sentinel": {"failover_timeout_seconds": 10}},
        {"sentinel": {"failover_timeout_seconds": 9}},
        "sentinel.failover_timeout_seconds is 9 but it takes 5 s to notice a failure, so a failover may be given up half-way; "
        "use 10 or more",
    ),
    (
        "cluster",
        {"cluster": {"node_timeout_seconds": 2}},
        {"cluster": {"node_timeout_seconds": 1}},
        "cluster.node_timeout_seconds is 1, so a slow command or a busy machine can start a failover; use 2 or more",
    ),
    (
        "cluster",
        {"cluster": {"full_coverage": False}},
        {"cluster": {"full_coverage": True}},
        "cluster.full_coverage is true, so one shard that is down stops all others too (0.8 to 1.3 s per failover measured); "
        "use false, unless half of the keys are worse than none",
    ),
    (
        "standalone",
        {"memory": {"maxmemory": "3gb"}, **RDB},
        {"memory": {"maxmemory": "4gb"}, **RDB},
        "limits.stop_timeout_seconds is 60 but handing over and saving 4gb can take 64 s, then the server is "
        "killed; use 64 or more",
    ),
    (
        "replication",
        {"replication": {"min_replicas_to_write": 1}},
        {"replication": {"min_replicas_to_write": 2}},
        "replication.min_replicas_to_write is 2 and each primary has 2 replicas, so writes stop whenever one of them is away; "
        "use 1, or more replicas",
    ),
    (
        "sentinel",
        {"replication": {"min_replicas_to_write": 1}},
        {"replication": {"min_replicas_to_write": 0}},
        "replication.min_replicas_to_write is 0, so an isolated primary acknowledges writes that the failover loses (5,422 in "
        "15 s measured); use 1",
    ),
    (
        "replication",
        {"replication": {"min_replicas_to_write": 1, "max_lag_seconds": 3}},
        {"replication": {"max_lag_seconds": 3}},
        "replication.max_lag_seconds is 3 but has no effect while replication.min_replicas_to_write is 0; "
        "remove it, or use replication.min_replicas_to_write 1 or more",
    ),
    (
        "sentinel",
        {"replication": {"max_lag_seconds": 2}},
        {"replication": {"max_lag_seconds": 1}},
        "replication.max_lag_seconds is 1 but replicas report once a second, so a short stall refuses writes; use 2 or more",
    ),
    (
        "sentinel",
        {"replication": {"max_lag_seconds": 5}},
        {"replication": {"max_lag_seconds": 6}},
        "replication.max_lag_seconds is 6 but a replica is promoted after 5 s, and later writes to the old one are lost; "
        "use 5 or less",
    ),
    (
        "replication",
        {"memory": {"maxmemory": "256mb"}},
        {"memory": {"maxmemory": "200mb"}, "replication": {"backlog": "64mb"}},
        "replication.backlog is 64mb and counts against memory.maxmemory 200mb; use 50mb or less, or more memory.maxmemory",
    ),
    (
        "replication",
        {"replication": {"backlog": "16mb"}},
        {"replication": {"backlog": "1mb"}},
        "replication.backlog is 1mb, so a short outage of a replica under writes ends in a full copy; "
        "use write rate x tolerated outage, for example 64mb for a minute at 1 MB/s",
    ),
    (
        "replication",
        {"replication": {"replica_buffer": "64mb"}},
        {"replication": {"replica_buffer": "32mb"}},
        "replication.replica_buffer is 32mb but the server takes at least the backlog of 64mb; use 64mb or more",
    ),
    (
        "cluster",
        {"memory": {"copy_on_write_headroom": 0.5}},
        {"memory": {"copy_on_write_headroom": 0.3}},
        "memory.copy_on_write_headroom is 0.3 and a snapshot under writes needed 61 % of maxmemory, then the container is "
        "killed for its memory; use 0.6 or more",
    ),
    (
        "standalone",
        {"memory": {"eviction": "noeviction"}},
        {"memory": {"eviction": "volatile-lru"}, **NONE},
        "memory.eviction is volatile-lru, so keys without expiry are never evicted, and writes are refused when only those are "
        "left; use it where every key has an expiry, else allkeys-lru or noeviction",
    ),
    (
        "standalone",
        {**NONE, "memory": {"eviction": "allkeys-lru"}},
        {**NONE},
        "memory.eviction is noeviction, so a full cache refuses writes; use allkeys-lru for a cache",
    ),
    (
        "standalone",
        {"memory": {"eviction": "noeviction"}},
        {"memory": {"eviction": "allkeys-lfu"}},
        "memory.eviction is allkeys-lfu, so acknowledged writes go when memory is full, whatever persistence.policy aof keeps; "
        "use noeviction for data that must stay, or persistence.policy none for a cache",
    ),
    (
        "cluster",
        {"engine": {"image": "redis:8.0"}},
        {"engine": {"image": "redis"}},
        "engine.image is redis, so its content can change under a running stack; name a version, for example redis:8.8",
    ),
    (
        "cluster",
        {"engine": {"image": f"redis@sha256:{DIGEST}"}},
        {"engine": {"image": "redis:latest"}},
        "engine.image is redis:latest, so its content can change under a running stack; name a version, for example redis:8.8",
    ),
    (
        "cluster",
        {"network": {"subnet": "10.214.0.0/24"}},
        {"network": {"subnet": "10.213.7.0/24"}},
        "network.subnet is 10.213.7.0/24 but stacks without a subnet of their own take theirs from 10.213.0.0/18; "
        "remove it to get a free one, or use another range",
    ),
    (
        "cluster",
        {"network": {"subnet": "172.18.0.0/24"}},
        {"network": {"subnet": "172.17.5.0/24"}},
        "network.subnet is 172.17.5.0/24 but Docker mostly uses that range for its default network; "
        "use another, for example 10.50.0.0/24",
    ),
    (
        "cluster",
        {"network": {"port_base": 29384}},
        {"network": {"port_base": 29000}},
        "network.port_base is 29000 but stacks without a port_base of their own take theirs from 13000 to 29383; "
        "remove it to get a free one, or use another range",
    ),
    (
        "cluster",
        {"network": {"port_base": 32512}},
        {"network": {"port_base": 32513}},
        "network.port_base is 32513 but Linux takes ports 32768 to 60999 for outgoing connections, so one can be taken when a "
        "node starts; use 29384 to 32512",
    ),
    (
        "cluster",
        {"network": {"publish": False}},
        {"network": {"publish": False, "port_base": 31000}},
        "network.port_base is 31000 but has no effect with network.publish false; remove it",
    ),
    (
        "standalone",
        {"parameters": {"no-appendfsync-on-rewrite": False}},
        {"parameters": {"no-appendfsync-on-rewrite": True}},
        "parameters.no-appendfsync-on-rewrite is true, so nothing reaches the disk while the file is rewritten; "
        "remove it to keep the promise of persistence.aof.fsync",
    ),
    (
        "standalone",
        {"parameters": {"aof-load-truncated": "yes"}},
        {"parameters": {"aof-load-truncated": "no"}},
        "parameters.aof-load-truncated is false, so a node whose machine lost power in the middle of a write does not start; "
        "remove it",
    ),
    (
        "cluster",
        {"parameters": {"repl-diskless-load": "disabled"}},
        {"parameters": {"repl-diskless-load": "swapdb"}},
        "parameters.repl-diskless-load is swapdb, so a replica may hold its old and its new data at once; "
        "make memory.copy_on_write_headroom 1.0 or more, or remove it",
    ),
    (
        "cluster",
        {"parameters": {"replica-ignore-maxmemory": True}},
        {"parameters": {"replica-ignore-maxmemory": False}},
        "parameters.replica-ignore-maxmemory is false, so replicas evict on their own and differ from their primary; remove it",
    ),
    (
        "cluster",
        {"parameters": {"enable-debug-command": "local"}},
        {"parameters": {"enable-debug-command": "yes"}},
        "parameters.enable-debug-command is true, so the admin user can stall or crash a server; use local, or remove it",
    ),
]


def _ids(cases: list[tuple[str, dict[str, Any], dict[str, Any], str]]) -> list[str]:
    return [f"{number}-{sentence.split(' ')[0].rstrip(',')}" for number, (_, _, _, sentence) in enumerate(cases)]


@pytest.mark.parametrize(("topology", "passes", "fails", "sentence"), REFUSED, ids=_ids(REFUSED))
def test_a_broken_rule_is_refused_with_one_sentence(
    topology: str, passes: dict[str, Any], fails: dict[str, Any], sentence: str
) -> None:
    assert problems(topology, fails) == [sentence]
    assert problems(topology, passes) == []


@pytest.mark.parametrize(("topology", "passes", "fails", "sentence"), DOUBTED, ids=_ids(DOUBTED))
def test_what_is_doubtful_gives_a_warning_and_is_not_refused(
    topology: str, passes: dict[str, Any], fails: dict[str, Any], sentence: str
) -> None:
    assert problems(topology, fails) == []
    assert sentence in warnings(topology, fails)
    assert sentence not in warnings(topology, passes)


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
@pytest.mark.parametrize("engine", ["redis", "valkey"])
def test_the_defaults_of_every_topology_pass_without_a_warning(topology: str, engine: str) -> None:
    findings = check(spec(topology, {"engine": {"name": engine}}), "shop")
    assert (findings.problems, findings.warnings) == ((), ())


@pytest.mark.parametrize("policy", ["none", "rdb", "aof", "both"])
@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_every_persistence_policy_is_possible_in_every_topology(topology: str, policy: str) -> None:
    assert problems(topology, {"persistence": {"policy": policy}}) == []


@pytest.mark.parametrize(("stack", "fine"), [("shop-2", True), ("Shop", False), ("a_b", False), ("x" * 41, False), ("-a", False)])
def test_the_name_of_a_stack_must_fit_into_container_names(stack: str, fine: bool) -> None:
    found = [str(problem) for problem in check(spec("cluster", {}), stack).problems]
    reason = "but becomes part of container and volume names; use up to 40 lower-case letters, digits and hyphens"
    assert found == ([] if fine else [f"stack is {stack} {reason}"])


def test_all_broken_rules_are_listed_at_once() -> None:
    found = problems(
        "sentinel", {"sentinel": {"quorum": 4}, "network": {"port_base": 65500}, **RDB, "restart": "immediate", "shards": 3}
    )
    assert [sentence.split(" ")[0] for sentence in found] == ["shards", "sentinel.quorum", "restart", "network.port_base"]


@pytest.mark.parametrize(("shards", "hosts", "seconds"), [(3, "", 5), (20, "", 5), (24, "", 7), (48, "", 28), (48, "abc", 10)])
def test_the_default_node_timeout_leaves_time_for_the_handshakes_of_the_bus(shards, hosts, seconds):
    machines = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate(hosts, start=1)}
    found = spec("cluster", {"shards": shards, "hosts": machines})
    assert found.cluster.node_timeout_seconds == seconds
    assert Spec.model_validate_json(found.model_dump_json()).cluster.node_timeout_seconds == seconds
