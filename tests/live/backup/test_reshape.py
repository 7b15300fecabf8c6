"""A backup of a cluster is restored into a standalone server, closed to applications until its digest was found the same."""

from typing import Any

import pytest
import redis

from tests.live.harness import engine
from tests.live.ledger import fill, lost
from tests.live.sandboxes import running_stack
from topologies.backup.docker_objects import home_volume, repository_volume
from topologies.backup.job.protocol import Show
from topologies.backup.job.run_job import run_job
from topologies.backup.restore.by_copy import restore_by_copy
from topologies.backup.restore.by_files import restore_by_files
from topologies.backup.restore.compatibility import FilesDoNotFit
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.stack_backups import StackBackups
from topologies.data.digest import compare
from topologies.data.stack_digest import digest_stack
from topologies.errors import UsageError
from topologies.servers.application_client import application_client
from topologies.spec.fields.backup import BackupSettings

pytestmark = [pytest.mark.live, pytest.mark.full]

SMALL: dict[str, Any] = {"memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb", "replica_buffer": "16mb"}}


def test_a_cluster_becomes_a_standalone_server(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> None:
    folder = tmp_path_factory.mktemp("reshape")
    with (
        running_stack("shape", {"topology": "cluster", "shards": 3, "replicas": 0, **SMALL}, folder, pytestconfig) as source,
        running_stack("shape", {"topology": "standalone", **SMALL}, folder, pytestconfig) as target,
    ):
        try:
            ledger = fill(source.access(), "shape", 3000)
            expected = digest_stack(source.access())
            source.script("backup", "create").ok()
            backups = StackBackups(source.name, BackupSettings(), source.access())
            manifest = run_job(backups, Show("latest"))
            access = target.access()
            said: list[str] = []
            mine = fill(access, "mine", 10)
            with pytest.raises(FilesDoNotFit):
                restore_by_files(backups, access, manifest, said.append, options=RestoreOptions(replace=True))
            with pytest.raises(UsageError, match="--accept-loss gives them up"):
                restore_by_copy(backups, access, manifest, said.append, options=RestoreOptions())
            assert lost(access, mine) == []
            restore_by_copy(backups, access, manifest, said.append, options=RestoreOptions(replace=True))
            assert any("closing the stack" in str(event) for event in said)
            assert lost(access, ledger) == []
            found = digest_stack(access, expected.total.boundaries_ms)
            assert compare(expected.total, found.total).equal
            client: Any = application_client(access)
            assert client.ping()
            client.close()
        except redis.RedisError as error:
            raise AssertionError(f"applications are still locked out: {error}") from error
        finally:
            for name in (home_volume(source.name), repository_volume(source.name)):
                for volume in engine().volumes.list(filters={"name": name}):
                    volume.remove(force=True)
