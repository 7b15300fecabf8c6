"""What a throwaway stack takes over from a spec, and how it is named."""

from typing import Any

import pytest

from topologies.spec.fields.stack import Spec
from topologies.spec.load import spec_from_data
from topologies.spec.stack_name import STACK_NAME
from topologies.stack.connection_variables import variables
from topologies.throwaway.isolation import copied_spec, isolated, without_connection
from topologies.throwaway.names import new_name

SOURCES: list[dict[str, Any]] = [
    {"topology": "standalone", "persistence": {"policy": "rdb"}},
    {"topology": "replication", "engine": {"name": "valkey", "version": "8.1"}},
    {"topology": "sentinel", "sentinel": {"down_after_seconds": 1}, "parameters": {"aof-timestamp-enabled": "yes"}},
    {"topology": "cluster", "shards": 4, "replicas": 2, "memory": {"maxmemory": "64mb"}, "replication": {"backlog": "4mb"},
     "change": {"surge": True},
     "backup": {"schedule": "0 3 * * *", "objectives": {"rpo_seconds": 60}}, "data": {"on_destroy": "keep"},
     "network": {"subnet": "10.50.0.0/24"}},
]  # fmt: skip


@pytest.mark.parametrize("source", SOURCES, ids=lambda source: str(source["topology"]))
def test_a_copy_has_the_same_shape_on_addresses_of_its_own_and_no_agent_or_kept_volumes(source) -> None:
    original = Spec.model_validate(source)
    made = spec_from_data(isolated(copied_spec(original.as_data())), "the copy", "copy")
    assert made.engine.model_dump() == original.engine.model_dump()
    for field in ("topology", "memory", "persistence", "parameters", "shard_count", "replica_count", "sentinel"):
        assert getattr(made, field) == getattr(original, field)
    assert (made.network.subnet, made.backup.schedule, made.data.on_destroy, made.change.surge) == (None, None, "delete", False)


@pytest.mark.parametrize("stack", ["shop", "a" * 40, "a" * 22 + "-" + "b" * 10])
def test_its_name_is_a_new_one_each_time_and_fits_whatever_the_name_of_the_source(stack: str) -> None:
    names = {new_name(stack, "rehearsal") for _ in range(10)}
    assert len(names) == 10
    assert all(STACK_NAME.fullmatch(name) for name in names)


def test_nothing_that_leads_to_a_real_stack_is_taken_over():
    production = {
        "topology": "cluster",
        "hosts": {"a": {"docker": "ssh://root@a.example", "address": "192.0.2.1"}},
        "backup": {"repository": "s3:example/backups", "schedule": "@daily"},
        "restore_from": {"stack": "shop"},
        "monitoring": {},
        "network": {"subnet": "10.50.0.0/24", "port_base": 7000, "address": "192.0.2.1", "announce": "redis.example"},
        "data": {"adopt_owner": "0123456789ab"},
        "tls": {"mode": "required", "ca": "/etc/pki/shop"},
    }
    assert isolated(production) == {"topology": "cluster", "tls": {"mode": "required"}, "data": {"on_destroy": "delete"}}


@pytest.mark.parametrize("addresses", [{"sentinels": [["a", 1]], "service": "main"}, {"nodes": [["a", 1]]}])
def test_a_command_inherits_no_variable_that_leads_to_another_stack(addresses):
    host = {"url": "redis://a:1", "read_url": "redis://a:2", **addresses}
    production = variables({"username": "app", "password": "s3cret", "network": "shop", "host": host}, "host")
    assert without_connection({**production, "REDIS_CA_FILE": "ca.crt", "REDIS_PREFIX": "shop"}) == {"REDIS_PREFIX": "shop"}
