"""Clusters that other Pulumi programs declare: examples/pulumi, the commands on them, and a program that refers to another."""

import json
import secrets
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live.harness import ROOT, build_image, engine
from tests.live.programs import IMAGE, Program, own_backend, removed_at_the_end
from tests.waiting import wait_until

pytestmark = pytest.mark.live


@pytest.fixture
def programs(tmp_path: Path) -> Iterator[tuple[Program, Program]]:
    """The two examples with a common backend. Whatever happens, nothing of them stays."""
    build_image("redis-8.0")
    env, stack = own_backend(tmp_path), f"t{secrets.token_hex(2)}"
    found = []
    for name in ("shop", "worker"):
        folder = tmp_path / name
        shutil.copytree(ROOT / "examples" / "pulumi" / name, folder)
        (folder / ".venv").symlink_to(Path(sys.prefix))
        found.append(Program(folder, stack, env))
    with removed_at_the_end(found, f"shop-{stack}-cache"):
        yield found[0], found[1]


def wait_for_count(container: str, count: int) -> None:
    """Wait until the application in a container has counted its visit."""

    def missing() -> str:
        logs = engine().containers.get(container).logs().decode()
        return "" if logs.split() == [str(count)] else logs or "no output"

    wait_until(f"visit {count} of {container}", missing, 20)


def test_a_program_of_its_own_makes_a_cluster_that_applications_and_commands_use(programs: tuple[Program, Program]) -> None:
    shop, worker = programs
    for program in programs:
        program.init()
        program.run("pulumi", "config", "set", "image", IMAGE)
    shop.up()
    wait_for_count(f"shop-{shop.stack}-web", 1)
    (network,) = engine().containers.get(f"shop-{shop.stack}-web").attrs["NetworkSettings"]["Networks"].values()
    assert int(network["IPAddress"].rpartition(".")[2]) >= 192, "it could get the address of a node that is down"

    command = [sys.executable, str(ROOT / "scripts" / "status.py")]
    status = json.loads(shop.run(*command, "--project", ".", "--json"))
    assert status["stack"] == f"shop-{shop.stack}-cache"
    assert status["state"] == "ok"

    worker.up()
    wait_for_count(f"shop-{shop.stack}-worker", 2)

    outputs = shop.folder / "outputs.json"
    outputs.touch(mode=0o600)
    outputs.write_text(shop.run("pulumi", "stack", "output", "--json", "--show-secrets"))
    switchover = [sys.executable, str(ROOT / "scripts" / "switchover.py"), "--outputs", str(outputs), "--shard", "2", "--json"]
    assert json.loads(shop.run(*switchover, "--stack", "cache"))["new"] == "node-2-2"

    assert "unchanged" in shop.up()
    assert "created" not in shop.up()
