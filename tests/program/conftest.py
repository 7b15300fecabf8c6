import pytest


@pytest.fixture(autouse=True)
def own_state_folder(monkeypatch, tmp_path):
    """Programs record the Docker engine of their stacks there."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "user-state"))
