import pytest


@pytest.fixture(autouse=True)
def own_state_folder(monkeypatch, tmp_path):
    """Programs record the Docker engine of their stacks there."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "user-state"))


@pytest.fixture(autouse=True)
def no_announcements(monkeypatch):
    """An update of a cluster on several hosts would subscribe on its nodes until the process ends."""
    monkeypatch.setattr("topologies.provision.resources.spreaders.announce_update", lambda _outputs: None)
