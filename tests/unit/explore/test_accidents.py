from math import inf

import pytest

from tests.explore.allowances import ROWS, for_accident, for_return
from tests.explore.dimensions import ACCIDENTS
from tests.explore.network import links
from tests.explore.portrait import changed_fields, differences
from tests.explore.scenario import Accident
from tests.soak.steps import State
from topologies.spec.starter import starter_spec

SENTINEL = State(starter_spec("", "sentinel"), {}).inventory


@pytest.mark.parametrize(
    ("accident", "is_alone", "is_exposed", "pause", "lost"),
    [
        ("hang primary", True, False, 9.13, 1),
        ("cut primary", True, False, 9.13, 7),
        ("cut side", True, False, inf, inf),
        ("stop primary", True, False, 2.5, 0),
        ("stop everything", True, False, inf, 0),
        ("kill replica", True, False, 0.3, 0),
        ("kill primary", False, False, inf, 2),
        ("kill primary", False, True, inf, inf),
    ],
)
def test_an_accident_may_cost_what_the_guarantees_say(accident, is_alone, is_exposed, pause, lost) -> None:
    allowed = for_accident(Accident(*accident.split()), SENTINEL, 0, is_alone=is_alone, is_exposed=is_exposed)
    assert (allowed.pause, allowed.lost) == (pytest.approx(pause), lost)


def test_every_accident_has_its_rows() -> None:
    assert ROWS.keys() == set(ACCIDENTS)


def test_only_the_return_of_the_network_has_a_bound() -> None:
    assert for_return([Accident("cut", "everything")], 0).pause == 5
    assert for_return([Accident("cut", "everything"), Accident("kill", "replica")], 0).pause == inf


@pytest.mark.parametrize(
    ("kind", "sent", "received"), [("cut", 6, 6), ("mute", 6, 0), ("deafen", 0, 6), ("cut-replication", 2, 2)]
)
def test_a_cut_takes_only_links_of_its_victim(kind, sent, received) -> None:
    victim = SENTINEL.node("node-1")
    found = list(links(kind, SENTINEL, [victim.container]))
    assert sum(sender == victim.address for sender, _ in found) == sent
    assert len(found) - sent == sum(receiver == victim.container for _, receiver in found) == received


def test_a_comparison_names_what_differs() -> None:
    assert differences({"hz": "20", "a": "1"}, {"a": "1", "b": "2"}) == (
        "b is missing instead of 2",
        "hz is 20 instead of missing",
    )
    assert dict(changed_fields({"tls": {"mode": "off"}, "a": 1}, {"tls": {"mode": "on"}, "a": 1})) == {"tls.mode": "on"}
