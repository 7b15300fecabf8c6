"""Tests that share the machine, and one that waits to have it alone."""

import os
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from tests import turns
from tests.turns import take_monitoring, take_turn


def test_one_that_wants_to_be_alone_waits_for_the_others_and_those_after_it_wait_for_it(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("ENTRANCE", "MACHINE"):  # live tests may be running
        monkeypatch.setattr(turns, name, tmp_path_factory.mktemp(name))
    first, second = take_turn(alone=False), take_turn(alone=False)
    with ThreadPoolExecutor() as pool:
        alone = pool.submit(take_turn, alone=True)
        os.close(first)
        assert not wait([alone], timeout=0.1).done
        late = pool.submit(take_turn, alone=False)
        os.close(second)
        turn = alone.result(10)
        assert not wait([late], timeout=0.1).done
        os.close(turn)
        os.close(late.result(10))


def test_one_that_waits_for_monitoring_keeps_nobody_else_out(tmp_path_factory, monkeypatch):
    for name in ("ENTRANCE", "MACHINE", "MONITORING"):
        monkeypatch.setattr(turns, name, tmp_path_factory.mktemp(name))
    first = take_monitoring()
    with ThreadPoolExecutor() as pool:
        second = pool.submit(take_monitoring)
        os.close(pool.submit(take_turn, alone=True).result(10))
        assert not wait([second], timeout=0.1).done
        os.close(first)
        os.close(second.result(10))
