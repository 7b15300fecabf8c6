"""A plan for the terminal, and as JSON."""

from collections.abc import Iterable
from typing import Any

from rich.columns import Columns
from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.panel import Panel
from rich.table import Table
from rich.text import Text

from topologies.plan.endpoints import planned_endpoints
from topologies.plan.guarantees import guarantees
from topologies.plan.host_losses import host_losses
from topologies.plan.nodes import Plan, PlannedNode
from topologies.plan.objectives_view import objectives_data, objectives_view
from topologies.plan.shape import shape
from topologies.security.acl_rules import who_can_connect
from topologies.spec.problems import SpecFindings
from topologies.util.byte_sizes import format_bytes

SLOTS = 16384
NARROW_TABLE_WIDTH = 78
"""Width of the table of nodes without volumes, at the longest names of a stack of few shards."""
STYLES = {"primary": "bold green", "replica": "cyan", "sentinel": "magenta"}
_RESTARTS = {
    "immediate": "a node that died comes back at once",
    "after-failover": "a node that died comes back as a replica, after the failover",
    "never": "a node that died stays down until the next `up`",
}
MARKS = {"primary": "●", "replica": "○", "sentinel": "◇"}


def plan_data(plan: Plan, findings: SpecFindings) -> dict[str, Any]:
    """The plan as plain data."""
    return {
        "valid": True,
        "stack": plan.stack,
        "topology": plan.spec.topology,
        "image": plan.image,
        "user": plan.user,
        "network": {"name": plan.network, "subnet": plan.subnet, "gateway": plan.gateway},
        "volumes": [plan.config_volume, *(node.volume for node in plan.nodes)],
        "nodes": [
            {
                "name": node.name,
                "role": node.role,
                "shard": node.shard,
                "container": node.container,
                "volume": node.volume,
                "docker_host": node.docker_host,
                "address": node.announced_address,
                "port": node.port,
                "bus_port": node.bus_port,
                "host": node.host,
                "host_port": node.host_port,
                "memory_limit_bytes": node.memory_limit_bytes,
                "restart": node.restart,
            }
            for node in plan.nodes
        ],
        **({"endpoints": [entry.model_dump() for entry in planned_endpoints(plan)]} if plan.spec.endpoint else {}),
        "host_losses": [
            {
                "kind": loss.kind,
                "name": loss.name,
                "nodes": [node.name for node in loss.nodes],
                "is_survived": loss.is_survived,
                "consequence": loss.consequence,
            }
            for loss in host_losses(plan)
        ],
        "memory_total_bytes": plan.memory_total_bytes,
        "promises": guarantees(plan.spec).as_data(),
        "objectives": objectives_data(plan.spec),
        "problems": [],
        "notes": list(findings.notes),
        "warnings": [warning.as_data() for warning in findings.warnings],
    }


def plan_view(
    plan: Plan, findings: SpecFindings, width: int, machine_memory_bytes: int | None = None, is_version_assumed: bool = False
) -> RenderableType:
    """The plan for the terminal: a picture, nodes, memory, guarantees, objectives and warnings.

    The table leaves out volumes, whose names follow from those of the nodes, when the terminal is narrower than `width`.
    """
    with_volumes = width >= NARROW_TABLE_WIDTH + max(len(node.volume) for node in plan.nodes)
    return Group(
        _headline(plan, is_version_assumed),
        Padding(_picture(plan), (1, 0)),
        *((_hosts(plan), Text()) if plan.spec.hosts else ()),
        _nodes(plan, with_volumes),
        Text(),
        _facts(plan, with_volumes, machine_memory_bytes),
        Text(),
        objectives_view(plan.spec),
        *_warnings(findings),
    )


def _headline(plan: Plan, is_version_assumed: bool) -> Text:
    summary = shape(plan.spec, f"image {plan.image}" if is_version_assumed else "")
    return Text.assemble("Stack ", (plan.stack, "bold"), f", topology {plan.spec.topology}: {summary}")


def _node_line(node: PlannedNode, lead: str = "") -> Text:
    style = STYLES[node.role]
    return Text.assemble((lead, "dim"), (f"{MARKS[node.role]} {node.name}", style), justify="left", no_wrap=True)


def _shard(nodes: list[PlannedNode], title: str | None) -> Panel:
    """A primary and, below it, the replicas that follow it."""
    primary, *replicas = sorted(nodes, key=lambda node: node.member)
    lines = [_node_line(primary)]
    for replica in replicas:
        lines.append(_node_line(replica, "└─▶ " if replica is replicas[-1] else "├─▶ "))
    return Panel(Group(*lines), title=title, border_style="dim", expand=False, padding=(0, 1))


def _picture(plan: Plan) -> RenderableType:
    shards = sorted({node.shard for node in plan.data_nodes})
    if plan.spec.topology == "cluster":
        return Columns(
            [_shard([n for n in plan.data_nodes if n.shard == shard], f"shard {shard}") for shard in shards],
            padding=(0, 1),
        )
    middle = _shard(list(plan.data_nodes), plan.spec.sentinel.service if plan.sentinels else None)
    if not plan.sentinels:
        return middle
    return _watched(plan, middle)


def _watched(plan: Plan, middle: Panel) -> RenderableType:
    """Sentinels around the nodes that they watch: the first above, the others left and right in turn."""
    first, *others = plan.sentinels
    left, right = others[0::2], others[1::2]
    picture = Table.grid(padding=(0, 1))
    picture.add_column(vertical="middle", justify="right")
    picture.add_column(justify="center")
    picture.add_column(vertical="middle")
    picture.add_row("", _node_line(first), "")
    picture.add_row(_stack(left, "", " ─"), middle, _stack(right, "─ ", ""))
    return picture


def _stack(nodes: Iterable[PlannedNode], before: str, after: str) -> Text:
    return Text("\n").join(Text.assemble((before, "dim"), _node_line(node), (after, "dim")) for node in nodes)


def _hosts(plan: Plan) -> Table:
    """Which nodes are on which host, and what the loss of each host or zone would cost."""
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style="dim")
    for title in ("host", "zone", "nodes", "if it is lost"):
        table.add_column(title)
    for loss in host_losses(plan):
        is_host = loss.kind == "host"
        nodes = [_node_line(node) for node in sorted(loss.nodes, key=lambda one: (one.is_sentinel, one.member, one.shard))]
        table.add_row(
            loss.name if is_host else "",
            (plan.spec.hosts[loss.name].zone or "") if is_host else loss.name,
            Text("  ").join(nodes) if is_host else Text(f"all {len(nodes)}", "dim"),
            Text(loss.consequence, "" if loss.is_survived else "bold yellow"),
        )
    return table


def _nodes(plan: Plan, with_volumes: bool) -> Table:
    table = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style="dim")
    cluster = plan.spec.topology == "cluster"
    titles = [
        "node",
        "role",
        *(["shard"] if cluster else []),
        "address",
        "published",
        *(["volume"] if with_volumes else []),
        "memory",
    ]
    for title in titles:
        table.add_column(title, justify="right" if title in ("shard", "memory") else "left", no_wrap=True)
    for node in sorted(plan.nodes, key=lambda n: (n.is_sentinel, n.shard, n.member)):
        table.add_row(
            node.name,
            Text(node.role, STYLES[node.role]),
            *([str(node.shard)] if cluster else []),
            f"{node.announced_address}:{node.port}",
            f"{node.host}:{', '.join(map(str, node.published.values()))}" if node.published else "no",
            *([node.volume] if with_volumes else []),
            format_bytes(node.memory_limit_bytes),
        )
    return table


def _facts(plan: Plan, with_volumes: bool, machine_memory_bytes: int | None) -> Table:
    spec, guaranteed = plan.spec, guarantees(plan.spec)
    machine = f"; this machine has {format_bytes(machine_memory_bytes)}" if machine_memory_bytes and not spec.hosts else ""
    policy = spec.persistence.policy + (f", fsync {spec.persistence.aof.fsync}" if spec.uses_aof else "")
    default = spec.network.subnet is None and spec.network.port_base is None
    free = " (or the next free one)" if default else ""
    rows = {
        "image": f"{plan.image}, server runs as {plan.user}",
        "network": f"{plan.network}, {plan.subnet}{free}",
        "memory": f"at most {format_bytes(plan.memory_total_bytes)} in all{machine}",
        "persistence": f"{policy}; on destroy volumes are {'kept' if spec.data.on_destroy == 'keep' else 'deleted'}",
        "restart": _RESTARTS[spec.restart_policy],
        "login": who_can_connect(spec),
    }
    if spec.data.folder:
        rows["data folder"] = spec.data.folder
    if not with_volumes:
        rows["volumes"] = plan.nodes[0].volume.replace(plan.nodes[0].name, "<node>")
    if spec.topology == "cluster":
        rows["slots"] = f"{SLOTS}, about {SLOTS // spec.shard_count} for each shard"
    if plan.file_server_port:
        rows["point in time"] = f"port {plan.file_server_port} of each host is published for the backup agent"
    for entry in planned_endpoints(plan):
        rows[entry.name] = "HAProxy; writes at {}:{}, reads at {}:{}".format(*entry.reach("write"), *entry.reach("read"))
        rows[entry.name] += f", health check at http://{entry.host}:{entry.check_port}/write" if entry.check_port else ""
    if plan.sentinels:
        rows["quorum"] = f"{spec.sentinel.quorum} of {spec.sentinel_count} sentinels agree that the primary is down"
    rows |= {
        "a server is killed": guaranteed.server_killed,
        "the machine loses power": guaranteed.machine_loses_power,
        "a primary is isolated": guaranteed.primary_cut_off,
        "availability": guaranteed.writes_stop,
    }
    table = Table.grid(padding=(0, 2))
    table.add_column(style="dim", no_wrap=True)
    table.add_column()
    for name, value in rows.items():
        table.add_row(name, value)
    return table


def _warnings(findings: SpecFindings) -> Iterable[Text]:
    if findings.warnings or findings.notes:
        yield Text()
    for note in findings.notes:
        yield Text.assemble(("note: ", "bold"), note)
    for warning in findings.warnings:
        yield Text.assemble(("warning: ", "bold yellow"), warning.located)
