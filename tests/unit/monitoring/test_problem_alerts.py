"""Whatever `status` reports raises an alert, or the manual says why it cannot."""

import re
from dataclasses import replace

import pytest

from tests.live.harness import ROOT
from tests.unit.observations import inventory_of, observed, primary, replicated
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.observing.facts import PAUSED, Facts
from topologies.monitoring.alerts import ALERTS, GUIDE
from topologies.monitoring.diagnoses import Diagnoses, problem_metrics
from topologies.monitoring.problem_alerts import ALERTS_OF, ANY_PROBLEM, WITHOUT_ALERT

INVENTORY = inventory_of("replication")


def kinds_with_a_stated_reason():
    section = (ROOT / GUIDE).read_text().partition("## What raises no alert")[2].partition("\n## ")[0]
    first_cells = re.findall(r"^\|([^|]*)\|.+\|$", section, re.MULTILINE)
    return {kind for cell in first_cells for kind in re.findall(r"`(\w+)`", cell)}


@pytest.mark.parametrize("kind", ProblemKind)
def test_each_kind_of_problem_has_an_alert_or_a_stated_reason(kind):
    assert (kind in ALERTS_OF) is not (kind in WITHOUT_ALERT)
    if kind in WITHOUT_ALERT:
        assert kind.value in kinds_with_a_stated_reason()
    else:
        assert ALERTS_OF[kind]
        assert set(ALERTS_OF[kind]) <= {alert.name for alert in ALERTS}


def test_no_rule_selects_an_alert_that_no_problem_has():
    selected = {name for alert in ALERTS for name in re.findall(r'\balert="(\w+)"', alert.condition)}
    assert selected
    assert selected <= {name for names in ALERTS_OF.values() for name in names}


def exported(nodes, refusals=None):
    lines = problem_metrics(diagnose(Facts(INVENTORY, observed(INVENTORY, nodes), refusals or {})))
    return [tuple(re.findall(r'="([^"]*)"', line)) for line in lines]


def test_the_agent_exports_the_causes_of_the_diagnosis_in_its_words():
    healthy = replicated(INVENTORY)
    assert exported(healthy) == []
    reason = "node-1 has paused its writes"
    assert exported(healthy, {"node-1": PAUSED}) == [("paused", "RedisWritesPaused", reason), ("paused", ANY_PROBLEM, reason)]
    assert ("several_primaries", "RedisSplitBrain") in [line[:2] for line in exported(healthy | {"node-2": primary("node-2")})]
    incomplete = healthy | {"node-2": replace(healthy["node-2"], missing_keys=3)}
    assert [line[:2] for line in exported(incomplete)] == [("missing_keys", ANY_PROBLEM)]


def test_a_registration_that_is_not_understood_fails_only_its_own_scrape():
    diagnoses = Diagnoses()
    diagnoses.watch({"shop": {"inventory": {}, "password": "s3cret"}})
    with pytest.raises(ValueError, match="Inventory"):
        diagnoses.metrics("shop")
    diagnoses.watch({})
    with pytest.raises(OSError, match="no stack"):
        diagnoses.metrics("shop")
