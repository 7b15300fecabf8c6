"""What the writers of a soak run measure."""

import threading
from typing import Any, cast

import pytest
import redis

from tests.live import ledger
from tests.unit.clock import FakeClock

PAUSE = 0.3


class Client:
    """It refuses writes while `refuses` is set."""

    refuses = threading.Event()

    def set(self, _key: str, _value: str) -> bool:
        if self.refuses.is_set():
            raise redis.ConnectionError
        return True

    def close(self) -> None:
        pass


@pytest.mark.parametrize("serves_again", [True, False])
def test_the_longest_pause_is_that_of_all_writers_together(monkeypatch: pytest.MonkeyPatch, *, serves_again: bool) -> None:
    monkeypatch.setattr(ledger, "plain_client", lambda _: Client())
    monkeypatch.setattr(ledger, "time", clock := FakeClock())
    Client.refuses.clear()
    with ledger.Load(cast("Any", None), "key") as load:
        load.wait_for(10)
        Client.refuses.set()
        clock.sleep(PAUSE)
        if serves_again:
            Client.refuses.clear()
            load.wait_for(len(load.ledger.acknowledged) + 10)
    assert load.longest_pause == PAUSE


def test_a_crash_of_a_primary_releases_only_the_writes_that_were_in_flight(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ledger, "time", clock := FakeClock())
    load = ledger.Load(cast("Any", None), "key")
    load._times = {"old": (7.0, 8.9), "in flight": (8.9, 9.1), "during": (10.4, 12.0), "after": (10.6, 10.7)}
    load._parts[0].acknowledged = dict.fromkeys(load._times, "value")
    clock.sleep(10)
    with load.crash_of_primary():
        clock.sleep(0.5)
    assert list(load.ledger.acknowledged) == ["old", "after"]
