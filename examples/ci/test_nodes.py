"""Your own testinfra tests. `pytest` runs them on a sandbox of shop.yaml, and `pytest --redis-stack shop` on that stack."""
# ruff: noqa: S101

import pytest

pytestmark = pytest.mark.redis_sandbox("shop.yaml")


def test_no_node_runs_as_root(redis_nodes):
    for name, host in redis_nodes.items():
        assert host.user().uid != 0, name


def test_other_users_cannot_write_to_the_data(redis_nodes):
    for name, host in redis_nodes.items():
        data = host.file("/data")
        assert data.is_directory, name
        assert not data.mode & 0o002, name


def test_no_node_has_a_compiler(redis_nodes):
    assert [name for name, host in redis_nodes.items() if host.exists("cc")] == []
