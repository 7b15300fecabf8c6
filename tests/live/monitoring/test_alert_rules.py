"""promtool accepts the rules of every topology, and each alert fires in its case and in no other."""

import io
import tarfile
from collections.abc import Mapping
from typing import Any

import pytest
import yaml

from tests.live.docker_hosts import HOSTS
from tests.live.harness import build_image, engine
from tests.unit.observations import inventory_of
from topologies.errors import InvalidInput
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.monitoring.alerts import ALERTS, rules
from topologies.monitoring.image import IMAGE
from topologies.monitoring.problem_alerts import ALERTS_OF
from topologies.monitoring.prometheus import replica_lag
from topologies.monitoring.receiver_check import require_valid_receivers
from topologies.monitoring.receivers import receiver_block
from topologies.spec.fields.monitoring import MonitoringSettings

SECONDS = 600
PRIMARY = 'stack="shop", node="node-1-1", shard="1", kind="data"'
REPLICA = 'stack="shop", node="node-1-2", shard="1", kind="data"'
SENTINEL = 'stack="shop", node="sentinel-1", shard="0", kind="sentinel"'
DIAGNOSED = 'up{stack="shop", job="diagnosis"}'
AUTHORITY_NOTICE = 'redis_certificate_authority_notice_seconds{stack="shop"}'


def always(value: float) -> str:
    return f"{value}x{SECONDS}"


MIB = 1024**2
HEALTHY = {
    f"redis_node_up{{{PRIMARY}}}": always(1),
    f"redis_node_up{{{REPLICA}}}": always(1),
    f'redis_node_role{{{PRIMARY}, role="primary"}}': always(1),
    f'redis_node_role{{{REPLICA}, role="replica"}}': always(1),
    f"redis_node_link_up{{{REPLICA}}}": always(1),
    f'redis_replica_lag_seconds{{{PRIMARY}, slave_ip="10.213.7.58"}}': always(1),
    f"redis_aof_enabled{{{PRIMARY}}}": always(1),
    DIAGNOSED: always(1),
    f'up{{{SENTINEL}, job="redis"}}': always(1),
    f"redis_sentinel_master_ckquorum_status{{{SENTINEL}}}": always(1),
    f"redis_cluster_slots_assigned{{{PRIMARY}}}": always(16384),
    f'redis_errors_total{{{PRIMARY}, err="OOM"}}': always(7),
    f"redis_memory_used_bytes{{{PRIMARY}}}": always(100 * MIB),
    f"redis_memory_max_bytes{{{PRIMARY}}}": always(256 * MIB),
    f'redis_instance_info{{{PRIMARY}, role="master", maxmemory_policy="noeviction"}}': always(1),
    f"redis_rejected_connections_total{{{PRIMARY}}}": always(3),
    f"redis_connected_clients{{{PRIMARY}}}": always(700),
    f"redis_max_clients{{{PRIMARY}}}": always(1000),
    f"redis_loading_dump_file{{{PRIMARY}}}": always(0),
    f"redis_rdb_changes_since_last_save{{{PRIMARY}}}": "0+1x599",
    'redis_alert_delivery_failed{stack="shop", receiver="slack"}': always(0),
    f"redis_rdb_last_bgsave_status{{{PRIMARY}}}": always(1),
    f"redis_aof_last_write_status{{{PRIMARY}}}": always(1),
    f"redis_aof_last_bgrewrite_status{{{PRIMARY}}}": always(1),
    f"redis_client_output_buffer_limit_disconnections_total{{{PRIMARY}}}": always(2),
    f"redis_evicted_clients_total{{{PRIMARY}}}": always(2),
    f"redis_evicted_keys_total{{{PRIMARY}}}": always(2),
    'redis_disk_free_bytes{stack="shop"}': always(20_000 * MIB),
    'redis_backup_problems{stack="shop"}': always(0),
    AUTHORITY_NOTICE: always(90 * 86400),
    'up{stack="shop", job="backups"}': always(1),
    f"redis_certificate_expires_seconds{{{PRIMARY}}}": always(90 * 86400),
    f"redis_certificate_alarm_seconds{{{PRIMARY}}}": always(80 * 86400),
}
FAILED_OVER = {  # after 20 s the primary dies, after 28 s the replica replaces it
    f"redis_node_up{{{PRIMARY}}}": "1x19 0x580",
    f'redis_node_role{{{PRIMARY}, role="primary"}}': "1x19 stale",
    f'redis_node_role{{{REPLICA}, role="replica"}}': "1x27 stale",
    f'redis_node_role{{{REPLICA}, role="primary"}}': "_x28 1x571",
    f"redis_node_link_up{{{REPLICA}}}": "1x19 0x7 stale",
}
SWITCHED_OVER = {
    f'redis_node_role{{{PRIMARY}, role="primary"}}': "1x19 stale",
    f'redis_node_role{{{PRIMARY}, role="replica"}}': "_x20 1x579",
    f'redis_node_role{{{REPLICA}, role="replica"}}': "1x20 stale",  # the scrape falls between the two changes
    f'redis_node_role{{{REPLICA}, role="primary"}}': "_x21 1x578",
}
SLOWLY_SWITCHED_OVER = SWITCHED_OVER | {  # on a busy machine
    f'redis_node_role{{{REPLICA}, role="replica"}}': "1x22 stale",
    f'redis_node_role{{{REPLICA}, role="primary"}}': "_x23 1x576",
}
SWITCHED_OVER_TWICE = SWITCHED_OVER | {
    f'redis_node_role{{{PRIMARY}, role="primary"}}': "1x19 stale _x19 1x560",
    f'redis_node_role{{{PRIMARY}, role="replica"}}': "_x20 1x17 stale",
    f'redis_node_role{{{REPLICA}, role="replica"}}': "1x20 stale _x18 1x560",
    f'redis_node_role{{{REPLICA}, role="primary"}}': "_x23 1x14 stale",
}
SWITCHED_TO_UNREACHED = SWITCHED_OVER | {  # monitoring has no connection yet to a node that was just replaced
    f'redis_node_role{{{REPLICA}, role="replica"}}': "1x9 stale",
    f'redis_node_role{{{REPLICA}, role="primary"}}': "_x28 1x571",
}
CRASH_NOTICES = f'redis_commands_total{{{REPLICA}, cmd="config|help"}}'
SCRAPED_SWITCH = SWITCHED_OVER | {f"redis_uptime_in_seconds{{{REPLICA}}}": "900+1x599"}
FILLING = {f"redis_memory_used_bytes{{{PRIMARY}}}": f"{150 * MIB}+{MIB // 4}x200 {200 * MIB}x400"}
"""Memory use that grows by 0.25 MiB per second, and stops after 200 s."""
RESTORED = {
    f"redis_node_up{{{PRIMARY}}}": always(0),
    f'redis_node_role{{{PRIMARY}, role="primary"}}': "1x9 stale",
    'redis_operation{stack="shop", operation="restore", phase=""}': "1x400 stale",
}
LAG = f'redis_replica_lag_seconds{{{PRIMARY}, slave_ip="10.213.7.58"}}'
REJECTED = f'redis_commands_rejected_calls_total{{{PRIMARY}, cmd="hset"}}'
UNCOUNTED = {f'redis_errors_total{{{PRIMARY}, err="ERRORSTATS_DISABLED"}}': always(1), REJECTED: "0+3x599"}
FULL = {f"redis_memory_used_bytes{{{PRIMARY}}}": always(257 * MIB)}
NO_WRITE = {f"redis_rdb_changes_since_last_save{{{PRIMARY}}}": always(5)}
FULL_SYNCS = {f"redis_replica_resyncs_full{{{PRIMARY}}}": "1x30 2x30 3x30 4x30 5x470"}
FLAPPING = {f"redis_node_link_up{{{REPLICA}}}": "0x26 1x2 " * 20}
STANDBY_LAG = f"redis_node_standby_lag_seconds{{{REPLICA}}}"
STANDBY = {f'redis_node_role{{{PRIMARY}, role="primary"}}': "stale", STANDBY_LAG: always(1)}
HOST_A = 'stack="shop", docker_host="a"'
ON_HOST_A = {f'redis_node_up{{{PRIMARY}, docker_host="a"}}': always(1)}


def obstacle(cause: str, values: str = always(1)) -> dict[str, str]:
    return {f'redis_node_obstacle{{{PRIMARY}, cause="{cause}"}}': values}


def commands(name: str, values: str) -> dict[str, str]:
    return {f'redis_commands_total{{{PRIMARY}, cmd="{name}|help"}}': values}


def problem(kind: ProblemKind, values: str = always(1)) -> dict[str, str]:
    return {f'redis_stack_problem{{stack="shop", problem="{kind}", alert="{name}"}}': values for name in ALERTS_OF[kind]}


def operation(name: str, values: str) -> dict[str, str]:
    return {f'redis_operation{{stack="shop", operation="{name}", phase=""}}': values}


UPTIME = f"redis_uptime_in_seconds{{{PRIMARY}}}"
RESTARTED = {UPTIME: "900+1x19 0+1x579"}
RESTARTS = {f"redis_node_start_seconds{{{PRIMARY}}}": "1x29 30x29 60x29 90x29 91x479"}
CUT_OFF = FAILED_OVER | {f"redis_node_up{{{PRIMARY}}}": always(1), f'redis_node_role{{{PRIMARY}, role="primary"}}': "1x39 stale"}
UNSEEN = {  # full memory; no metrics from 100 to 300 s; then there is room
    f'up{{{PRIMARY}, job="redis"}}': always(1),
    UPTIME: "900+1x99 stale _x199 1200+1x299",
    f"redis_memory_used_bytes{{{PRIMARY}}}": f"{250 * MIB}x99 stale _x199 {100 * MIB}x299",
}
LOG_IS_OFF = {f"redis_aof_enabled{{{PRIMARY}}}": always(0)}
NO_QUORUM = {
    f'redis_sentinel_master_ckquorum_status{{{SENTINEL}, master_name="shop", message="2 usable"}}': "0x54 stale",
    f'redis_sentinel_master_ckquorum_status{{{SENTINEL}, master_name="shop", message="1 usable"}}': "_x55 0x544",
}
NO_SLOTS = {f"redis_cluster_slots_assigned{{{PRIMARY}}}": always(16000)}

CASES: tuple[tuple[str, Mapping[str, str], int, set[str]], ...] = (
    ("sentinel", {}, 599, set()),
    ("cluster", {}, 599, set()),
    ("sentinel", STANDBY, 599, set()),
    ("sentinel", STANDBY | {STANDBY_LAG: "0+1x599"}, 70, {"RedisStandbyLag"}),
    ("sentinel", STANDBY | {f"redis_node_link_up{{{REPLICA}}}": always(0)}, 50, {"RedisStandbyLag"}),
    ("cluster", RESTARTED, 60, set()),
    ("cluster", RESTARTED | commands("latency", "_x22 1x577"), 60, {"RedisNodeCrashed"}),
    ("cluster", RESTARTED | commands("latency", "_x22 1x577"), 450, set()),
    ("cluster", RESTARTS, 80, set()),
    ("cluster", RESTARTS, 120, {"RedisRestartLoop"}),
    ("cluster", RESTARTS | operation("up", "1x100 stale"), 200, set()),
    ("cluster", commands("command", "0+0.1x599"), 150, {"RedisKeptFiles"}),
    ("cluster", commands("command", "0x59 1x540"), 190, set()),  # a person has asked for help
    ("cluster", CUT_OFF, 60, {"RedisFailover"}),
    ("cluster", UNSEEN, 290, {"RedisMemoryAlmostFull"}),
    ("cluster", UNSEEN, 330, set()),
    ("cluster", NO_SLOTS | operation("up", always(1)), 200, set()),
    ("cluster", NO_SLOTS | operation("up", "_x100 1x499"), 200, {"RedisSlotsWithoutNode"}),
    ("cluster", SWITCHED_OVER, 23, set()),
    ("cluster", SWITCHED_OVER, 100, set()),
    ("cluster", SLOWLY_SWITCHED_OVER, 25, set()),
    ("cluster", SWITCHED_OVER_TWICE, 43, set()),
    ("cluster", SWITCHED_TO_UNREACHED, 30, set()),
    ("cluster", SCRAPED_SWITCH | {CRASH_NOTICES: "_x25 1x574"}, 30, {"RedisFailover"}),
    ("cluster", SCRAPED_SWITCH | {CRASH_NOTICES: "1x24 2x574"}, 30, {"RedisFailover"}),
    ("cluster", SCRAPED_SWITCH | {CRASH_NOTICES: always(1)}, 30, set()),  # of an earlier crash
    ("cluster", FAILED_OVER, 27, set()),
    ("cluster", FAILED_OVER, 30, {"RedisFailover"}),
    ("sentinel", FAILED_OVER, 31, {"RedisFailover"}),  # 8 s without a primary, and 9 s are allowed
    ("cluster", FAILED_OVER, 200, {"RedisFailover", "RedisNodeDown"}),
    ("cluster", FAILED_OVER, 590, {"RedisNodeDown"}),
    ("cluster", {f'redis_node_role{{{PRIMARY}, role="primary"}}': "1x9 stale"}, 60, {"RedisShardWithoutPrimary"}),
    ("cluster", {f"redis_node_link_up{{{REPLICA}}}": always(0)}, 100, {"RedisReplicaNotInSync"}),
    ("cluster", FULL_SYNCS | FLAPPING, 200, {"RedisFullSyncLoop"}),
    ("cluster", FULL_SYNCS, 200, set()),  # backups
    (
        "cluster",
        {LAG: always(30)},
        60,
        {"RedisReplicationLag"},
    ),
    ("sentinel", {f"redis_sentinel_master_ckquorum_status{{{SENTINEL}}}": always(0)}, 60, {"RedisSentinelsWithoutQuorum"}),
    ("cluster", {f"redis_cluster_slots_assigned{{{PRIMARY}}}": always(16000)}, 60, {"RedisSlotsWithoutNode"}),
    ("cluster", {f'redis_errors_total{{{PRIMARY}, err="OOM"}}': "0+3x599"}, 120, {"RedisWritesRefused"}),
    ("cluster", {f"redis_memory_used_bytes{{{PRIMARY}}}": always(250 * MIB)}, 60, {"RedisMemoryAlmostFull"}),
    ("cluster", {f"redis_memory_max_bytes{{{PRIMARY}}}": always(512 * MIB)}, 400, {"RedisNotAsDeclared"}),
    ("cluster", {f"redis_memory_max_bytes{{{PRIMARY}}}": always(0)}, 400, {"RedisNotAsDeclared"}),
    ("cluster", {f"redis_rejected_connections_total{{{PRIMARY}}}": "3x30 9x500"}, 60, {"RedisConnectionsRejected"}),
    ("cluster", {f"redis_aof_last_write_status{{{PRIMARY}}}": always(0)}, 60, {"RedisPersistenceFails"}),
    ("cluster", {f"redis_evicted_clients_total{{{PRIMARY}}}": "2x30 3x500"}, 60, {"RedisSlowConsumer"}),
    ("cluster", {f"redis_evicted_keys_total{{{PRIMARY}}}": "2x30 3x500"}, 60, {"RedisKeysEvicted"}),
    ("cluster", FILLING, 190, {"RedisMemoryFillsUp"}),
    ("cluster", FILLING, 290, set()),
    ("cluster", FILLING | {f"redis_mem_not_counted_for_eviction_bytes{{{PRIMARY}}}": f"0+{MIB // 4}x600"}, 190, set()),
    ("cluster", LOG_IS_OFF | {f"redis_aof_last_bgrewrite_status{{{PRIMARY}}}": always(0)}, 60, set()),
    ("sentinel", NO_QUORUM, 70, {"RedisSentinelsWithoutQuorum"}),
    ("cluster", {'redis_disk_free_bytes{stack="shop"}': always(1100 * MIB)}, 60, {"RedisDiskAlmostFull"}),
    ("cluster", {'redis_backup_problems{stack="shop"}': always(1)}, 100, {"RedisBackupProblem"}),
    ("cluster", {'up{stack="shop", job="backups"}': always(0)}, 100, {"RedisBackupProblem"}),
    ("sentinel", {f"redis_certificate_alarm_seconds{{{PRIMARY}}}": always(30)}, 60, {"RedisCertificateExpires"}),
    ("sentinel", {AUTHORITY_NOTICE: always(30)}, 60, {"RedisAuthorityEnds"}),
    ("cluster", UNCOUNTED | FULL, 120, {"RedisWritesRefused", "RedisMemoryAlmostFull"}),
    ("cluster", UNCOUNTED | NO_WRITE, 120, {"RedisWritesRefused"}),
    ("cluster", UNCOUNTED, 120, set()),  # redirections
    ("cluster", UNCOUNTED | NO_WRITE | {REJECTED: "0x59 1x540"}, 110, set()),  # a single one, on an idle server
    ("cluster", obstacle("script"), 30, {"RedisScriptBlocks"}),
    ("cluster", obstacle("login"), 60, {"RedisMonitoringLockedOut"}),
    ("cluster", obstacle("maxclients"), 30, {"RedisConnectionsRejected"}),
    ("cluster", obstacle("maxclients", "_x27 1x3 stale"), 30, set()),  # Docker's proxy, while a server starts
    ("cluster", {f"redis_loading_dump_file{{{PRIMARY}}}": always(1)}, 60, {"RedisPrimaryLoading"}),
    ("cluster", {f"redis_cluster_connections{{{PRIMARY}}}": always(120)}, 60, {"RedisConnectionsAlmostFull"}),
    ("sentinel", {f"redis_connected_clients{{{PRIMARY}}}": always(810)}, 60, {"RedisConnectionsAlmostFull"}),
    ("sentinel", {f"redis_connected_clients{{{PRIMARY}}}": always(950)}, 60, {"RedisConnectionsAlmostFull", "RedisEndpointFull"}),
    ("sentinel", {f"redis_certificate_expires_seconds{{{PRIMARY}}}": always(30)}, 60, {"RedisCertificateExpired"}),
    ("sentinel", {f"redis_disk_free_bytes{{{HOST_A}}}": always(900 * MIB)}, 60, {"RedisDiskAlmostFull"}),
    ("sentinel", ON_HOST_A | {f'up{{{HOST_A}, job="disks"}}': always(0)}, 100, {"RedisMetricsMissing"}),
    ("cluster", {f'up{{{PRIMARY}, job="redis"}}': always(0)}, 100, {"RedisMetricsMissing"}),
    ("cluster", {f"redis_node_up{{{node}}}": "1x9 stale" for node in (PRIMARY, REPLICA)}, 100, {"RedisMetricsMissing"}),
    ("cluster", {'redis_alert_delivery_failed{stack="shop", receiver="slack"}': always(1)}, 60, {"RedisAlertsUndelivered"}),
    ("sentinel", {'redis_endpoint_up{stack="shop", node="endpoint", kind="endpoint"}': always(0)}, 60, {"RedisEndpointDown"}),
    ("cluster", problem(ProblemKind.PAUSED), 200, {"RedisWritesPaused"}),
    ("cluster", problem(ProblemKind.PAUSED, "_x14 1x30 stale"), 65, set()),  # a switchover
    ("cluster", problem(ProblemKind.SLOTS_CLAIMED_TWICE), 200, {"RedisSplitBrain"}),
    ("cluster", problem(ProblemKind.OPEN_SLOTS), 200, {"RedisStackProblem"}),
    ("cluster", problem(ProblemKind.OPEN_SLOTS) | operation("reshard", always(1)), 200, set()),
    ("cluster", problem(ProblemKind.MEMORY_FULL), 200, {"RedisStackProblem"}),  # its own rule sees nothing
    ("cluster", problem(ProblemKind.MEMORY_FULL) | FULL, 200, {"RedisMemoryAlmostFull"}),
    ("cluster", problem(ProblemKind.OPEN_SLOTS) | FULL, 200, {"RedisStackProblem", "RedisMemoryAlmostFull"}),
    ("cluster", problem(ProblemKind.PAUSED, "1x99 stale"), 200, set()),
    (
        "cluster",
        problem(ProblemKind.PAUSED, "1x99 stale") | {DIAGNOSED: "1x99 0x500"},
        200,
        {"RedisWritesPaused", "RedisMetricsMissing"},
    ),
    ("cluster", FULL | {f"redis_mem_not_counted_for_eviction_bytes{{{PRIMARY}}}": always(150 * MIB)}, 60, set()),
    ("cluster", commands("client", "0+0.1x599"), 120, {"RedisDataFilesMissing"}),
    ("cluster", commands("acl", "0+0.1x599"), 120, {"RedisRestoreUnfinished"}),
    ("cluster", commands("acl", "0+0.1x599") | operation("restore", always(1)), 120, set()),
    ("cluster", commands("client", "0x59 1x540"), 130, set()),
    ("cluster", {f"redis_aof_enabled{{{PRIMARY}}}": always(0)}, 200, {"RedisNotAsDeclared"}),
    ("sentinel", {f"redis_sentinel_master_ckquorum_status{{{SENTINEL}}}": "1x9 stale"}, 70, {"RedisSentinelsWithoutQuorum"}),
    ("sentinel", STANDBY | {f"redis_sentinel_master_ckquorum_status{{{SENTINEL}}}": "stale"}, 70, set()),
    ("sentinel", RESTARTED | {f"redis_node_started_after_crash{{{PRIMARY}}}": "_x22 1x577"}, 60, {"RedisNodeCrashed"}),
    ("cluster", RESTORED, 300, set()),
    ("cluster", RESTORED, 590, {"RedisNodeDown", "RedisShardWithoutPrimary"}),
    ("sentinel", {f'redis_node_up{{{PRIMARY}, docker_host="a"}}': always(0)}, 100, {"RedisNodeDown", "RedisHostDown"}),
    ("cluster", {f"redis_client_output_buffer_limit_disconnections_total{{{PRIMARY}}}": "2x30 3x500"}, 60, {"RedisSlowConsumer"}),
)


def case(changes: Mapping[str, str], at: int, expected: set[str]) -> dict[str, Any]:
    """One case in the format of promtool: exactly these alerts fire."""
    return {
        "interval": "1s",
        "input_series": [{"series": name, "values": values} for name, values in {**HEALTHY, **changes}.items()],
        "promql_expr_test": [
            {
                "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
                "eval_time": f"{at}s",
                "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in sorted(expected)],
            }
        ],
    }


def promtool(files: Mapping[str, str], command: str) -> str:
    """Run promtool in a container with `files`; raises docker's ContainerError when it finds a problem."""
    build_image("monitoring")
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, text in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(text.encode())
            archive.addfile(entry, io.BytesIO(text.encode()))
    container = engine().containers.create(IMAGE, ["sh", "-c", f"cd /tmp && {command}"], network_mode="none")
    try:
        container.put_archive("/tmp", packed.getvalue())  # noqa: S108 - inside the container
        container.start()
        code = container.wait(timeout=180)["StatusCode"]
        output = container.logs().decode()
    finally:
        container.remove(force=True)
    assert code == 0, output
    return output


def test_rules_are_valid() -> None:
    topologies = ("standalone", "replication", "sentinel", "cluster")
    files = {f"{topology}.yml": yaml.safe_dump(rules(inventory_of(topology))) for topology in topologies}
    promtool(files, "promtool check rules --lint-fatal *.yml")


def interval_of(changes: Mapping[str, str]) -> str:
    """promtool evaluates all groups at one interval. Only changes of roles are judged every second, and that is slow."""
    return "1s" if any(name.startswith("redis_node_role") for name in changes) else "5s"


@pytest.mark.parametrize("interval", ["1s", "5s"])
@pytest.mark.parametrize("topology", ["sentinel", "cluster"])
def test_each_alert_fires_in_its_case_only(topology: str, interval: str) -> None:
    chosen = [found for kind, *found in CASES if kind == topology]
    tests = [case(changes, at, expected) for changes, at, expected in chosen if interval_of(changes) == interval]
    plan = {"rule_files": ["rules.yml"], "evaluation_interval": interval, "tests": tests}
    hosts = HOSTS if topology == "sentinel" else {}
    endpoint = {} if topology == "sentinel" else None
    inventory = inventory_of(topology, backup={"schedule": "0 3 * * *"}, tls="required", hosts=hosts, endpoint=endpoint)
    files = {"rules.yml": yaml.safe_dump(rules(inventory)), "tests.yml": yaml.safe_dump(plan)}
    promtool(files, "promtool test rules tests.yml")


def test_another_prometheus_derives_the_lag_from_the_exporters_offsets() -> None:
    acknowledged = f'redis_connected_slave_offset_bytes{{{PRIMARY}, slave_ip="10.213.7.58"}}'
    labels = '{stack="shop", shard="1", node="node-1-1", slave_ip="10.213.7.58"}'
    lags = {("100+10x120", "95+10x120"): 0, ("100+10x120", "100+10x59 700x60"): 30, ("9000x69 100x50", "9000x69 100x50"): 0}
    tests = [
        {
            "interval": "5s",
            "input_series": [
                {"series": f"redis_master_repl_offset{{{PRIMARY}}}", "values": own},
                {"series": acknowledged, "values": replica},
            ],
            "promql_expr_test": [
                {"expr": replica_lag('stack="shop"'), "eval_time": "355s", "exp_samples": [{"labels": labels, "value": lag}]}
            ],
        }
        for (own, replica), lag in lags.items()
    ]
    promtool({"tests.yml": yaml.safe_dump({"evaluation_interval": "5s", "tests": tests})}, "promtool test rules tests.yml")


def test_alertmanager_accepts_the_receivers() -> None:
    email = {"to": "ops@example.com", "sender": "redis@example.com", "server": "smtp.example.com:587", "username": "ops"}
    settings = MonitoringSettings.model_validate({"webhook": "https://example.com/x", "email": {**email, "password": "s3cret"}})
    build_image("monitoring")
    require_valid_receivers("shop", receiver_block(settings), "https://example.com/heartbeat")


@pytest.mark.parametrize(
    ("block", "reason"),
    [
        ({"slak_configs": [{}]}, "field slak_configs not found"),
        ({"webhook_configs": [{"url": "s3cret/x"}]}, "unsupported scheme"),
        ({"webhook_configs": [{"url": "https://example.com", "http_config": {"tls_config": {"ca": "x"}}}]}, "CA cert"),
    ],
)
def test_receivers_with_which_alertmanager_would_not_start_are_refused(block: dict[str, Any], reason: str) -> None:
    build_image("monitoring")
    with pytest.raises(InvalidInput, match=reason) as refusal:
        require_valid_receivers("shop", block)
    assert "s3cret" not in str(refusal.value)


def test_every_alert_has_a_case() -> None:
    assert {name for *_, expected in CASES for name in expected} == {alert.name for alert in ALERTS}
