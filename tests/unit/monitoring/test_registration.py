"""What the monitoring container gets to know of a stack, and what its programs make of it."""

import json
from typing import Any

import pytest
from pydantic import ValidationError

from tests.unit.observations import inventory_of
from topologies.monitoring import stack_metrics
from topologies.monitoring.container_config import alertmanager_config
from topologies.monitoring.programs import receivers
from topologies.monitoring.registration import registration
from topologies.monitoring.roles import metrics
from topologies.plan.addresses import addressing
from topologies.spec.fields.monitoring import MonitoringSettings
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import AGENT_METRICS_PORT, AGENT_OCTET, DISK_OCTET

WEBHOOK = "https://hooks.example.com/s3cret"
EMAIL = {
    "to": "ops@example.com",
    "sender": "redis@example.com",
    "server": "smtp.example.com:587",
    "username": "ops",
    "password": "s3cret",
}
LABELS = {"stack": "shop", "node": "node-1", "shard": "1", "kind": "data"}


def registered(**settings: Any) -> dict[str, Any]:
    outputs = inventory_of("sentinel").model_dump(mode="json")
    found: dict[str, Any] = json.loads(registration(outputs, {"monitor": "s3cret"}, MonitoringSettings(**settings)))
    return found


def test_every_server_is_watched() -> None:
    assert [entry["labels"]["kind"] for entry in registered()["targets"]] == ["data"] * 3 + ["sentinel"] * 3


def test_alerts_go_to_the_receivers_of_their_stack() -> None:
    config = alertmanager_config(receivers({"shop": registered(webhook=WEBHOOK, email=EMAIL, heartbeat=WEBHOOK)}))
    routes = [(route["matchers"], route["receiver"], route.get("continue")) for route in config["route"]["routes"]]
    assert routes == [
        (['stack="shop"'], "shop/email", True),
        (['stack="shop"'], "shop", True),
        (['heartbeat="shop"'], "shop/heartbeat", None),
    ]
    assert config["receivers"][2]["webhook_configs"] == [{"url": WEBHOOK}]
    assert config["receivers"][1]["email_configs"][0]["auth_password"] == "s3cret"
    assert config["receivers"][1]["email_configs"][0]["send_resolved"]


def test_the_inventory_has_no_secret_of_a_receiver() -> None:
    addresses = dict.fromkeys(("webhook", "slack", "teams", "discord", "heartbeat"), WEBHOOK)
    others = {
        "email": EMAIL,
        "pagerduty": {"routing_key": "s3cret"},
        "telegram": {"bot_token": "1:s3cret", "chat_id": -5},
        "alertmanager": {"opsgenie_configs": [{"api_key": "s3cret"}]},
    }
    spec = Spec.model_validate({"topology": "standalone", "monitoring": addresses | others})
    assert "s3cret" not in json.dumps(spec.as_data()) + repr(spec)
    assert Spec.model_validate(spec.as_data()).monitoring


@pytest.mark.parametrize(
    "settings", [{"webhook": "hooks.example.com"}, {"email": {**EMAIL, "server": "smtp.example.com"}}, {"slack": "x"}]
)
def test_receivers_that_cannot_work_are_refused(settings: dict[str, Any]) -> None:
    with pytest.raises(ValidationError):
        MonitoringSettings.model_validate(settings)


def test_operations_are_series_of_their_stack() -> None:
    operation = {"stack": "shop", "operation": "drill crash-primary", "phase": 'say "hi"'}
    lines = list(stack_metrics.metrics({"shop": {"info": {"topology": "cluster"}}}, 5, 10, [operation, operation]))
    assert lines[0] == 'redis_stack_info{stack="shop",topology="cluster"} 1\n'
    assert lines[3:] == ['redis_operation{stack="shop",operation="drill crash-primary",phase="say \\"hi\\""} 1\n']


def test_the_disk_of_this_machine_is_not_that_of_a_stack_on_others() -> None:
    stacks = {name: {"info": {}, "elsewhere": name == "far"} for name in ("near", "far")}
    text = "".join(stack_metrics.metrics(stacks, 5, 10, []))
    assert 'redis_disk_free_bytes{stack="near"}' in text
    assert 'redis_disk_free_bytes{stack="far"}' not in text


def test_the_agent_of_a_stack_with_a_schedule_is_asked() -> None:
    outputs = inventory_of("cluster", backup={"schedule": "0 3 * * *"}).model_dump(mode="json")
    found = json.loads(registration(outputs, {"monitor": "s3cret"}, MonitoringSettings()))["backups"]
    assert found == [{"targets": [f"10.213.7.252:{AGENT_METRICS_PORT}"], "labels": {"stack": "shop"}}]
    assert registered()["backups"] == []


def test_nodes_and_agent_of_a_stack_on_several_hosts_are_asked_at_their_published_ports() -> None:
    hosts = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
    backup = {"schedule": "0 3 * * *"}
    outputs = inventory_of("cluster", tls="required", hosts=hosts, backup=backup).model_dump(mode="json")
    found = json.loads(registration(outputs, {"monitor": "s3cret"}, MonitoringSettings()))
    assert {target["targets"][0].partition("@10.0.0.")[2][:1] for target in found["targets"]} == {"1", "2", "3"}
    assert found["backups"][0]["targets"] == [f"127.0.0.1:{addressing(7).host_port(AGENT_OCTET)}"]
    port = addressing(7).host_port(DISK_OCTET)
    disks = {disk["labels"]["docker_host"]: disk["targets"] for disk in found["disks"]}
    assert disks == {name: [f"{host['address']}:{port}"] for name, host in hosts.items()}
    assert registered()["disks"] == []


def test_a_server_without_an_answer_is_down() -> None:
    assert "".join(metrics(LABELS, None)) == 'redis_node_up{stack="shop",node="node-1",shard="1",kind="data"} 0\n'


def test_a_replica_reports_its_link() -> None:
    lines = list(metrics(LABELS, ["slave", "10.0.0.1", 6379, "connect", -1]))
    assert any('role="replica"' in line for line in lines)
    assert any(line.startswith("redis_node_link_up") and line.endswith(" 0\n") for line in lines)
