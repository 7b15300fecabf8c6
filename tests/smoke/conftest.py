"""Hooks and fixtures of the smoke tier."""

from collections.abc import Iterator

import pytest

from tests.live.conftest import installation, pytest_runtest_makereport
from tests.live.harness import ROOT, Stack, throw_away_stack

__all__ = ["installation", "pytest_runtest_makereport"]


@pytest.fixture(scope="module")
def stack(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    """The committed spec of the module's TOPOLOGY with its SETTINGS, brought up by `pulumi up`."""
    topology, settings = request.module.TOPOLOGY, request.module.SETTINGS
    spec, folder = ROOT / "configs" / f"{topology}.yaml", tmp_path_factory.mktemp(topology)
    with throw_away_stack(topology, spec, folder, request.config, **settings) as made:
        made.up().ok()
        yield made
