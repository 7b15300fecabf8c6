"""Only a generated password gets a key that opens at once, and restic alone reads both kinds of repository."""

import json

import pytest

from tests.live.harness import container_output
from topologies.backup.docker_objects import HOME, LOCAL, home_volume, repository_volume
from topologies.backup.repository.key_file import SCRYPT
from topologies.plan.nodes import CLIENT_IMAGE

RESTIC = f"restic --repo {LOCAL} --password-file {HOME}/password --no-cache --quiet"


def beside_repository(stack, script):
    mounts = [f"{home_volume(stack.name)}:{HOME}", f"{repository_volume(stack.name)}:{LOCAL}"]
    return container_output(CLIENT_IMAGE, ["-ec", script], entrypoint="sh", network_mode="none", user="0:0", volumes=mounts)


@pytest.mark.parametrize("password", [None, "ab" * 32], ids=["generated", "of the user"])
def test_the_cost_of_the_key_follows_from_who_made_the_password(start, password):
    stack = start({"topology": "standalone", "memory": {"maxmemory": "64mb"}})
    if password:
        stack.script("backup", "secret", "password", text=password).ok()
    stack.script("backup", "create", "--no-digest").ok()

    only_key = json.loads(beside_repository(stack, f"cat {LOCAL}/keys/*"))
    if password:
        assert only_key["N"] >= 16384
    else:
        assert SCRYPT.items() <= only_key.items()
    snapshot = beside_repository(stack, f"{RESTIC} check --read-data; {RESTIC} dump --tag kind=shard latest /shard-1.rdb")
    assert snapshot.startswith((b"REDIS", b"VALKEY"))
