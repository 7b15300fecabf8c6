"""A machine is gone with Pulumi's state, passphrase and all volumes: repository and exported key bring its stack back."""

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.live.backup.test_archive_agent import flush, moment_of, servers_second, wait_archived
from tests.live.harness import Stack, throw_away_stack
from tests.live.ledger import Ledger, Load, fill, lost

pytestmark = [pytest.mark.live, pytest.mark.full]

SMALL: dict[str, Any] = {"memory": {"maxmemory": "64mb"}, "replication": {"backlog": "4mb"}}
CLUSTER: dict[str, Any] = {"topology": "cluster", "shards": 3, "replicas": 0, **SMALL}
PASSPHRASE = "correct horse battery staple"


def test_repository_and_exported_key_are_enough(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
) -> None:
    repository = tmp_path / "repository"  # on a disk of another machine
    repository.mkdir()
    spec = {**CLUSTER, "backup": {"repository": str(repository), "schedule": "never"}}
    with throw_away_stack("machine", spec, tmp_path_factory.mktemp("first"), pytestconfig) as first:
        first.up().ok()
        access = first.access()
        ledger = fill(access, "kept", 3000)
        with Load(access, "busy") as load:
            load.wait_for(200)
            before = load.ledger.acknowledged
            first.script("backup", "create").ok()
        key = tmp_path / "key"
        key.write_text(first.script("backup", "export-key", text=PASSPHRASE).ok().output)
        name = first.name
    with another_machine(name, spec, key, tmp_path_factory) as second:
        judged = json.loads(second.script("backup", "prune", "--json").ok().output)
        assert judged == [], "the backups of the first machine are not this one's own, also before it is up"
        second.up().ok()
        second.script("restore", "--backup", "latest").ok().says("digest as in the catalogue")
        access = second.access()
        assert lost(access, ledger) == []
        assert lost(access, Ledger(before)) == []
        second.wait_healthy(access, 30)
    shutil.rmtree(repository, ignore_errors=True)


def test_an_empty_backup_of_the_new_machine_is_not_the_latest(tmp_path, tmp_path_factory, pytestconfig):
    repository, key = tmp_path / "repository", tmp_path / "key"
    repository.mkdir()
    spec = {"topology": "standalone", "backup": {"repository": str(repository), "schedule": "never"}}
    with throw_away_stack("empty", spec, tmp_path_factory.mktemp("first"), pytestconfig) as first:
        first.up().ok()
        ledger = fill(first.access(), "kept", 1000)
        good = json.loads(first.script("backup", "create", "--json").ok().output)["id"]
        key.write_text(first.script("backup", "export-key", text=PASSPHRASE).ok().output)
    with another_machine(first.name, spec, key, tmp_path_factory) as second:
        second.up().ok()
        second.script("backup", "create").ok()  # as its schedule would
        second.script("restore").failed(65).says(f"--backup {good}")
        second.script("backup", "rehearse", good).ok()
        second.script("restore", "--backup", good).ok()
        assert lost(second.access(), ledger) == []


def test_a_second_of_a_machine_that_is_gone_is_restored_on_another_one(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
) -> None:
    repository = tmp_path / "repository"
    repository.mkdir()
    spec = {**CLUSTER, "backup": {"repository": str(repository), "point_in_time": True}}
    with throw_away_stack("second", spec, tmp_path_factory.mktemp("first"), pytestconfig) as first:
        first.up().ok()
        access = first.access()
        wait_archived(first, servers_second(access))
        at, ledger = moment_of(access, "kept")
        flush(access)
        late, after = moment_of(access, "after")
        wait_archived(first, late)
        key = tmp_path / "key"
        key.write_text(first.script("backup", "export-key", text=PASSPHRASE).ok().output)
        name = first.name
    with another_machine(name, spec, key, tmp_path_factory) as second:
        second.up().ok()
        access = second.access()
        wait_archived(second, servers_second(access))
        mine, new = moment_of(access, "mine")
        for second_there, there, gone in ((at, ledger, after), (late, after, ledger)):
            second.script("restore", "--at", str(second_there), "--accept-loss").ok().says("found the same")
            assert lost(access, there) == []
            assert len(lost(access, gone)) == 500
        wait_archived(second, mine)
        second.script("restore", "--at", str(mine), "--accept-loss").ok()
        assert lost(access, new) == []
    shutil.rmtree(repository, ignore_errors=True)


@contextmanager
def another_machine(
    name: str, spec: dict[str, Any], key: Path, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Stack]:  # fmt: skip
    """Yield an undeployed stack of the same name. Only the spec, the backups, the key and its passphrase have survived."""
    folder = tmp_path_factory.mktemp("second")
    second = Stack(name, folder, folder / "spec.yaml")
    second.write_spec(spec)
    second.note()
    try:
        second.prepare()
        second.script("backup", "import-key", str(key), text="another one, of some length").failed(65).says("cannot be opened")
        second.script("backup", "import-key", str(key), text=PASSPHRASE).ok().says(f"the key of the backups of stack {name}")
        yield second
    finally:
        second.remove()
        second.note_file.unlink(missing_ok=True)
    assert second.leftovers() == []
