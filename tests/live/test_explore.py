"""The search of tests/explore as tests: the scenarios that once failed, and one that the commit chooses."""

from pathlib import Path

import pytest

from tests.explore.dimensions import ON_HOSTS, SHARES
from tests.explore.judges import judge
from tests.explore.pairs import choices, restricted
from tests.explore.play import play
from tests.explore.scenario import Scenario
from tests.live.harness import ROOT
from tests.release.run import git

SAVED = sorted((ROOT / "tests/explore/saved").glob("*.yaml"))
FOR_A_RELEASE = "primary-is-lost-while-a-shard-leaves"

pytestmark = [pytest.mark.full, pytest.mark.separate(seconds=70)]


def with_marks(file: Path):
    return pytest.param(file, marks=pytest.mark.release if file.stem == FOR_A_RELEASE else (), id=file.stem)


def assert_nothing_is_found(scenario: Scenario, folder: Path) -> None:
    """The logs are printed, because pytest deletes the folder when a few more steps of the release suite have run."""
    print(scenario.text)
    try:
        findings = judge(play(scenario, ROOT, folder))
        assert [str(finding) for finding in findings if finding.kind != "long-pause"] == []
    finally:
        for log in sorted(folder.iterdir()):
            print(f"==> {log.name} <==\n{log.read_text()}")


@pytest.mark.parametrize("file", [with_marks(file) for file in SAVED])
def test_a_saved_scenario(file: Path, tmp_path: Path) -> None:
    assert_nothing_is_found(Scenario.read(file.read_text()), tmp_path)


def test_a_scenario_that_the_commit_chooses(tmp_path: Path) -> None:
    seed = int(git("rev-parse", "HEAD")[:6], 16)
    print(f"scenario 1 of seed {seed}, without the specs {ON_HOSTS}")
    choice = next(choices(seed, restricted({"spec": [spec for spec in SHARES if spec not in ON_HOSTS]})))
    assert_nothing_is_found(Scenario.of(choice), tmp_path)
