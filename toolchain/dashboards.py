"""Makes the Grafana dashboards in topologies/monitoring/dashboards. Change the panels here, then run `make generate`."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

lazy from grafana_foundation_sdk.builders import dashboard, prometheus, stat, statetimeline, timeseries
lazy from grafana_foundation_sdk.cog.encoder import JSONEncoder
lazy from grafana_foundation_sdk.models.dashboard import (
    DashboardCursorSync,
    DataSourceRef,
    ValueMap,
    ValueMappingResult,
    VariableRefresh,
)

FOLDER = Path(__file__).parent.parent / "topologies" / "monitoring" / "dashboards"
OWN = 'stack="$stack"'
DATA = f'{OWN}, kind="data"'
STATES = {"0": ("no", "red"), "1": ("yes", "green")}
ROLES = {"1": ("replica", "blue"), "2": ("primary", "green")}


@dataclass(frozen=True)
class Panel:
    """A drawing of one or more queries, each with the text for its series. `states` name the values of a state timeline."""

    title: str
    queries: Mapping[str, str]
    unit: str = "short"
    kind: Literal["lines", "number", "states"] = "lines"
    width: int = 12
    states: Mapping[str, tuple[str, str]] | None = None


@dataclass(frozen=True)
class Dashboard:
    """`rows` have a title each. `phases`: the phases of drills are drawn over all panels."""

    title: str
    description: str
    rows: Mapping[str, tuple[Panel, ...]]
    seconds: str = "5s"
    since: str = "now-1h"
    has_stack: bool = True
    phases: bool = False


def roles_of(own: str) -> str:
    return f'2 * redis_node_role{{{own}, role="primary"}} or redis_node_role{{{own}, role="replica"}}'


def mean_time(own: str, by: str) -> str:
    total, count = (
        f"sum by ({by}) (rate({name}{{{own}}}[1m]))" for name in ("redis_commands_duration_seconds_total", "redis_commands_total")
    )
    return f"{total} / ({count} > 0)"


NODES = (
    Panel("Roles", {roles_of(OWN): "{{node}}"}, kind="states", width=24, states=ROLES),
    Panel("Answers", {f"redis_node_up{{{OWN}}}": "{{node}}"}, kind="states", width=24, states=STATES),
)
FIRING = f'max by (alertname) (ALERTS{{{OWN}, alertstate="firing"}})'
SHARE_OF_MEMORY = f"redis_memory_used_bytes{{{DATA}}} / (redis_memory_max_bytes{{{DATA}}} > 0)"
WRITTEN = f'rate(redis_node_offset_bytes{{{OWN}}}[5s]) and on (stack, node) redis_node_role{{{OWN}, role="primary"}}'
DASHBOARDS = {
    "redis-stacks": Dashboard(
        "Redis: all stacks",
        "Every stack that is monitored",
        {
            "Now": (
                Panel("Stacks", {"count(count by (stack) (redis_node_up))": ""}, kind="number", width=6),
                Panel("Nodes that do not answer", {"sum(redis_node_up == bool 0)": ""}, kind="number", width=6),
                Panel("Alerts", {'count(ALERTS{alertstate="firing"}) or vector(0)': ""}, kind="number", width=6),
                Panel("Clients", {'sum(redis_connected_clients{kind="data"})': ""}, kind="number", width=6),
            ),
            "By stack": (
                Panel("Commands", {'sum by (stack) (rate(redis_commands_processed_total{kind="data"}[1m]))': "{{stack}}"}, "ops"),
                Panel("Mean time of a command", {mean_time('kind="data"', "stack"): "{{stack}}"}, "s"),
                Panel(
                    "Memory in use",
                    {"sum by (stack) (redis_memory_used_bytes) / sum by (stack) (redis_memory_max_bytes > 0)": "{{stack}}"},
                    "percentunit",
                ),
                Panel("Age of the last backup", {"time() - redis_backup_last_success_seconds": "{{stack}}"}, "s"),
            ),
        },
        has_stack=False,
    ),
    "redis-stack": Dashboard(
        "Redis: one stack",
        "Topology, traffic, latency, memory, replication and persistence of a stack",
        {
            "Topology": NODES,
            "Traffic": (
                Panel("Commands", {f"rate(redis_commands_processed_total{{{DATA}}}[1m])": "{{node}}"}, "ops"),
                Panel("Clients", {f"redis_connected_clients{{{DATA}}}": "{{node}}"}),
                Panel(
                    "Network",
                    {
                        f"rate(redis_net_output_bytes_total{{{DATA}}}[1m])": "{{node}} sends",
                        f"-rate(redis_net_input_bytes_total{{{DATA}}}[1m])": "{{node}} receives",
                    },
                    "Bps",
                ),
                Panel(
                    "Reads of existing and of missing keys",
                    {
                        f"sum(rate(redis_keyspace_hits_total{{{DATA}}}[1m]))": "existing",
                        f"sum(rate(redis_keyspace_misses_total{{{DATA}}}[1m]))": "missing",
                    },
                    "ops",
                ),
            ),
            "Latency": (
                Panel("Mean time of a command", {mean_time(DATA, "node"): "{{node}}"}, "s"),
                Panel("Slowest commands, mean time", {f"topk(8, {mean_time(DATA, 'cmd')})": "{{cmd}}"}, "s"),
            ),
            "Memory": (
                Panel("Memory in use", {SHARE_OF_MEMORY: "{{node}}"}, "percentunit"),
                Panel("Memory of the process per byte in use", {f"redis_mem_fragmentation_ratio{{{DATA}}}": "{{node}}"}),
                Panel("Keys", {f"sum by (node) (redis_db_keys{{{DATA}}})": "{{node}}"}),
                Panel(
                    "Keys removed",
                    {
                        f"sum(rate(redis_expired_keys_total{{{DATA}}}[1m]))": "expired",
                        f"sum(rate(redis_evicted_keys_total{{{DATA}}}[1m]))": "evicted",
                    },
                    "ops",
                ),
            ),
            "Replication": (
                Panel("Silence of each replica", {f"redis_replica_lag_seconds{{{OWN}}}": "{{slave_ip}}"}, "s"),
                Panel(
                    "Behind the primary",
                    {
                        f"max by (stack, shard) (redis_node_offset_bytes{{{OWN}}}) - on (stack, shard) group_right "
                        f"redis_node_offset_bytes{{{OWN}}}": "{{node}}"
                    },
                    "bytes",
                ),
            ),
            "Persistence": (
                Panel("Changes since the last snapshot", {f"redis_rdb_changes_since_last_save{{{DATA}}}": "{{node}}"}),
                Panel("Size of the append-only file", {f"redis_aof_current_size_bytes{{{DATA}}}": "{{node}}"}, "bytes"),
                Panel("Age of the last backup", {f"time() - redis_backup_last_success_seconds{{{OWN}}}": "backup"}, "s"),
                Panel("Problems with backups", {f"redis_backup_problems{{{OWN}}}": "problems"}),
            ),
        },
    ),
    "redis-failover": Dashboard(
        "Redis: a failover",
        "Second by second: choose the time of a failure or drill. Phases of drills are drawn over all panels.",
        {
            "What happened": (
                *NODES,
                Panel("Alerts", {FIRING: "{{alertname}}"}, kind="states", width=24, states={"1": ("raised", "red")}),
            ),
            "What it meant": (
                Panel("Replication data written", {WRITTEN: "{{node}}"}, "Bps"),
                Panel("Clients", {f"redis_connected_clients{{{DATA}}}": "{{node}}"}),
            ),
        },
        seconds="1s",
        since="now-15m",
        phases=True,
    ),
}  # fmt: skip


def built(name: str, declared: Dashboard) -> dict[str, Any]:
    """A dashboard as Grafana imports it."""
    source = DataSourceRef(type_val="prometheus", uid="$datasource")
    made = (
        dashboard.Dashboard(declared.title).uid(name).description(declared.description).tags(["redis"]).readonly()
        .refresh(declared.seconds).time(declared.since, "now").tooltip(DashboardCursorSync.CROSSHAIR)
        .with_variable(dashboard.DatasourceVariable("datasource").label("Prometheus").type("prometheus"))
    )  # fmt: skip
    if declared.has_stack:
        stacks = dashboard.QueryVariable("stack").label("Stack").datasource(source).query("label_values(redis_node_up, stack)")
        made.with_variable(stacks.refresh(VariableRefresh.ON_TIME_RANGE_CHANGED))
    if declared.phases:
        made.annotation(dashboard.AnnotationQuery().name("Drills").datasource(source).enable(True).icon_color("orange"))
    for title, panels in declared.rows.items():
        made.with_row(dashboard.Row(title))
        for panel in panels:
            made.with_panel(_drawn(panel, declared.seconds).datasource(source))
    content: dict[str, Any] = _without_nulls(json.loads(JSONEncoder(sort_keys=True).encode(made.build())))
    if declared.phases:  # the library has no fields for annotations from Prometheus
        query = {"expr": f'redis_operation{{{OWN}, operation=~"drill .+"}}', "step": "1s"}
        content["annotations"]["list"][0] |= {**query, "titleFormat": "{{operation}}", "textFormat": "{{phase}}"}
    return content


def _without_nulls(value: Any) -> Any:
    """Grafana has defaults for fields that are missing, but none for null."""
    if isinstance(value, dict):
        return {name: _without_nulls(inner) for name, inner in value.items() if inner is not None}
    return [_without_nulls(inner) for inner in value] if isinstance(value, list) else value


def _drawn(panel: Panel, seconds: str) -> Any:
    kinds: dict[str, Any] = {"lines": timeseries.Panel, "number": stat.Panel, "states": statetimeline.Panel}
    drawn = kinds[panel.kind]().title(panel.title).unit(panel.unit).span(panel.width).height(4 if panel.kind == "number" else 8)
    drawn.interval(seconds)
    for letter, (query, legend) in zip("ABC", panel.queries.items(), strict=False):
        drawn.with_target(prometheus.Dataquery().ref_id(letter).expr(query).legend_format(legend))
    if panel.states:
        names = {value: ValueMappingResult(text=text, color=color) for value, (text, color) in panel.states.items()}
        drawn.mappings([ValueMap(options=names)])
    return drawn


def main() -> None:
    """Write all files."""
    FOLDER.mkdir(exist_ok=True)
    for name, declared in DASHBOARDS.items():
        (FOLDER / f"{name}.json").write_text(json.dumps(built(name, declared), indent=1) + "\n")


if __name__ == "__main__":
    main()
