from unittest.mock import MagicMock

from docker.errors import NotFound

from tests.unit.clock import FakeClock, StopAfter
from topologies.backup.job import priority


def updates(monkeypatch, *cpu_seconds):
    """The updates of a container that does not exist at first, and then has used so much CPU time after each second."""
    samples = [
        {"read": f"2026-01-01T00:00:{second:02}Z", "cpu_stats": {"cpu_usage": {"total_usage": used * 1e9}}}
        for second, used in enumerate(cpu_seconds)
    ]
    client = MagicMock()
    client.api.stats.side_effect = [NotFound("not yet"), *samples]
    monkeypatch.setattr(priority, "docker_client", lambda _: client)
    priority._watch("job", StopAfter(FakeClock(), (len(samples) + 1.5) * priority.CHECK_SECONDS))
    return [call.kwargs for call in client.api.update_container.call_args_list]


def test_a_job_that_gets_enough_cpu_keeps_its_low_priority(monkeypatch):
    assert updates(monkeypatch, 0, 0.9, 1.2) == []


def test_a_starving_job_gets_the_priority_of_a_node_once(monkeypatch):
    assert updates(monkeypatch, 0, 0.9, 0.92, 0.94) == [{"cpu_shares": 1024}]
