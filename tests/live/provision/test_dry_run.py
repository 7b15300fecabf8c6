"""What the dry run has said is what `up` does. `tests/unit/provision/test_every_field.py` checks that no field is left out."""

import time

import pytest

from tests.live.foretold import assert_as_foretold
from tests.live.ledger import fill, lost
from tests.spec_changes import SMALL, STORIES
from tests.spec_forms import with_value
from topologies.security.rotation_phases import Rotation, Rotations, config_key
from topologies.servers.node_connections import Fleet


@pytest.mark.parametrize("story", STORIES)
def test_up_does_what_its_dry_run_has_said(story, make):
    spec, changes = STORIES[story]
    stack = make(spec)
    written = fill(stack.access(), "before")
    for change in changes:
        for path, value in change.values.items():
            spec = with_value(spec, path, value)
        stack.write_spec(spec)
        stack.build_image()

        output = assert_as_foretold(stack).output

        print(output)
        assert [words for words in change.says if words not in output] == []
    assert lost(stack.access(), written) == []


def test_the_dry_run_names_the_overrides_that_hide_values_of_the_file(make):
    stack = make({"topology": "standalone", "parameters": {"hz": 30}, **SMALL})
    stack.script("up", "--set", "parameters.hz=20").ok()
    stack.pulumi("config", "set", "--stack", stack.name, "--secret", "parameters.maxmemory-samples", "0000007").ok()

    for result in (stack.script("up", "--dry-run"), stack.preview()):
        result.ok().says("parameters.hz=20 hides parameters.hz: 30", "--unset parameters.hz")
        assert "0000007" not in result.text
    assert "hides" not in stack.script("up", "--dry-run", "--unset", "parameters.hz").ok().text


def test_sentinels_with_tls_restart_as_foretold_for_new_certificates(make):
    stack = make({"topology": "sentinel", "replicas": 1, "tls": "required", **SMALL})
    ordered = Rotations(certificates=Rotation(generation=int(time.time())))  # as an interrupted `rotate` leaves it
    stack.configure(**{config_key(stack.name): ordered.model_dump_json()})

    assert assert_as_foretold(stack).restarted == {"sentinel-1", "sentinel-2", "sentinel-3"}


def test_the_dry_run_asks_the_servers_although_the_spec_is_unchanged(make):
    stack = make({"topology": "replication", "replicas": 1, **SMALL})

    stack.container("node-1").stop()  # it hands over, and applications have its address
    assert assert_as_foretold(stack).taking_back == {"node-1"}

    with Fleet(stack.access()) as fleet:
        fleet.links["node-2"].ask("ACL", "SETUSER", "admin", "off")
    assert assert_as_foretold(stack).restarted == {"node-2"}
