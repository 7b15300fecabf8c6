"""The spec that `migrate plan --from stack:NAME` writes."""

import pytest

from topologies.migration.fitting_spec import fitting_spec
from topologies.migration.source_facts import SourceFacts
from topologies.spec.engine_candidates import as_new_stack
from topologies.spec.load import parse_spec
from topologies.spec.stored import stored_spec
from topologies.util.byte_sizes import GIB

PRODUCTION = """
topology: sentinel
sentinel: {count: 5, down_after_seconds: 3}
endpoint: {}
memory: {maxmemory: 3gb, pubsub_buffer: 64mb}
replication: {min_replicas_to_write: 0}
persistence: both
tls: required
limits: {cpus: 2, clients: 5000}
network: {address: 10.0.0.5}
backup: {schedule: 0 3 * * *, retention: {last: 3}, rate_limit: 40mb}
monitoring: {email: {to: ops@example.com, sender: redis@example.com, server: "mail:25"}}
users: {reports: "~report:* +@read"}
passwords: {reports: {file: /etc/shop/reports.password}}
parameters: {hz: 20}
labels: {traefik.enable: false}
rotation: {grace: 2h}
app_commands: [CONFIG GET]
engine: {version: "8.8"}
"""


def planned(text, topology=None, **overrides):
    """The old spec as it was declared, the new one, its text, and the notes about what it lacks."""
    old = parse_spec(text, overrides).spec
    config = {"maxmemory": str(old.memory.maxmemory), "maxmemory-policy": old.memory.eviction}
    facts = SourceFacts(old.topology, "redis", "8.8.0", replicas=old.replica_count, config=config)
    made = fitting_spec(facts, topology, stored_spec(as_new_stack(old).as_data()))
    new = parse_spec(made.text)
    assert new.findings.problems == ()
    return old, new.spec, made.text, [note for note in made.notes if note.startswith("left out: ")]


def test_the_same_topology_gets_the_same_spec():
    old, new, text, left_out = planned(PRODUCTION)
    assert new == old.model_copy(update={"replicas": 2})
    assert left_out == []
    assert "rate_limit: 40mb" in text


def test_a_cluster_keeps_what_it_can_have_and_names_the_rest():
    old, new, _, left_out = planned(PRODUCTION, "cluster", **{"parameters.databases": "32"})
    for section in ("backup", "monitoring", "limits", "persistence", "tls", "network", "users", "passwords", "labels"):
        assert getattr(new, section) == getattr(old, section), section
    assert (new.memory.maxmemory, new.parameters) == (GIB, {"hz": 20})
    assert [note.split()[2].rstrip(",") for note in left_out] == ["parameters.databases", "sentinel.count", "endpoint"]


def test_a_default_that_follows_from_other_fields_is_not_written_down():
    _, _, text, _ = planned("topology: sentinel\nsentinel: {count: 5}\nmemory: {maxmemory: 64mb, eviction: allkeys-lru}")
    assert [word for word in ("quorum", "min_replicas", "backlog", "headroom", "image") if word in text] == []


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("network.subnet", "10.50.0.0/24"),
        ("network.port_base", "31000"),
        ("change.accept_loss", "true"),
        ("restore_from", "{stack: older}"),
        ("passwords.app", "{config: 'shop:password'}"),
        ("monitoring.slack", "https://hooks.slack.com/services/T0/B0/token"),
        ("monitoring.pagerduty", "{routing_key: token}"),
        ("monitoring.alertmanager", "{opsgenie_configs: [{api_key: token}]}"),
    ],
)
def test_what_belongs_to_the_old_stack_is_named_and_not_carried(field, value):
    _, new, text, (note,) = planned("topology: standalone\nmonitoring: {}", **{field: value})
    assert note.startswith(f"left out: {field}, because ")
    assert field.rpartition(".")[2] not in text
    assert new.monitoring is not None


def test_an_image_of_your_own_is_kept():
    _, new, _, _ = planned("topology: standalone\nengine: {image: 'example.com/redis:8.8', user: cache}")
    assert (new.engine.image, new.engine.user) == ("example.com/redis:8.8", "cache")


def test_every_command_with_several_keys_is_named():
    calls = {
        name: 100 - number
        for number, name in enumerate(["mget", "mset", "copy", "smove", "lmove", "eval", "exec", "rename", "del", "unlink"])
    }
    facts = SourceFacts("standalone", "redis", "8.0.2", calls={"get": 500, **calls}, several_keys=frozenset(calls))
    (note,) = (note for note in fitting_spec(facts, "cluster").notes if "several keys" in note)
    assert "keys: MGET (100), MSET (99), " in note
    assert "DEL (92), UNLINK (91). A cluster" in note
