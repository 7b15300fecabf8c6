"""What the dry run has said is what `up` does. `tests/unit/provision/test_every_field.py` checks that no field is left out."""

import pytest

from tests.live.foretold import assert_as_foretold
from tests.live.ledger import fill, lost
from tests.spec_changes import SMALL, STORIES
from tests.spec_forms import with_value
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


def test_the_dry_run_asks_the_servers_although_the_spec_is_unchanged(make):
    stack = make({"topology": "replication", "replicas": 1, **SMALL})

    stack.container("node-1").stop()  # it hands over, and applications have its address
    assert assert_as_foretold(stack).taking_back == {"node-1"}

    with Fleet(stack.access()) as fleet:
        fleet.links["node-2"].ask("ACL", "SETUSER", "admin", "off")
    assert assert_as_foretold(stack).restarted == {"node-2"}
