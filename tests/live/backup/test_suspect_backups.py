"""Backups in a folder of an ordinary user, of a stack that loses its data."""

import json
import os

import pytest

from tests.live.following import follow
from tests.live.harness import deployed_stack, engine
from tests.live.ledger import fill, lost
from topologies.backup.docker_objects import agent_container
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.live

ONLY_THE_LAST = {"last": 1, "daily": 0, "weekly": 0, "monthly": 0}
USER = os.getuid() or 1000


def create(stack):
    return json.loads(stack.script("backup", "create", "--no-digest", "--json").ok().output)["id"]


def test_an_empty_backup_displaces_no_good_one_in_a_users_folder(tmp_path, pytestconfig):
    folder = tmp_path / "my backups"
    folder.mkdir(mode=0o755)
    os.chown(folder, USER, -1)
    spec = {"topology": "standalone", "backup": {"repository": str(folder), "point_in_time": True, "retention": ONLY_THE_LAST}}
    with deployed_stack("suspect", spec, tmp_path, pytestconfig) as stack:
        access = stack.access()
        ledger, good = fill(access, "kept", 1000), create(stack)
        with application_client(access, user="admin") as client:
            client.flushall()
        empty = create(stack)

        status = stack.script("status").failed(10).says(f"backup {empty} is suspect")
        follow(Remedy.CHECK_BACKUPS, status, stack.env).failed(10).says(f"BAD newest: backup {empty} is suspect")
        stack.script("backup", "prune").ok().says(f"{good} kept")
        refusal = stack.script("restore").failed(65).says("0 keys, down from 1,000", f"--backup {good}")
        follow(Remedy.RESTORE, refusal, stack.env).ok()
        assert lost(access, ledger) == []

        agent = engine().containers.get(agent_container(stack.name))
        assert [mount["Mode"] for mount in agent.attrs["Mounts"] if mount["Type"] == "bind"] == ["rw,z"]
        stack.preview("--expect-no-changes").ok()
        agent.stop()
        follow(Remedy.ACCEPT_BACKUP, refusal, stack.env).ok()
        stack.script("backup", "show", "latest").ok().says(empty)
        create(stack)
        stack.script("backup", "prune").ok().says(f"{empty} removed")
        assert any((folder / "point-in-time" / "snapshots").iterdir())
        assert {path.stat().st_uid for path in folder.rglob("*")} == {USER}
