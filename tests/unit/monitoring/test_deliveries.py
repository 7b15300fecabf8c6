"""What Alertmanager's log says about notifications, and what `status` and `alerts test` make of it."""

import json

import pytest

from tests.unit.observations import inventory_of, observed, replicated
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.observing.facts import Facts
from topologies.monitoring.deliveries import Deliveries, Delivery
from topologies.monitoring.notifications import State, outcome
from topologies.monitoring.receivers import split
from topologies.monitoring.stack_facts import add_state

BLOCK = {"webhook_configs": [{"url": "http://h/s3cret"}], "slack_configs": [{"api_url": "http://h/other"}]}
GIVEN_UP = "notify retry canceled due to unrecoverable error after 1 attempts"


def line(level, msg, **more):
    return json.dumps({"level": level, "msg": msg, **more})


REFUSED = line("ERROR", "Notify for alerts failed", err=f"shop/webhook[0]: {GIVEN_UP}: status code 400: no \x1b[2J/s3cret\n")


@pytest.fixture
def start(tmp_path):
    def started(block=BLOCK):
        deliveries = Deliveries(tmp_path / "deliveries.json")
        deliveries.watch(split("shop", block))
        return deliveries

    return started


def errors(deliveries):
    return {name: found["error"] for name, found in deliveries.of("shop").items() if found["error"]}


def test_a_refusal_counts_for_its_receiver_until_one_arrives(start):
    deliveries = start()
    assert "s3cret" not in deliveries.read(REFUSED)
    assert errors(deliveries) == {"webhook": "status code 400: no [2J<secret>"}
    assert [text[-2] for text in deliveries.metrics()] == ["1", "0"]
    assert deliveries.read(line("DEBUG", "Notify success", receiver="shop", aggrGroup='{}:{stack="shop", test="ab12"}')) is None
    assert deliveries.of("shop")["webhook"] == {"attempts": 2, "error": "", "test": "ab12"}


def test_an_attempt_that_will_be_repeated_counts_at_once(start):
    deliveries = start()
    deliveries.read(
        line("WARN", "Notify attempt failed, will retry later", receiver="shop/slack", err="read 10.0.0.2:4711->h: EOF")
    )
    assert errors(deliveries) == {"slack": "read h: EOF"}


def test_an_attempt_that_a_reload_cancels_is_no_failure(start):
    deliveries = start()
    deliveries.read(line("DEBUG", "Notify for alerts failed", err="shop/webhook[0]: notify retry canceled after 1 attempts: x"))
    assert errors(deliveries) == {}


def test_a_failure_outlives_a_restart_but_not_a_change_of_the_receiver(start):
    start().read(REFUSED)
    assert list(errors(start())) == ["webhook"]
    assert errors(start({"webhook_configs": [{"url": "http://h/right"}]})) == {}


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        (Delivery(3, "400"), None),  # the error is older than the test
        (Delivery(4, ""), None),  # another alert has arrived
        (Delivery(4, "500"), "500"),
        (Delivery(4, "", "ab12"), ""),
    ],
)
def test_only_what_happened_to_the_test_alert_is_its_outcome(after, expected):
    assert outcome("ab12", Delivery(3, "400"), after) == expected


def test_a_receiver_that_fails_degrades_the_stack_and_a_silence_is_a_warning():
    matchers = [{"name": "stack", "value": "shop"}, {"name": "alertname", "value": "RedisTestAlert", "isEqual": False}]
    silence = {"id": "1", "matchers": matchers, "status": {"state": "active"}, "endsAt": "2030-01-02T03:04:05Z"}
    state = State(registration="x", alerts=[], silences=[silence], deliveries={"slack": Delivery(1, "400"), "email": Delivery()})
    inventory = inventory_of("replication")
    judged = diagnose(add_state(Facts(inventory, observed(inventory, replicated(inventory))), state))
    assert judged.line == "degraded: alerts do not reach slack: 400"
    assert judged.warnings == ("all alerts are silenced until 2030-01-02 03:04 UTC",)
