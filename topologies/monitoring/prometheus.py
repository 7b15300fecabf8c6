"""Configuration of Prometheus for people who run their own: files that `redis-topologies metrics-config` writes. Pure."""

import json
from collections.abc import Mapping
from typing import Any

import yaml

from topologies.health.obstacles import SIGNS
from topologies.monitoring.alerts import rules
from topologies.monitoring.container_config import helpers_job, through_exporter
from topologies.monitoring.targets import backup_targets, exporter_address, scrape_targets
from topologies.paths import PACKAGE
from topologies.spec.checks.standby import can_be_site
from topologies.spec.ports_and_subnets import DATA_PORT
from topologies.stack.inventory import Access, Inventory

EXPORTER = "127.0.0.1:9121"
PASSWORDS = "exporter-passwords.json"
SCRAPE_SECONDS = 5
DASHBOARDS = PACKAGE / "monitoring" / "dashboards"
"""For Grafana; toolchain/dashboards.py makes them."""


def exporter_passwords(access: Access) -> dict[str, str]:
    """What redis_exporter reads with -redis.password-file: the password of each address."""
    password = access.credentials.password("monitor")
    return {exporter_address(access.inventory, node): password for node in access.inventory.nodes}


def roles_from_exporter(inventory: Inventory) -> dict[str, Any]:
    """Rules that derive the roles from redis_exporter, where our own agent does not ask for them."""
    own = f'stack="{inventory.stack}"'

    def role(name: str, reported: str) -> dict[str, Any]:
        found = f'redis_instance_info{{{own}, kind="data", role="{reported}"}}'
        return {
            "record": "redis_node_role",
            "expr": f"group by (stack, shard, node, kind) ({found})",
            "labels": {"role": name},
        }

    def obstacle(sign: str, cause: str) -> dict[str, Any]:
        found = f'redis_exporter_last_scrape_error{{{own}, err=~".*{sign}.*"}}'
        return {"record": "redis_node_obstacle", "expr": f"group by (stack, shard, node) ({found})", "labels": {"cause": cause}}

    # The exporter lacks the mark of a standby, so the port of the followed node tells. See topologies/node/standby.sh.
    standby_lag = (
        f"max by (stack, shard, node) (redis_slave_priority{{{own}}} - 1 >= 0 or redis_slave_priority{{{own}}} + Inf) "
        f'and on (stack, node) redis_master_link_up{{{own}, master_port!~"1|{DATA_PORT + 1}"}}'
    )
    return {
        "name": f"{inventory.stack}-exporter",
        "interval": "1s",
        "rules": [
            {"record": "redis_node_up", "expr": f"redis_up{{{own}}}"},
            role("primary", "master"),
            role("replica", "slave"),
            {"record": "redis_node_offset_bytes", "expr": f'redis_master_repl_offset{{{own}, kind="data"}}'},
            {"record": "redis_node_link_up", "expr": f"max by (stack, shard, node) (redis_master_link_up{{{own}}})"},
            *(obstacle(sign, cause.value) for sign, cause in SIGNS.items()),
            *([{"record": "redis_node_standby_lag_seconds", "expr": standby_lag}] if can_be_site(inventory.declared) else []),
        ],
    }


def own_prometheus(access: Access, exporter: str = EXPORTER) -> dict[str, str]:
    """All files by name. The passwords are secret."""
    inventory = access.inventory
    config = {
        "global": {"evaluation_interval": "15s"},
        "rule_files": ["rules.yml"],
        "scrape_configs": [
            {"job_name": "redis", "scrape_interval": f"{SCRAPE_SECONDS}s", **through_exporter("nodes.json", exporter)},
            helpers_job("backups", "backups.json"),
        ],
    }
    groups = [roles_from_exporter(inventory), *rules(inventory, with_agent=False)["groups"]]
    return {
        "prometheus.yml": as_yaml(config),
        "nodes.json": json.dumps(scrape_targets(inventory), indent=2) + "\n",
        "backups.json": json.dumps(backup_targets(inventory), indent=2) + "\n",
        "rules.yml": as_yaml({"groups": groups}),
        PASSWORDS: json.dumps(exporter_passwords(access), indent=2) + "\n",
        **{f"{DASHBOARDS.name}/{file.name}": file.read_text() for file in sorted(DASHBOARDS.glob("*.json"))},
    }


def as_yaml(data: Mapping[str, Any]) -> str:
    return yaml.safe_dump(dict(data), sort_keys=False, width=200)
