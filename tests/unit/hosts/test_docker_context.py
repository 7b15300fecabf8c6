"""Without DOCKER_HOST and the default socket, commands use the local engine of the current Docker context."""

import hashlib
import json
import os

import pytest

from topologies.hosts import docker_context


@pytest.mark.parametrize(
    ("address", "given", "has_default", "expected"),
    [
        ("unix:///home/a/.colima/docker.sock", "", False, "unix:///home/a/.colima/docker.sock"),
        ("unix:///home/a/.colima/docker.sock", "", True, ""),
        ("unix:///home/a/.colima/docker.sock", "unix:///mine.sock", False, "unix:///mine.sock"),
        ("ssh://production", "", False, ""),
        (None, "", False, ""),
    ],
)
def test_which_engine_is_used(tmp_path, monkeypatch, address, given, has_default, expected):
    if address:
        stored = tmp_path / "contexts" / "meta" / hashlib.sha256(b"colima").hexdigest()
        stored.mkdir(parents=True)
        (stored / "meta.json").write_text(json.dumps({"Endpoints": {"docker": {"Host": address}}}))
        (tmp_path / "config.json").write_text('{"currentContext": "colima"}')
    monkeypatch.setattr(docker_context, "DEFAULT_SOCKET", tmp_path if has_default else tmp_path / "missing")
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("DOCKER_HOST", given)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)
    docker_context.use_docker_context()
    assert os.environ["DOCKER_HOST"] == expected
