"""A few random steps on one stack, other ones each time, so that `make soak` keeps working. See tests/soak."""

import random
from pathlib import Path

import pytest

from tests.live.harness import ROOT
from tests.soak.run import soak
from topologies.errors import ExitCode

SECONDS = 60


@pytest.mark.full
@pytest.mark.timed
@pytest.mark.separate(seconds=SECONDS + 60)
def test_random_steps_never_contradict_each_other(chance: random.Random, tmp_path: Path) -> None:
    topology = chance.choice(["replication", "sentinel", "cluster"])
    code = soak(ROOT / "configs" / f"{topology}.yaml", {}, None, chance.randrange(10_000), SECONDS, tmp_path)
    assert code == ExitCode.OK
