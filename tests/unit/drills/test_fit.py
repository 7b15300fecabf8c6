"""Every drill has a stack in the release suite, and is refused on a stack that it does not fit before anything is touched."""

import pytest

from tests.drills.places import PLACES
from tests.unit.observations import inventory_of
from topologies.drills.definition import catalogue
from topologies.drills.run_drills import run_unlocked
from topologies.drills.runner import DrillRequest
from topologies.errors import InvalidInput
from topologies.stack.inventory import Access, Credentials

DRILLS = catalogue()
NEEDS = {
    "needs an endpoint": ("crash-endpoint",),
    "needs TLS": ("rotate-certificates", "rotate-ca"),
    "needs an archive": ("point-in-time",),
    "set rpo_seconds and rto_seconds": ("lose-everything", "lose-one-shard", "corrupt-backup"),
    "needs a standby": ("lose-site",),
    "needs several Docker hosts": (*PLACES["hosts"].drills, *PLACES["restarts"].drills),
}
"""Why drills are refused on the default stack of a topology that they are for."""


def reason_for(name, topology):
    if topology not in DRILLS[name].topologies:
        return f"{name} is for .*, and shop is {topology}"
    return next((reason for reason, names in NEEDS.items() if name in names), None)


def test_every_drill_has_a_place():
    assert {name for place in PLACES.values() for name in place.drills} == set(DRILLS)


@pytest.mark.parametrize("place", PLACES.values(), ids=PLACES)
def test_no_drill_is_refused_at_its_place(place):
    inventory = inventory_of(**place.spec)
    assert [misfit for name in place.drills if (misfit := DRILLS[name].misfit(inventory))] == []


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
@pytest.mark.parametrize("name", DRILLS)
def test_a_default_stack_refuses_only_the_drills_that_need_more(name, topology, tmp_path):
    access = Access(inventory=inventory_of(topology), credentials=Credentials.of({}))
    if reason := reason_for(name, topology):
        with pytest.raises(InvalidInput, match=reason):
            run_unlocked(access, DrillRequest(DRILLS[name], tmp_path / "report"), print)
        assert not (tmp_path / "report").exists()
    else:
        assert DRILLS[name].misfit(access.inventory) is None
