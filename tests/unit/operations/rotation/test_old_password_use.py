"""What servers know of the use of an old password, and nothing more than that."""

from collections import Counter
from datetime import UTC, datetime, timedelta

from topologies.operations.rotation.old_password_use import OldPasswordUse, client_fields, count
from topologies.servers.probe_login import PROBE

NOW = datetime(2026, 12, 18, 12, tzinfo=UTC)


def use(is_valid: bool) -> OldPasswordUse:
    return OldPasswordUse("app", NOW - timedelta(minutes=10), is_valid)


def test_a_connection_that_is_older_than_the_new_password_used_the_old_one() -> None:
    found = use(is_valid=True)
    lines = [
        "id=1 addr=10.0.0.5:4000 age=900 user=app",
        "id=2 addr=10.0.0.6:1 age=5 user=app",
        "id=3 addr=[::1]:1 age=900 user=admin",
    ]
    count({"app": found}, [client_fields(line) for line in lines], [], NOW)
    assert (found.older, found.newer) == (Counter({"10.0.0.5": 1}), 1)
    assert found.describe(NOW) == (
        "app got a new password 10 min ago; connections that still use the old one: 1 (10.0.0.5: 1); that may use either: 1"
    )


def test_the_wrong_passwords_of_verify_are_not_those_of_clients():
    found = use(is_valid=False)
    entry = {"reason": "auth", "username": "app", "count": 1, "client-info": "id=9 addr=10.0.0.7:5", "age-seconds": "1"}
    count({"app": found}, [], [{**entry, "object": PROBE, "count": 5}, {**entry, "object": "AUTH"}], NOW)
    assert found.refused == {"10.0.0.7": 1}


def test_logins_that_were_refused_since_the_rotation_tell_who_has_not_changed() -> None:
    found = use(is_valid=False)
    entry = {"reason": "auth", "username": "app", "count": 3, "client-info": "id=9 addr=10.0.0.7:5 age=0"}
    log = [{**entry, "age-seconds": "12.5"}, {**entry, "age-seconds": "4000"}, {**entry, "age-seconds": "1", "username": "x"}]
    count({"app": found}, [], log, NOW)
    assert found.describe(NOW).endswith("clients still try a wrong one (10.0.0.7: 3; the last time 12 s ago)")
