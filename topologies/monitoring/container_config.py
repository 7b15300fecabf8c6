"""Configuration of the programs in the monitoring container, for all stacks together. Pure."""

from collections.abc import Sequence
from typing import Any

from topologies.monitoring import image
from topologies.monitoring.deliveries import TEST_LABEL
from topologies.monitoring.receivers import HEARTBEAT, Receiver

TEMPLATES = """\
{{ define "__alertmanagerURL" }}PAGE{{ end }}
{{ define "summaries" }}{{ range $number, $alert := . }}{{ if lt $number 10 }}- {{ $alert.Annotations.summary }}
{{ else if eq $number 10 }}- and more
{{ end }}{{ end }}{{ end }}
{{ define "command" }}{{ (index . 0).Annotations.command }}{{ end }}
{{ define "__text_alert_list" }}{{ with . }}{{ template "summaries" . }}First run: {{ template "command" . }}{{ end }}{{ end }}
{{ define "__text_alert_list_markdown" }}{{ with . }}{{ template "summaries" . }}
First run: `{{ template "command" . }}`{{ end }}{{ end }}
{{ define "title" }}[{{ .Status | toUpper }}] {{ .GroupLabels.alertname }} in stack {{ .GroupLabels.stack }}{{ end }}
{{ define "slack.default.title" }}{{ template "title" . }}{{ end }}
{{ define "discord.default.title" }}{{ template "title" . }}{{ end }}
{{ define "msteamsv2.default.title" }}{{ template "title" . }}{{ end }}
{{ define "pagerduty.default.description" }}{{ (index .Alerts 0).Annotations.summary }}{{ end }}
{{ define "slack.default.text" }}{{ template "__text_alert_list" (or .Alerts.Firing .Alerts) }}{{ end }}
""".replace("PAGE", image.PAGE_ADDRESS)
"""Chat messages say what happened and what to run, within their size limits. By default they list labels, or nothing."""


def through_exporter(nodes: str, exporter: str) -> dict[str, Any]:
    """Settings of a scrape job that asks redis_exporter for every node in the files `nodes`."""
    return {
        "metrics_path": "/scrape",
        "file_sd_configs": [{"files": [nodes]}],
        "relabel_configs": [
            {"source_labels": ["__address__"], "target_label": "__param_target"},
            {"source_labels": ["stack", "node"], "separator": "/", "target_label": "instance"},
            {"target_label": "__address__", "replacement": exporter},
        ],
    }


def helpers_job(name: str, targets: str) -> dict[str, Any]:
    """A scrape job for the helper containers in the files `targets`."""
    return {"job_name": name, "scrape_interval": "15s", "file_sd_configs": [{"files": [targets]}]}


def prometheus_config(stacks: str) -> dict[str, Any]:
    """Prometheus reads targets and rules from the folder `stacks`. It asks the exporter through the agent."""
    agent = f"{image.LOOPBACK}:{image.AGENT_PORT}"
    return {
        "global": {"scrape_interval": "15s", "evaluation_interval": "15s"},
        "rule_files": [f"{stacks}/*.rules.yml"],
        "alerting": {"alertmanagers": [{"static_configs": [{"targets": [f"{image.LOOPBACK}:{image.ALERTMANAGER_PORT}"]}]}]},
        "scrape_configs": [
            {"job_name": "redis", **through_exporter(f"{stacks}/*.nodes.json", agent)},
            *(helpers_job(name, f"{stacks}/*.{name}.json") for name in image.HELPER_JOBS),
            {
                "job_name": "roles",
                "scrape_interval": "1s",
                "scrape_timeout": "1s",
                "honor_labels": True,
                "static_configs": [{"targets": [agent]}],
            },
        ],
    }


def alertmanager_config(receivers: Sequence[Receiver], templates: Sequence[str] = ()) -> dict[str, Any]:
    """The alerts of a stack go to each of its receivers at once. `templates` are paths of files."""
    return {
        "route": {
            "receiver": "nobody",
            "group_by": ["stack", "alertname", TEST_LABEL],
            "group_wait": "0s",
            "group_interval": "10s",
            "routes": [_route(receiver) for receiver in receivers],
        },
        "receivers": [
            {"name": "nobody"},
            *({"name": receiver.full_name, receiver.kind: [receiver.settings]} for receiver in receivers),
        ],
        "templates": list(templates),
    }


def _route(receiver: Receiver) -> dict[str, Any]:
    if receiver.name == HEARTBEAT:
        # Repetitions wait for the next group interval, so this is one request a minute.
        return {"matchers": [f'{HEARTBEAT}="{receiver.stack}"'], "receiver": receiver.full_name, "repeat_interval": "50s"}
    return {"matchers": [f'stack="{receiver.stack}"'], "receiver": receiver.full_name, "continue": True}
