"""A backup into another number of shards: the spec of the new stack, and what is refused before anything is touched."""

from typing import Any

import pytest

from tests.unit.backup.test_backup_parts import inventory, manifest, record
from tests.unit.projects import checkout
from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore import new_target as module
from topologies.backup.restore.new_target import bring_up, empty_spec, require_shards, spec_of
from topologies.backup.stack_backups import StackBackups
from topologies.errors import CheckFailed, InvalidInput, UsageError
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.fields.stack import Spec
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack

SMALL: dict[str, Any] = {"memory": {"maxmemory": "64mb"}, "replication": {"backlog": "4mb"}}
BACKUPS = StackBackups("shop", BackupSettings(repository="/srv/backups"))


def backup(topology: str = "cluster", **fields: Any) -> Manifest:
    spec = Spec.model_validate({"topology": topology, "backup": {"schedule": "0 3 * * *"}, **fields}).as_data()
    return manifest(tuple(record(number) for number in (1, 2, 3)), topology=topology, spec=spec)


def test_the_copy_is_as_its_source_but_for_the_shards_and_is_born_from_the_backup() -> None:
    source = backup(shards=3, **SMALL, network={"port_base": 20000})
    made = spec_of(source, BACKUPS, 5, "copy")
    assert made == {
        "topology": "cluster", "shards": 5, "replication": {"backlog": 4 * 1024**2},
        "memory": {"maxmemory": 64 * 1024**2, "fragmentation_headroom": 0},
        "restore_from": {"stack": "shop", "backup": source.id, "repository": "/srv/backups"},
    }  # fmt: skip


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel"])
def test_any_topology_becomes_a_cluster(topology: str) -> None:
    made = Spec.model_validate(spec_of(backup(topology), BACKUPS, 3, "copy"))
    assert (made.topology, made.shard_count) == ("cluster", 3)


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_without_shards_the_copy_has_the_topology_of_its_source(topology: str) -> None:
    made = Spec.model_validate(spec_of(backup(topology), BACKUPS, None, "copy"))
    assert (made.topology, made.data.on_destroy) == (topology, Spec(topology="standalone").data.on_destroy)


def test_a_stack_for_some_keys_shares_nothing_with_its_source() -> None:
    source = backup("sentinel", endpoint={"name": "redis"}, tls={"mode": "required", "ca": "/srv/ca"})
    made = Spec.model_validate(empty_spec(source.spec, None, "copy"))
    assert (made.restore_from, made.backup.schedule, made.tls.ca) == (None, None, None)
    assert made.endpoint and made.endpoint.name != "redis"


def test_what_cannot_be_is_refused_beforehand() -> None:
    with pytest.raises(InvalidInput, match="at least 3 primaries"):
        spec_of(backup(), BACKUPS, 2, "copy")
    heavy = tuple(record(number).model_copy(update={"used_memory_bytes": 60_000_000}) for number in (1, 2, 3, 4, 5))
    source = backup(**SMALL).model_copy(update={"shards": heavy})
    with pytest.raises(CheckFailed, match=r"each of 3 shards would hold about 95\.4 MiB"):
        spec_of(source, BACKUPS, 3, "copy")
    assert spec_of(source, BACKUPS, 5, "copy")


def test_a_running_stack_has_to_have_so_many_shards() -> None:
    require_shards(inventory("cluster", shards=5), 5)
    with pytest.raises(UsageError, match="has 3 shards, not 5"):
        require_shards(inventory("cluster"), 5)
    with pytest.raises(UsageError, match="has 1 shard, not 5"):
        require_shards(inventory("standalone"), 5)


def test_only_a_name_that_nothing_stands_behind_is_new(monkeypatch: pytest.MonkeyPatch, tmp_path) -> None:
    monkeypatch.setattr(PulumiStack, "exists", lambda stack: stack.name == "up")
    project = checkout(tmp_path, planned="topology: cluster")
    assert (project.new_spec_file("up"), project.new_spec_file("copy")) == (None, tmp_path / ".stacks" / "copy.yaml")
    with pytest.raises(UsageError, match="has a spec and is not up"):
        project.new_spec_file("planned")


def test_volumes_of_an_earlier_stack_are_not_adopted(monkeypatch: pytest.MonkeyPatch, tmp_path) -> None:
    class Engine:
        @property
        def api(self) -> "Engine":
            return self

        def volumes(self, **_: Any) -> dict[str, Any]:
            return {"Volumes": [{"Name": "redis-copy-node-1-data"}]}

    monkeypatch.setattr(module, "docker_client", lambda _host: Engine())
    with pytest.raises(UsageError, match="redis-copy-node-1-data"):
        bring_up("copy", {}, tmp_path / "copy.yaml")
