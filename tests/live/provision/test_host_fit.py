"""A folder for the data, a CPU limit and labels."""

import shutil
import subprocess

import pytest

from tests.live.following import follow
from tests.live.ledger import fill, lost
from tests.smoke.checks import assert_verified
from topologies.errors import ExitCode
from topologies.remedies import Remedy


@pytest.fixture
def disk(tmp_path):
    (tmp_path / "disk").mkdir()
    (tmp_path / "disk" / "notes.txt").write_text("mine")
    return tmp_path / "disk"


def test_limits_and_labels_reach_running_nodes_one_at_a_time(make):
    stack = make({"topology": "replication", "replicas": 1})
    written = fill(stack.access(), "before")
    spec = {"topology": "replication", "replicas": 1, "labels": {"traefik.enable": False}}
    stack.write_spec(spec | {"limits": {"cpus": 1000}})
    stack.script("up").failed().says("the Docker host has")
    stack.write_spec(spec | {"limits": {"cpus": 1.5}})
    stack.script("up").ok().says("one after the other")
    node = stack.container("node-1")
    assert (node.labels["traefik.enable"], node.attrs["HostConfig"]["NanoCpus"]) == ("false", 1_500_000_000)
    subprocess.run(["docker", "update", "--cpus=1", node.id], check=True)
    follow(Remedy.UP, stack.script("status").failed().says("CPUs"), stack.env).ok()
    assert stack.container("node-1").id == node.id
    assert not lost(stack.access(), written)
    assert_verified(stack)


def test_the_life_of_a_data_folder(make, disk):
    spec = {"topology": "standalone", "data": {"folder": f"{disk}/", "on_destroy": "keep"}}
    stack = make(spec)
    written, volume = fill(stack.access(), "before"), f"redis-{stack.name}-node-1-data"
    assert (disk / volume / "appendonlydir").is_dir()
    assert_verified(stack)

    stack.write_spec(spec | {"data": {"folder": str(disk.parent), "on_destroy": "keep"}})
    stack.script("up").failed().says("does not move it")
    stack.write_spec(spec)

    stack.container("node-1").stop()
    away = disk.rename(disk.with_name("away"))
    disk.mkdir()  # the bare mount point
    status = stack.script("status").failed().says("is missing in")
    stack.script("up").failed().says("mount that disk")
    assert not any(disk.iterdir())
    away.rename(disk)
    follow(Remedy.UP, status, stack.env).ok()
    assert not lost(stack.access(), written)

    stack.script("down").ok()
    stack.remove_volume(volume)  # as a new installation of Docker does
    follow(Remedy.DOCKER, stack.script("up").failed().says("no such volume"), stack.env).ok()
    stack.script("up").ok()
    assert not lost(stack.access(), written)

    stack.script("backup", "create").ok()
    stack.container("node-1").kill()
    shutil.rmtree(disk / volume)
    follow(Remedy.UP_WITH_LOSS, stack.script("up").failed(), stack.env).ok()
    stack.script("restore").ok()
    assert not lost(stack.access(), written)

    stack.script("down", "--data", "delete").ok()
    assert {file.name: file.read_text() for file in disk.iterdir()} == {"notes.txt": "mine"}


def test_a_disk_that_is_not_mounted_is_named_while_the_stack_is_down(make, disk):
    stack = make({"topology": "standalone", "data": {"folder": str(disk), "on_destroy": "keep"}})
    written, away = fill(stack.access(), "before"), disk.with_name("away")
    stack.script("down").ok()

    disk.rename(away)
    disk.mkdir()  # the bare mount point
    refusal = stack.script("up").failed(ExitCode.MISSED).says(str(disk), "mount that disk")
    stack.script("recover").failed(ExitCode.MISSED).says(str(disk), "mount that disk")
    assert not any(disk.iterdir())
    away.rename(disk)
    follow(Remedy.UP, refusal, stack.env).ok()
    assert not lost(stack.access(), written)

    disk.rename(away)  # under the running node, and without a mount point
    stack.script("down").ok()
    stack.script("down", "--data", "delete").ok().says(str(disk), "not mounted")
    assert not stack.volumes()
