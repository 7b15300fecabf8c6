"""What touches the files of nodes, on stand-ins for the official images. Valkey's /data is sticky and open to everybody."""

import stat
import sys

import pytest

from tests.live.harness import container_output, engine, run
from tests.live.ledger import fill, lost, wait_until_durable
from tests.live.official_layout import local_stand_in
from tests.live.outages import Outages
from tests.smoke.checks import HANG_SECONDS, assert_verified
from tests.waiting import wait_until
from topologies.data import forgotten_files
from topologies.data.kept_folders import delete_folder, mark_merged
from topologies.errors import ExitCode

MODES = {"redis": "755", "valkey": "1777"}
KEPT = "/data/kept/20260101T000000Z"


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(("valkey", "9.1"), id="valkey", marks=pytest.mark.release),
        pytest.param(("redis", "8.8"), id="redis", marks=pytest.mark.full),
    ],
)
def official(request, tmp_path_factory):
    """The section `engine` of a spec."""
    name, version = request.param
    with local_stand_in(tmp_path_factory.mktemp("official"), name, version) as image:
        found = container_output(image, ["-c", "%a %u", "/data"], entrypoint="stat", network_mode="none")
        assert found.decode().split() == [MODES[name], "999"]
        yield {"name": name, "version": version, "image": image}


def test_a_data_folder_is_closed_to_other_users_and_its_files_are_restored_and_merged(make, official, tmp_path):
    (disk := tmp_path / "disk").mkdir()
    stack = make({"topology": "standalone", "engine": official, "data": {"folder": str(disk), "on_destroy": "keep"}})
    outages, folder = Outages(stack), disk / f"redis-{stack.name}-node-1-data"
    assert stat.S_IMODE(folder.stat().st_mode) == 0o750
    assert_verified(stack)

    outages.run("node-1", "chmod 1777 /data")  # as a node of an earlier release has it
    wait_until("the health check", lambda: "open" if folder.stat().st_mode & stat.S_IRWXO else "", HANG_SECONDS)

    written = fill(outages.access, "before")
    stack.script("backup", "create").ok()
    outages.run("node-1", "cd /data/appendonlydir && printf damaged-damaged | dd of=$(ls *.incr.aof) bs=1 seek=20 conv=notrunc")
    stack.container("node-1").restart()
    stack.script("restore").failed(ExitCode.USAGE)
    stack.script("restore", "--accept-loss").ok()
    assert lost(outages.access, written) == []
    assert list(folder.glob("damaged-*/appendonlydir"))

    outages.ask("node-1", "SET", "kept", "x")
    wait_until_durable(outages.access)
    outages.run("node-1", f"mkdir -p {KEPT} && cp -r /data/appendonlydir {KEPT}")
    outages.ask("node-1", "DEL", "kept")
    run([sys.executable, "-m", "topologies.commands", "kept", "merge", "--add-missing", "--stack", stack.name], stack.env).ok()
    assert outages.ask("node-1", "GET", "kept") == "x"
    stack.script("down", "--data", "delete").ok()
    assert not any(disk.iterdir())


def test_files_on_a_forgotten_host_are_deleted_from_a_volume_with_the_mode_of_the_image(start, official, monkeypatch):
    """A host that was forgotten under an earlier release has never run the scripts that change that mode."""
    outages = Outages(start({"topology": "standalone", "engine": official}))
    node = outages.inventory.node("node-1")
    outages.stack.container(node.name).pause()
    try:
        outages.edit_volume(node.name, "/data", f"chmod {MODES[official['name']]} . && cp -p identity verdict")
        monkeypatch.setattr(forgotten_files, "_client", lambda *_: engine())
        files = forgotten_files.ForgottenFiles(
            node=node.name, container=node.container, path="/data/appendonlydir", bytes=0, host="lost", volume=node.volume
        )
        mark_merged(outages.inventory, files)
        delete_folder(outages.inventory, files)
        outages.edit_volume(node.name, "/data", "grep -w ^merged verdict && [ ! -e appendonlydir ]")
    finally:
        outages.stack.container(node.name).unpause()
