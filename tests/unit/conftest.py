"""Golden files: what a pure function gives, kept as a readable file. `make generate` writes them anew."""

import uuid
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

settings.register_profile("shared machine", deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("shared machine")
# A busy machine is no failure: how long one example takes says nothing about what is tested. Every run tries the same examples;
# `pytest --hypothesis-profile default` tries others.

GOLDEN = Path(__file__).resolve().parent / "golden"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--update-golden", action="store_true", help="write tests/unit/golden anew from what the code gives now")


@pytest.fixture
def golden(request: pytest.FixtureRequest) -> Callable[[str, str], None]:
    """Compares a text with the golden file of that name, or writes the file with --update-golden."""

    def compare(name: str, text: str) -> None:
        target = GOLDEN / name
        if request.config.getoption("--update-golden", default=False):
            target.write_text(text)
        assert target.is_file(), f"{target} does not exist; write it with: make generate"
        assert text == target.read_text(), f"differs from {target}; if that is meant: make generate"

    return compare


@pytest.fixture(autouse=True)
def own_state_folder(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Locks, logs and the passphrase of a test never mix with those of the user's stacks."""
    folder = tmp_path_factory.getbasetemp() / "states" / uuid.uuid4().hex
    monkeypatch.setenv("XDG_STATE_HOME", str(folder))
    monkeypatch.delenv("PULUMI_BACKEND_URL", raising=False)
