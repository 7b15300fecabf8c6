"""A repository in an object store: the S3 server of SeaweedFS, from conda-forge."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.live.backup.test_backup import made
from tests.live.contents import contents
from tests.live.harness import Stack, throw_away_stack
from tests.live.ledger import fill, lost
from tests.live.rest import listens, unused_place
from tests.waiting import wait_until
from topologies.docker.images.image_build import find_micromamba
from topologies.paths import cache_folder

pytestmark = [pytest.mark.full, pytest.mark.release]

SEAWEEDFS = "seaweedfs=4.18"
INNER_PORTS = (*(f"{server}.port{kind}" for server in ("master", "volume", "filer") for kind in ("", ".grpc")), "s3.port.grpc")
LOGIN = {"AWS_ACCESS_KEY_ID": "AKIAEXAMPLE", "AWS_SECRET_ACCESS_KEY": "an/example+of-a-secret-key"}
SPEC: dict[str, Any] = {
    "topology": "cluster", "replicas": 0, "cluster": {"node_timeout_seconds": 2}, "memory": {"maxmemory": "64mb"},
    "replication": {"backlog": "4mb"},
}  # fmt: skip


def seaweedfs() -> Path:
    folder = cache_folder() / SEAWEEDFS.replace("=", "-")
    if not (folder / "bin" / "weed").exists():
        micromamba = find_micromamba()
        assert micromamba, "SeaweedFS comes from conda-forge, which takes micromamba on PATH"
        channel = ("--override-channels", "--channel=conda-forge")
        subprocess.run([micromamba, "create", "--yes", "--quiet", f"--prefix={folder}", *channel, SEAWEEDFS], check=True)
    return folder / "bin" / "weed"


@pytest.fixture(scope="module")
def bucket(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """A bucket that does not exist yet, as a spec names it. Its server checks the signature of each request."""
    folder, (host, port) = tmp_path_factory.mktemp("seaweedfs"), unused_place()
    keys = dict(zip(("accessKey", "secretKey"), LOGIN.values(), strict=True))
    (folder / "s3.json").write_text(json.dumps({"identities": [{"name": "shop", "credentials": [keys], "actions": ["Admin"]}]}))
    inner = [f"-{name}={unused_place()[1]}" for name in INNER_PORTS]
    command = [
        seaweedfs(), "server", f"-dir={folder}", "-ip=127.0.0.1", *inner, "-master.telemetry=false",
        "-master.volumeSizeLimitMB=64", "-volume.max=30",
        "-s3", f"-s3.ip.bind={host}", f"-s3.port={port}", "-s3.port.iceberg=0", f"-s3.config={folder}/s3.json",
    ]  # fmt: skip
    with (folder / "log").open("w") as log, subprocess.Popen(command, cwd=folder, stdout=log, stderr=log) as server:
        try:
            wait_until("SeaweedFS", lambda: "" if listens(host, port) else Path(log.name).read_text()[-2000:] or "no word", 120)
            yield f"s3:http://{host}:{port}/backups/shop"
        finally:
            server.kill()


@pytest.fixture(scope="module")
def stack(bucket: str, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    spec = {**SPEC, "backup": {"repository": bucket, "retention": {"last": 1, "daily": 0, "weekly": 0, "monthly": 0}}}
    with throw_away_stack("s3", spec, tmp_path_factory.mktemp("s3"), request.config) as made:
        made.up().ok()
        made.wait_healthy(made.access(), 60)
        yield made


def test_backups_in_a_bucket_are_made_verified_checked_pruned_and_restored(stack: Stack) -> None:
    access = stack.access()
    fill(access, "kept", 2000)
    for name, value in LOGIN.items():  # first: without keys, restic asks the metadata service of the machine's cloud
        stack.script("backup", "secret", name, text=value).ok()
    made(stack)
    stack.script("backup", "secret", "AWS_SECRET_ACCESS_KEY", text="another key").ok()
    stack.script("backup", "list").failed().says("signature")
    stack.script("backup", "secret", "AWS_SECRET_ACCESS_KEY", text=LOGIN["AWS_SECRET_ACCESS_KEY"]).ok()
    ledger = fill(access, "more", 2000)
    before = contents(access)
    newest = made(stack)["id"]
    fill(access, "later", 100)
    stack.script("backup", "verify").ok().says("are unchanged")
    stack.script("backup", "prune").ok()
    checked = stack.script("backup", "check", "--read-data")
    assert "BAD integrity" not in checked.text, checked.told()
    stack.script("restore", "--backup", newest, "--accept-loss").ok().says("digest as in the catalogue")
    assert lost(access, ledger) == []
    assert contents(access) == before
