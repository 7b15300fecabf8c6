"""Applications can use Search. The module is a stand-in: the images built from packages have none."""

import subprocess
from pathlib import Path

import pytest
import redis

from tests.live.harness import build_image, deployed_stack, engine, fresh_name
from topologies.health.drift import describe_drift
from topologies.servers.application_client import application_client
from topologies.testing import sandbox


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    folder, tag = tmp_path_factory.mktemp("search"), f"{fresh_name('search')}:1"
    build_image("redis-8.8")
    source = Path(__file__).with_name("search_module.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", folder / "redisearch.so", source], check=True)
    (folder / "Dockerfile").write_text("FROM redis-topologies/node:redis-8.8\nCOPY redisearch.so /usr/local/lib/redis/modules/\n")
    engine().images.build(path=str(folder), tag=tag, rm=True, network_mode="none")
    yield tag
    engine().images.remove(tag, force=True)


def assert_manages_indexes(access):
    with application_client(access, decode_responses=True) as client:
        for command in ("FT._LIST", "FT.DROPINDEX", "FT.DROP", "FT.TAGVALS"):
            assert client.execute_command(command) == "OK"
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.execute_command("FT.CONFIG")
    assert not describe_drift(access)


@pytest.mark.release
def test_a_stack_that_gets_search_lets_app_manage_indexes(image, tmp_path, pytestconfig):
    spec = {"topology": "replication", "replicas": 1, "engine": {"image": image, "modules": "none"}}
    with deployed_stack("search", spec, tmp_path, pytestconfig) as stack:
        stack.configure(**{"engine.modules": "all"})
        stack.up().ok()
        assert_manages_indexes(stack.access())


def test_the_shards_of_a_sandbox_with_search_announce_addresses_that_they_can_reach(image):
    with sandbox("cluster", replicas=0, engine={"image": image, "modules": ["search"]}) as box, box.client() as client:
        announced = {shard["primary"][0] for shard in client.cluster_slots().values()}
        assert announced == {node.address for node in box.access.inventory.nodes}
        assert client.execute_command("FT._LIST", target_nodes="random") == b"OK"
