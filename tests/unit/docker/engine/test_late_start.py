"""Only a CI job waits for its Docker engine, and only for a bounded time."""

from types import SimpleNamespace

import pytest

from tests.unit.clock import FakeClock
from topologies.docker.engine import late_start
from topologies.errors import Unreachable
from topologies.util import waiting


@pytest.fixture
def waited(monkeypatch, tmp_path):
    """Returns the seconds that two calls wait for an engine that starts at the given time."""
    monkeypatch.setenv("CI", "true")
    monkeypatch.setenv("DOCKER_HOST", "tcp://docker:2376")
    monkeypatch.setenv("DOCKER_CERT_PATH", str(tmp_path))
    clock = FakeClock()
    monkeypatch.setattr(waiting, "time", clock)

    def wait(start_seconds):
        def connect(*_):
            if clock.monotonic() < start_seconds:
                raise Unreachable("no answer")
            return SimpleNamespace(close=lambda: None)

        monkeypatch.setattr(late_start, "docker_client", connect)
        late_start.wait_for_engine_service.cache_clear()
        late_start.wait_for_engine_service()
        late_start.wait_for_engine_service()
        return clock.monotonic()

    return wait


@pytest.mark.parametrize("seconds", [0, 30])
def test_a_job_waits_until_the_engine_answers(waited, seconds, capsys):
    assert waited(seconds) == seconds
    assert ("waiting" in capsys.readouterr().err) == bool(seconds)


def test_the_wait_ends_and_names_the_folder_that_is_not_shared(waited, capsys, tmp_path):
    assert waited(1000) == late_start.START_SECONDS
    assert f"{tmp_path} has no certificate; the runner must share" in capsys.readouterr().err


@pytest.mark.parametrize(("name", "value"), [("CI", ""), ("DOCKER_HOST", "unix:///none.sock")])
def test_a_person_or_a_local_engine_is_not_kept_waiting(waited, monkeypatch, name, value):
    monkeypatch.setenv(name, value)
    assert waited(30) == 0
