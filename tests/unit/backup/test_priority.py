from unittest.mock import MagicMock

from docker.errors import NotFound

from tests.unit.clock import FakeClock, StopAfter
from topologies.backup.job import priority


def updates(monkeypatch, *samples):
    client = MagicMock()
    client.api.stats.side_effect = samples
    monkeypatch.setattr(priority, "docker_client", lambda _: client)
    monkeypatch.setattr(priority, "share_of", lambda sample: sample)
    priority._watch("job", StopAfter(FakeClock(), (len(samples) + 0.5) * priority.CHECK_SECONDS))
    return [call.kwargs for call in client.api.update_container.call_args_list]


def test_a_job_that_gets_enough_cpu_keeps_its_low_priority(monkeypatch):
    assert updates(monkeypatch, NotFound("not yet"), None, 0.9, 0.3) == []


def test_a_starving_job_gets_the_priority_of_a_node_once(monkeypatch):
    assert updates(monkeypatch, 0.9, 0.02, 0.02) == [{"cpu_shares": 1024}]
