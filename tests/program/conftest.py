import asyncio
from contextlib import closing

import pytest


@pytest.fixture(scope="session")
def pulumi_loop():
    """One for all tests, because Pulumi keeps its root resource between them."""
    with closing(asyncio.new_event_loop()) as loop:
        yield loop


@pytest.fixture(scope="module", autouse=True)
def current_loop(pulumi_loop):
    """`set_mocks` needs one, and neither it nor Python creates it."""
    asyncio.set_event_loop(pulumi_loop)


@pytest.fixture(autouse=True)
def own_state_folder(monkeypatch, tmp_path):
    """Programs record the Docker engine of their stacks there."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "user-state"))


@pytest.fixture(autouse=True)
def no_announcements(monkeypatch):
    """An update of a cluster on several hosts would subscribe on its nodes until the process ends."""
    monkeypatch.setattr("topologies.provision.resources.topology.announce_update", lambda _outputs: None)
