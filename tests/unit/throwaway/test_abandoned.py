"""Which sandboxes another job may remove, and which stacks an empty sandbox may take for its own."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from topologies.docker.containers import owned_objects
from topologies.stack.runs import this_run
from topologies.throwaway.removal import is_abandoned

NOW = datetime(2026, 5, 4, 12, tzinfo=UTC)
IN_ANOTHER_CONTAINER = f"/{this_run().boot}/1/7/100"


@pytest.mark.parametrize(
    ("run", "lease", "minutes", "expected"),
    [
        (IN_ANOTHER_CONTAINER, "running", 600, False),
        (IN_ANOTHER_CONTAINER, "exited", 0, True),
        (IN_ANOTHER_CONTAINER, "created", 1, False),
        (IN_ANOTHER_CONTAINER, "created", 11, True),
        (IN_ANOTHER_CONTAINER, None, 1, False),
        (IN_ANOTHER_CONTAINER, None, 11, True),
        pytest.param(str(this_run()), None, 600, False, id="this run"),  # each worker of xdist is another run
    ],
)
def test_a_sandbox_is_abandoned_when_its_lease_has_ended_or_never_came(run, lease, minutes, expected):
    created, labels = NOW - timedelta(minutes=minutes), {owned_objects.RUN: run}
    objects = [
        {"Labels": labels, "Created": f"{created:%Y-%m-%dT%H:%M:%S}.123456789Z"},
        {"Labels": labels, "CreatedAt": created.isoformat()},
    ]
    if lease:
        objects.append({"Labels": labels, "Created": created.timestamp(), "State": lease, "Command": "sh /config/lease.sh hold"})
    assert is_abandoned(objects, NOW) == expected


@pytest.mark.parametrize(("backend", "expected"), [("file:///sandbox", {"a": "b"}), ("s3://production", {})])
def test_a_stack_of_another_backend_never_gets_the_labels_of_a_sandbox(monkeypatch, backend, expected):
    monkeypatch.setenv(owned_objects.ENVIRONMENT, json.dumps({"a": "b"}))
    monkeypatch.setenv(owned_objects.ONLY_FOR_BACKEND, "file:///sandbox")
    monkeypatch.setenv("PULUMI_BACKEND_URL", backend)
    assert owned_objects.inherited_labels() == expected
