"""What people with their own Prometheus get."""

import json
from typing import Any

import yaml

from tests.unit.observations import inventory_of
from topologies.monitoring.alerts import outage_seconds, rules
from topologies.monitoring.prometheus import PASSWORDS, own_prometheus
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Access, Credentials


def files() -> dict[str, str]:
    access = Access(inventory=inventory_of("sentinel"), credentials=Credentials.of({"monitor": "s3cret"}))
    return own_prometheus(access, "10.0.0.1:9121")


def test_every_node_is_a_target_and_has_its_password() -> None:
    targets = [target for entry in json.loads(files()["nodes.json"]) for target in entry["targets"]]
    assert len(targets) == 6
    assert json.loads(files()[PASSWORDS]) == dict.fromkeys(targets, "s3cret")


def test_the_password_is_in_one_file_only() -> None:
    assert [name for name, text in files().items() if "s3cret" in text] == [PASSWORDS]


def test_the_exporter_is_asked_for_the_nodes() -> None:
    job, _ = yaml.safe_load(files()["prometheus.yml"])["scrape_configs"]
    assert job["relabel_configs"][-1] == {"target_label": "__address__", "replacement": "10.0.0.1:9121"}


def test_a_shard_may_be_without_a_primary_for_as_long_as_declared() -> None:
    assert outage_seconds(Spec.model_validate({"topology": "cluster", "objectives": {"unavailable": {"crash": 3.5}}})) == 4
    assert outage_seconds(Spec.model_validate({"topology": "cluster"})) < 20
    assert outage_seconds(Spec.model_validate({"topology": "standalone"})) == 60


def alerts(**fields: Any) -> set[str | None]:
    return {rule.get("alert") for group in rules(inventory_of("cluster", **fields))["groups"] for rule in group["rules"]}


def test_a_cache_may_be_full() -> None:
    names = alerts(memory={"eviction": "allkeys-lru"})
    assert "RedisMemoryAlmostFull" not in names
    assert "RedisNotAsDeclared" in names


def test_disks_of_other_machines_are_watched_too() -> None:
    hosts = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", 1)}
    assert "RedisDiskAlmostFull" in alerts()
    assert "RedisDiskAlmostFull" in alerts(tls="required", hosts=hosts)
