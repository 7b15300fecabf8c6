"""Backups of a stack whose Docker engine runs on another machine."""

import json
import os
import subprocess

import pytest

from tests.live.docker_hosts import ADDRESSES, HOSTS, three_hosts
from tests.live.harness import Stack, build_image, fresh_name
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.full

SPEC = {"topology": "standalone", "tls": "required", "engine": {"version": "8.0"}, "network": {"address": ADDRESSES["a"]}}
IMAGES = {"redis-8.0": "redis-topologies/node:redis-8.0", "client": "redis-topologies/client:1"}


@pytest.fixture
def remote(tmp_path):
    with three_hosts(1) as machines:
        for name in IMAGES:
            build_image(name)
        archive = tmp_path / "images.tar"
        subprocess.run(["docker", "save", "-o", archive, *IMAGES.values()], check=True)
        machines.docker("a", "load", "-i", str(archive))
        archive.unlink()
        env = {**machines.environment, "DOCKER_HOST": HOSTS["a"]["docker"], "XDG_STATE_HOME": str(tmp_path / "user")}
        stack = Stack(fresh_name("remote"), tmp_path, tmp_path / "spec.yaml", extra_env=env)
        try:
            stack.write_spec(SPEC)
            stack.prepare()
            stack.script("up").ok()
            yield machines, stack
        finally:
            stack.stack_file.unlink(missing_ok=True)


def test_a_backup_is_verified_and_restored_and_a_snapshot_is_replayed(remote, tmp_path):
    machines, stack = remote
    data = {f"key:{number}": os.urandom(1000) for number in range(20_000)}
    with application_client(stack.access(), user="admin") as client:
        client.mset(data)
        client.save()
    machines.docker("a", "cp", f"redis-{stack.name}-node-1:/data/dump.rdb", str(tmp_path))

    stack.script("backup", "create").ok()
    stack.script("backup", "rehearse").ok()
    restored = json.loads(stack.script("restore", "--accept-loss", "--compare-digest", "--json").ok().output)
    assert restored["digest"]["compared_keys"] == len(data)

    with application_client(stack.access(), user="admin") as client:
        client.flushall()
    stack.script("replay", str(tmp_path / "dump.rdb")).ok()
    with application_client(stack.access()) as client:
        assert client.mget(data) == list(data.values())
    assert [name for name in machines.names("a", "container", "--all") if "scratch" in name or "job" in name] == []
