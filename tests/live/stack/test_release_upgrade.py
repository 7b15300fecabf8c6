"""A stack that the previous release created keeps its nodes, network and volumes when this release brings it up, under load."""

import site
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import FIGURE
from tests.live.harness import ROOT, Stack, engine, throw_away_stack
from tests.live.ledger import Load, lost

pytestmark = [pytest.mark.live, pytest.mark.full, pytest.mark.may_skip]

PREVIOUS_RELEASE = "44cd29e"
"""The last commit of 0.1."""


@pytest.fixture(scope="module")
def previous_release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A checkout of the previous release. It uses the packages that are installed here, but not this package."""
    folder = tmp_path_factory.mktemp("previous-release")
    archive = subprocess.run(["git", "archive", PREVIOUS_RELEASE], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        pytest.skip(f"this clone does not have commit {PREVIOUS_RELEASE}")
    subprocess.run(["tar", "--extract"], cwd=folder, input=archive.stdout, check=True)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", ".venv"], cwd=folder, check=True)
    (packages,) = (folder / ".venv").glob("lib/python*/site-packages")
    (packages / "packages.pth").write_text("\n".join((str(folder), *site.getsitepackages())))
    return folder


def objects(stack: Stack) -> dict[str, Any]:
    """What must stay: containers of nodes with the time of their start, volumes with their labels, the network."""
    api, label = engine().api, {"label": f"redis-topologies.stack={stack.name}"}
    nodes = {c.name: (c.id, c.attrs["State"]["StartedAt"]) for c in stack.containers() if c.status == "running"}
    volumes = {volume["Name"]: volume["Labels"] for volume in api.volumes(filters=label)["Volumes"]}
    networks = {network["Name"]: network["Id"] for network in api.networks(filters=label)}
    return {**nodes, **volumes, **networks}


def old_up(release: Path, stack: Stack) -> None:
    """Create the stack with the previous release."""
    settings = release / ".stacks" / stack.stack_file.name
    settings.parent.mkdir(exist_ok=True)
    settings.write_bytes(stack.stack_file.read_bytes())
    options = ("--yes", "--skip-preview", "--non-interactive", "--stack", stack.name)
    stack.pulumi("--cwd", str(release), "up", *options).ok()


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_the_previous_release_s_stacks_are_not_replaced(
    topology: str, previous_release: Path, tmp_path: Path, pytestconfig: pytest.Config, record_property: Any
) -> None:
    spec = previous_release / "configs" / f"{topology}.yaml"
    with throw_away_stack(f"release-{topology}", spec, tmp_path, pytestconfig) as stack:
        stack.build_image()
        old_up(previous_release, stack)
        access, before = stack.access(), objects(stack)
        with Load(access, "during") as load:
            load.wait_for(200)
            came = stack.up().ok()
            written = len(load.ledger.acknowledged)
            load.wait_for(written + 200)

        after = objects(stack)
        assert {name: after.get(name) for name in before} == before, came.told()
        assert lost(access, load.ledger) == []
        errors = load.ledger.unknown
        record_property(FIGURE, f"{topology}: {written} writes in {came.seconds:.0f} s of up, {errors} errors, none lost")
        stack.wait_healthy(stack.access(), 60)
        stack.preview("--expect-no-changes").ok()

        stack.configure(tls="preferred")  # which that release did not know
        stack.up().ok()
        stack.wait_healthy(stack.access(), 60)
        assert lost(stack.access(), load.ledger) == []
